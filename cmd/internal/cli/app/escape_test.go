package app

import (
	"errors"
	"fmt"
	"testing"
)

func TestEscape(t *testing.T) {
	for text, want := range map[string]string{
		"plain \\ äö 日本 👩\u200d💻 \ufffd": "plain \\ äö 日本 👩\u200d💻 \ufffd",
		"a\x1b[2J\r\n\t\x00b":            `a\x1b[2J\r\n\t\x00b`,
		"\x7f\u009b\u202e\u2066\u2028":   `\u007f\u009b\u202e\u2066\u2028`,
		"\x9b\xe2\x80":                   `\x9b\xe2\x80`,
	} {
		if got := Escape(text); got != want || Escape(got) != got {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}

func TestOneLine(t *testing.T) {
	err := errors.Join(fmt.Errorf("outer: %w", errors.Join(errors.New("a"), errors.New("b\nc"))), errors.New("d"))
	if got := OneLine(err); got != "outer: a; b\nc; d" {
		t.Errorf("%q", got)
	}
}
