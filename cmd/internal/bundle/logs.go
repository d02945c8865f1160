package bundle

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
)

const (
	// maxLogBytes is how much of the end of a log is kept.
	maxLogBytes = 16 << 20
	// journalLines is how many of a unit's last lines are asked for.
	journalLines = 50_000
	// sniffBytes is how much of the start of a log has to be text.
	sniffBytes = 512
)

// LogFile is the end of a log file, or of a pipe with a name.
func LogFile(name, path string) Item {
	return Item{name, func(ctx context.Context) ([]byte, error) {
		file, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		return readLog(ctx, file)
	}}
}

// LogStream is the end of a log that r gives.
func LogStream(name string, r io.Reader) Item {
	return Item{name, func(ctx context.Context) ([]byte, error) { return readLog(ctx, r) }}
}

// readLog also returns what it has when ctx ends, for a pipe whose writer follows a log.
func readLog(ctx context.Context, r io.Reader) ([]byte, error) {
	var end tail
	done := make(chan error, 1)
	go func() { done <- copyLog(&end, r) }()
	select {
	case err := <-done:
		return end.text(err)
	case <-ctx.Done():
		return end.text(ctx.Err())
	}
}

func copyLog(end *tail, r io.Reader) error {
	buffered := bufio.NewReader(r)
	if _, err := buffered.Peek(1); errors.Is(err, io.EOF) {
		return errors.New("it is empty")
	} else if err != nil {
		return err
	}
	head, _ := buffered.Peek(min(buffered.Buffered(), sniffBytes)) // that much is there
	if err := demandText(head); err != nil {
		return err
	}
	if file, ok := r.(*os.File); ok {
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() && info.Size() > maxLogBytes {
			buffered.Reset(io.NewSectionReader(file, info.Size()-maxLogBytes-1, maxLogBytes+1))
		}
	}
	_, err := io.Copy(end, buffered)
	return err
}

// demandText rejects what Redact could not read. That includes a partition's .log file, which
// holds records.
func demandText(head []byte) error {
	starts := func(mark string) bool { return bytes.HasPrefix(head, []byte(mark)) }
	switch {
	case starts("\xff\xfe"), starts("\xfe\xff"):
		return errors.New("it is UTF-16, in which secrets would not be found: save it as UTF-8")
	case starts("\x1f\x8b"), starts("\x28\xb5\x2f\xfd"):
		return errors.New("it is compressed: unpack it first")
	case bytes.IndexByte(head, 0) >= 0:
		return errors.New("it has NUL bytes, as UTF-16 and the files of a partition have: name the broker's standard error, in UTF-8")
	}
	return nil
}

// tail keeps the last maxLogBytes that were written to it.
type tail struct {
	mu      sync.Mutex
	kept    []byte
	written int64
	closed  bool
}

// Write implements io.Writer.
func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return 0, io.ErrClosedPipe
	}
	t.written += int64(len(p))
	if t.kept = append(t.kept, p...); len(t.kept) > 2*maxLogBytes {
		t.kept = append(t.kept[:0], t.kept[len(t.kept)-maxLogBytes:]...)
	}
	return len(p), nil
}

// text ends the writing and returns whole lines without secrets, with err or a note of what was
// cut.
func (t *tail) text(err error) ([]byte, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	text := bytes.TrimPrefix(t.kept, []byte("\ufeff"))
	if t.written > maxLogBytes {
		// The first line may have lost the name of a secret and kept its value.
		_, text, _ = bytes.Cut(t.kept[len(t.kept)-maxLogBytes:], []byte("\n"))
		err = cmp.Or(err, fmt.Errorf("only the last %d MiB are kept", maxLogBytes>>20))
	}
	text = lineEnd.ReplaceAllLiteral(text, []byte("\n"))
	if len(text) > 0 && !bytes.HasSuffix(text, []byte("\n")) {
		text = append(text, '\n')
	}
	return Redact(text), err
}

var lineEnd = regexp.MustCompile(`\r+\n?`)

// Journal is the end of what systemd's journal has for a unit.
func Journal(name, unit string) Item {
	return Item{name, func(ctx context.Context) ([]byte, error) {
		const instead = "; name a log with --log-file"
		var end tail
		var complaint bytes.Buffer
		journalctl := exec.CommandContext(ctx, "journalctl", "--unit="+unit, fmt.Sprint("--lines=", journalLines),
			"--output=short-iso-precise", "--utc", "--quiet", "--no-pager")
		journalctl.Stdout, journalctl.Stderr, journalctl.WaitDelay = &end, &complaint, grace/2
		switch err := journalctl.Run(); {
		case errors.Is(err, exec.ErrNotFound):
			return nil, errors.New("there is no journalctl" + instead)
		case ctx.Err() != nil:
			return end.text(ctx.Err())
		case err != nil:
			return end.text(fmt.Errorf("journalctl: %.200s%s", cmp.Or(strings.TrimSpace(complaint.String()), err.Error()), instead))
		}
		text, err := end.text(nil)
		if len(text) == 0 {
			return nil, fmt.Errorf("the journal shows this user nothing of the unit %s%s", unit, instead)
		}
		return text, err
	}}
}
