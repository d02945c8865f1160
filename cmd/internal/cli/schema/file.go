package schema

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// readText returns the text of a file, or of standard input, however an editor has saved it.
func (s commands) readText(path string, limit int) (string, error) {
	from := s.app.In
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return "", app.Usagef("%v", err)
		}
		defer file.Close()
		from = file
	}
	most := 4*limit + 2 // CRLF in UTF-16
	saved, err := io.ReadAll(io.LimitReader(from, int64(most)+1))
	var text string
	if err == nil && len(saved) <= most {
		text, err = decode(saved)
	}
	if len(saved) > most || len(text) > limit {
		err = fmt.Errorf("it is larger than the limit of %d MiB", limit>>20)
	}
	if err != nil {
		return "", app.Advise(fmt.Errorf("%s: %w", path, err), "see: "+s.app.Command+" --help")
	}
	return text, nil
}

func decode(saved []byte) (string, error) {
	unmarked, order := app.UnmarkedUTF16(saved), unicode.LittleEndian
	if unmarked == "UTF-16BE" {
		order = unicode.BigEndian
	}
	if unmarked != "" || bytes.HasPrefix(saved, []byte("\xff\xfe")) || bytes.HasPrefix(saved, []byte("\xfe\xff")) {
		if saved, _ = unicode.UTF16(order, unicode.UseBOM).NewDecoder().Bytes(saved); bytes.ContainsRune(saved, utf8.RuneError) {
			return "", errors.New("it is UTF-16 that is cut off or corrupt; save it as UTF-8")
		}
	}
	text := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(strings.TrimLeft(string(saved), "\ufeff"))
	if strings.TrimSpace(text) == "" {
		return "", errors.New("it is empty")
	}
	number := 0
	for line := range strings.Lines(text) {
		if number++; !utf8.ValidString(line) || strings.Contains(line, "\x00") {
			return "", fmt.Errorf("line %d is not UTF-8 or UTF-16 text; save it as UTF-8, or unpack it if it is compressed", number)
		}
	}
	return text, nil
}
