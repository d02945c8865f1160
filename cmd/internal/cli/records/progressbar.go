package records

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

const (
	// barInterval is the time between two drawings. What ends sooner shows no bar.
	barInterval = 200 * time.Millisecond
	barWidth    = 20
)

// progressBar keeps the last line of a terminal up to date with how many records are done. It is
// the writer of standard error while it runs, so that a note gets a line of its own.
type progressBar struct {
	mu       sync.Mutex
	terminal io.Writer // without escaping, which would show the carriage return
	err      io.Writer
	size     func() (width, height int, ok bool)
	shown    int // the width of what is on the line
}

// showProgress draws a bar until stop is called, if standard error is a terminal. total is 0 if it
// is not known. Nothing else may use a.Err while showProgress or stop runs.
func showProgress(a *app.App, what string, total int64, done func() int64) (stop func()) {
	escaping, ok := a.Err.(app.EscapingWriter)
	if !ok || !a.ErrTerminal {
		return func() {}
	}
	bar := &progressBar{terminal: escaping.Writer, err: a.Err}
	bar.size = func() (int, int, bool) { return app.ScreenSize(bar.terminal) }
	a.Err = bar
	begin, stopped := time.Now(), make(chan struct{})
	var drawer sync.WaitGroup
	drawer.Go(func() {
		tick := time.NewTicker(barInterval)
		defer tick.Stop()
		for {
			select {
			case <-stopped:
				return
			case <-tick.C:
				bar.draw(progressLine(what, done(), total, time.Since(begin)))
			}
		}
	})
	return func() {
		close(stopped)
		drawer.Wait()
		bar.draw("")
		a.Err = bar.err
	}
}

// progressLine is what the bar shows. It stays within 80 columns up to a billion records.
func progressLine(what string, done, total int64, elapsed time.Duration) string {
	if total == 0 || done > total { // a file may have grown
		return fmt.Sprintf("%s: %s", what, app.Count(done, "record"))
	}
	filled := int(done * barWidth / total)
	line := fmt.Sprintf("[%s%s] %3d%%  %d of %s", strings.Repeat("#", filled), strings.Repeat("-", barWidth-filled),
		done*100/total, done, app.Count(total, "record"))
	if done > 0 && done < total {
		rest := time.Duration(float64(elapsed) / float64(done) * float64(total-done))
		line += fmt.Sprintf(", %s more", max(rest.Round(time.Second), time.Second))
	}
	return line
}

func (b *progressBar) draw(line string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	// A line that wraps could not be overwritten.
	if width, _, ok := b.size(); ok {
		if len(line) >= width { // at a space, since a part of a number would mislead
			line = line[:max(strings.LastIndexByte(line[:width], ' '), 0)]
		}
		b.shown = min(b.shown, width-1)
	}
	b.drawLocked(line)
}

// drawLocked overwrites the line with spaces, which every terminal understands.
func (b *progressBar) drawLocked(line string) {
	if b.shown > 0 || line != "" {
		fmt.Fprintf(b.terminal, "\r%-*s\r", b.shown, line)
		b.shown = len(line)
	}
}

// Write implements io.Writer.
func (b *progressBar) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.drawLocked("")
	return b.err.Write(p)
}
