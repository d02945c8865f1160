// Package textfile reads a text however an editor has saved it: in UTF-8 or UTF-16, with or without a
// byte order mark, and with any line endings.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
)

// Read returns a text in UTF-8 with line feeds. It must not be empty, or have more than limit bytes.
func Read(from io.Reader, limit int) (string, error) {
	tooLarge := fmt.Errorf("it is larger than the limit of %d MiB", limit>>20)

	most := 4*limit + 2 // CRLF in UTF-16
	saved, err := io.ReadAll(io.LimitReader(from, int64(most)+1))
	if err != nil {
		return "", err
	}
	if len(saved) > most {
		return "", tooLarge
	}

	text, err := decode(saved)
	if len(text) > limit {
		return "", tooLarge
	}
	return text, err
}

func decode(saved []byte) (string, error) {
	saved, err := toUTF8(saved)
	if err != nil {
		return "", err
	}

	text := strings.TrimLeft(string(saved), "\ufeff")
	text = strings.ReplaceAll(text, "\r\n", "\n")
	text = strings.ReplaceAll(text, "\r", "\n")
	if strings.TrimSpace(text) == "" {
		return "", errors.New("it is empty")
	}

	number := 0
	for line := range strings.Lines(text) {
		number++
		if !utf8.ValidString(line) || strings.Contains(line, "\x00") {
			return "", fmt.Errorf("line %d is not UTF-8 or UTF-16 text; save it as UTF-8, or unpack it if it is compressed", number)
		}
	}
	return text, nil
}

// toUTF8 converts UTF-16, and returns anything else as it is.
func toUTF8(saved []byte) ([]byte, error) {
	unmarked := UnmarkedUTF16(saved)
	marked := bytes.HasPrefix(saved, []byte("\xff\xfe")) || bytes.HasPrefix(saved, []byte("\xfe\xff"))
	if unmarked == "" && !marked {
		return saved, nil
	}

	order := unicode.LittleEndian
	if unmarked == "UTF-16BE" {
		order = unicode.BigEndian
	}
	converted, _ := unicode.UTF16(order, unicode.UseBOM).NewDecoder().Bytes(saved) // a fault becomes a RuneError
	if bytes.ContainsRune(converted, utf8.RuneError) {
		return nil, errors.New("it is UTF-16 that is cut off or corrupt; save it as UTF-8")
	}
	return converted, nil
}

// UnmarkedUTF16 names the encoding if the text begins with ASCII characters in UTF-16.
func UnmarkedUTF16(text []byte) string {
	const least, most = 8, 16
	if len(text) < least {
		return ""
	}
	printable := func(c byte) bool { return c >= ' ' && c <= '~' || c == '\t' || c == '\n' || c == '\r' }
	little, big := true, true
	for i := 0; i+1 < min(len(text), most); i += 2 {
		little = little && printable(text[i]) && text[i+1] == 0
		big = big && text[i] == 0 && printable(text[i+1])
	}
	switch {
	case little:
		return "UTF-16LE"
	case big:
		return "UTF-16BE"
	}
	return ""
}

// WithoutPath returns the reason in an error of the file system, for a message that names the file itself.
func WithoutPath(err error) error {
	if named, ok := errors.AsType[*fs.PathError](err); ok {
		return named.Err
	}
	return err
}
