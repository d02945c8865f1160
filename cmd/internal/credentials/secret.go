package credentials

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/millrace/millrace/cmd/internal/textfile"
	"github.com/millrace/millrace/internal/bom"
)

// maxSecretBytes is the most that a broker reads of a login by default.
const maxSecretBytes = 64 << 10

// ErrSeveralLines is in the error about a text with more than one line.
var ErrSeveralLines = errors.New("must have one with nothing else on it")

// ReadFile returns the password or token in a file, which may be a pipe. No error quotes it.
func ReadFile(path string) (string, error) { return readFile(path, Read) }

// ReadFileLines is ReadFile for several lines. It joins those that are not blank with line feeds.
func ReadFileLines(path string) (string, error) { return readFile(path, readLines) }

func readFile(path string, read func(io.Reader) (string, error)) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", textfile.WithoutPath(err)
	}
	defer file.Close()
	return read(file)
}

// Read returns the only line of a text, however it was saved. It keeps spaces, which a password may
// have.
func Read(r io.Reader) (string, error) {
	text, err := readLines(r)
	if err != nil {
		return "", err
	}

	lines := strings.Count(text, "\n") + 1
	if lines > 1 {
		return "", fmt.Errorf("it has %d lines, and %w", lines, ErrSeveralLines)
	}
	return text, nil
}

func readLines(r io.Reader) (string, error) {
	saved, err := io.ReadAll(io.LimitReader(r, maxSecretBytes+1))
	if err != nil {
		return "", textfile.WithoutPath(err)
	}
	if len(saved) > maxSecretBytes {
		return "", fmt.Errorf("it is larger than %d KiB", maxSecretBytes>>10)
	}
	decoded, err := bom.Decode(saved)
	if err != nil {
		return "", err
	}

	var lines []string
	for line := range strings.FieldsFuncSeq(strings.TrimLeft(string(decoded), "\ufeff"), func(r rune) bool { return r == '\n' || r == '\r' }) {
		if strings.TrimSpace(line) != "" {
			lines = append(lines, line)
		}
	}

	text := strings.Join(lines, "\n")
	switch {
	case len(lines) == 0:
		return "", errors.New("it is empty")
	case !utf8.ValidString(text):
		return "", errors.New("it is not UTF-8: save it as UTF-8")
	case strings.ContainsFunc(text, func(r rune) bool { return unicode.IsControl(r) && r != '\t' && r != '\n' }):
		return "", errors.New("it has a control character")
	}
	return text, nil
}

// Token returns the token of a line, which people often copy with the word before it.
func Token(line string) (string, error) {
	words := strings.Fields(line)
	if len(words) == 2 && strings.EqualFold(words[0], "Bearer") {
		words = words[1:]
	}
	if len(words) != 1 || strings.ContainsAny(words[0], `{"`) {
		return "", errors.New("it must hold the token alone; from a provider's JSON take it with: jq -r .access_token")
	}
	return words[0], nil
}

// Oddity says what about a rejected password may have come in by mistake, or returns "".
func Oddity(password string) string {
	switch first, last := password[:min(len(password), 1)], password[max(len(password)-1, 0):]; {
	case strings.TrimSpace(password) != password:
		return "begins or ends with a space"
	case len(password) > 1 && first == last && strings.Contains(`"'`, first):
		return "is in quotes, which count as a part of it"
	case strings.HasPrefix(strings.ToLower(password), "password="), strings.HasPrefix(strings.ToLower(password), "password: "):
		return "begins with the name of a setting, which counts as a part of it"
	}
	return ""
}
