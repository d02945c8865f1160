// Package progress tells on standard error how much of a long operation is left.
package progress

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// progressInterval is the time between two lines of progress.
const progressInterval = time.Second

// stillInterval is the time between two lines that say the same.
const stillInterval = 10 * time.Second

// Progress tells people, on standard error, how far something is that takes longer,
// and how long the rest will take if it goes on like that.
type Progress struct {
	app   *app.App
	what  string // what is being done
	unit  string // what is counted
	begin time.Time
	first int       // what was left at the first look
	most  int64     // bytes that were left at most
	told  time.Time // when it was last time for a line, or the beginning

	line           string    // what was written last,
	changed, wrote time.Time // when first, and when last
}

// New starts the clock of an operation. what begins each line.
func New(a *app.App, what, unit string) *Progress {
	now := a.Now()
	return &Progress{app: a, what: what, unit: unit, begin: now, told: now, first: -1}
}

// Due reports whether it is time for a line, for those whose numbers cost something.
func (p *Progress) Due() bool {
	return p.app.Format == "text" && p.app.Now().Sub(p.told) >= progressInterval
}

// LeftToCopy is left for what takes as long as its bytes take, if those are known.
func (p *Progress) LeftToCopy(partitions int, bytes int64, known bool) {
	if !known {
		p.Left(partitions)
		return
	}
	now := p.app.Now()
	p.most, p.told = max(p.most, bytes), now
	eta := ""
	if done := p.most - bytes; done > 0 {
		rest := time.Duration(float64(now.Sub(p.begin)) / float64(done) * float64(bytes))
		eta = fmt.Sprintf(", about %s more", max(rest.Round(time.Second), time.Second))
	}
	p.write(fmt.Sprintf("%s: %s %s, %s to copy", p.what, app.Count(partitions, "partition"), p.unit, app.ShowBytes(bytes)), eta)
}

// write writes a line, seldom if nothing has changed; then it says for how long, since how
// long the rest takes cannot be told from a standstill.
func (p *Progress) write(line, eta string) {
	switch {
	case line != p.line:
		p.line, p.changed = line, p.told
	case p.told.Sub(p.wrote) < stillInterval:
		return
	default:
		eta = fmt.Sprintf(", the same for %s", p.told.Sub(p.changed).Round(time.Second))
	}
	p.wrote = p.told
	fmt.Fprintf(p.app.Err, "%s%s\n", line, eta)
}

// Left notes how much is left, and writes it if it is time for it.
func (p *Progress) Left(partitions int) {
	now := p.app.Now()
	p.first = max(p.first, partitions)
	if now.Sub(p.told) < progressInterval || p.app.Format != "text" {
		return
	}
	p.told = now
	eta := ""
	if done := p.first - partitions; done > 0 {
		rest := time.Duration(float64(now.Sub(p.begin)) / float64(done) * float64(partitions))
		eta = fmt.Sprintf(", about %s more", max(rest.Round(time.Second), time.Second))
	}
	p.write(fmt.Sprintf("%s: %s %s", p.what, app.Count(partitions, "partition"), p.unit), eta)
}
