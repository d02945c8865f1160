package recordexec

import (
	"io"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// tailBytes is how much of standard error is kept. With the exit status before it, that fits a
// dead letter's error, which would otherwise lose its last line.
const tailBytes = tags.MaxErrorText - 124

// tail passes on what is written to it, and keeps the end.
type tail struct {
	copyTo io.Writer
	kept   []byte
	cut    bool // earlier bytes were dropped
}

// Write never fails: a worker whose own standard error is closed must not fail its records.
func (t *tail) Write(p []byte) (int, error) {
	_, _ = t.copyTo.Write(p)

	t.kept = append(t.kept, p...)
	excess := len(t.kept) - tailBytes
	if excess > 0 {
		t.kept = append(t.kept[:0], t.kept[excess:]...)
		t.cut = true
	}
	return len(p), nil
}

// text returns the end as valid UTF-8, without the space around it.
func (t *tail) text() string {
	kept := t.kept
	for t.cut && len(kept) > 0 && !utf8.RuneStart(kept[0]) {
		kept = kept[1:] // the rest of a character that was cut
	}

	text := strings.TrimSpace(strings.ToValidUTF8(string(kept), "?"))
	if t.cut {
		return "..." + text
	}
	return text
}
