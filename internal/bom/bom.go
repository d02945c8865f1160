// Package bom turns a saved text into UTF-8, by its byte order mark. Windows PowerShell redirects
// output into UTF-16 with such a mark, and some editors put one before UTF-8.
package bom

import (
	"bytes"
	"errors"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

var (
	errZeroBytes = errors.New("it has zero bytes, so it is compressed, binary, UTF-32, or UTF-16 without a byte order mark: save it as UTF-8")
	errBroken    = errors.New("it is UTF-16 that is cut off or corrupt: save it as UTF-8")
)

// Decode returns a text in UTF-8 without its mark, and without those that begin a line where files were
// joined. Only UTF-16 is converted: all other bytes stay as they are, also those that are not valid UTF-8.
// With an error, text is as much as could be made of saved.
func Decode(saved []byte) (text []byte, err error) {
	text, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), saved)
	if err != nil {
		return nil, err
	}

	wasConverted := !bytes.HasSuffix(saved, text)
	text = bytes.ReplaceAll(text, []byte("\n\ufeff"), []byte("\n"))

	// The decoder puts U+FFFD in place of what it cannot read, which would change a password.
	switch {
	case bytes.IndexByte(text, 0) >= 0:
		return text, errZeroBytes
	case wasConverted && bytes.Contains(text, []byte("\ufffd")):
		return text, errBroken
	}
	return text, nil
}
