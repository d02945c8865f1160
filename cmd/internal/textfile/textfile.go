// Package textfile reads a text however an editor has saved it: in an encoding that package bom reads,
// and with any line endings.
package textfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/bom"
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
	saved, err := bom.Decode(saved)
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
		if !utf8.ValidString(line) {
			return "", fmt.Errorf("line %d is not UTF-8 or UTF-16 text; save it as UTF-8, or unpack it if it is compressed", number)
		}
	}
	return text, nil
}

// WithoutPath returns the reason in an error of the file system, for a message that names the file itself.
func WithoutPath(err error) error {
	if named, ok := errors.AsType[*fs.PathError](err); ok {
		return named.Err
	}
	return err
}
