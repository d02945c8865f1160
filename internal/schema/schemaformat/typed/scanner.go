package typed

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

var errSurrogate = errors.New("the string has half of a surrogate pair, which is no character")

// scanner reads the tokens of JSON that is valid UTF-8, and checks its syntax.
type scanner struct {
	data []byte
	at   int
	// unescaped holds the content of all strings that have escapes.
	unescaped []byte
	// loneSurrogates counts the escapes that are half of a pair. JSON's syntax allows them, but UTF-8 does not.
	loneSurrogates int
}

func (s *scanner) syntaxError() error {
	if s.at >= len(s.data) {
		return errors.New("invalid JSON: it ends too early")
	}
	return fmt.Errorf("invalid JSON at byte %d", s.at+1)
}

// peek skips white space and returns the following byte, or 0 at the end.
func (s *scanner) peek() byte {
	for ; s.at < len(s.data); s.at++ {
		if c := s.data[s.at]; !isSpace(c) {
			return c
		}
	}
	return 0
}

func isSpace(c byte) bool { return c == ' ' || c == '\n' || c == '\t' || c == '\r' }

// expect reads one byte of punctuation.
func (s *scanner) expect(c byte) error {
	if s.peek() != c {
		return s.syntaxError()
	}
	s.at++
	return nil
}

// word reads null, true or false.
func (s *scanner) word(word string) error {
	end := s.at + len(word)
	if end > len(s.data) || string(s.data[s.at:end]) != word {
		return s.syntaxError()
	}
	s.at = end
	return nil
}

func (s *scanner) number(into *number) error {
	size := into.parse(s.data[s.at:])
	if size == 0 {
		return s.syntaxError()
	}
	s.at += size
	return nil
}

// nextItem moves to an item of an array or an object, or past the closing bracket. count is the number
// of items read. Before the first, the scanner stands at the opening bracket.
func (s *scanner) nextItem(count int, closing byte) (found bool, err error) {
	if count == 0 {
		s.at++
	}

	switch c := s.peek(); {
	case c == closing:
		s.at++
		return false, nil
	case count == 0:
		return true, nil
	case c == ',':
		s.at++
		return true, nil
	}
	return false, s.syntaxError()
}

// name reads the name of a member, and its colon.
func (s *scanner) name() ([]byte, error) {
	name, err := s.text()
	if err != nil {
		return nil, err
	}
	return name, s.expect(':')
}

// text reads a string, and returns its content.
func (s *scanner) text() ([]byte, error) {
	if s.peek() != '"' {
		return nil, s.syntaxError()
	}
	s.at++

	content := s.plainText()
	if hasByteAt(s.data, s.at, '\\') {
		start := len(s.unescaped)
		s.unescaped = append(s.unescaped, content...)
		if err := s.escapedText(); err != nil {
			return nil, err
		}
		content = s.unescaped[start:]
	}

	if !hasByteAt(s.data, s.at, '"') {
		return nil, s.syntaxError()
	}
	s.at++
	return content, nil
}

// plainText reads the characters of a string that stand for themselves.
func (s *scanner) plainText() []byte {
	rest := s.data[s.at:]
	for i, c := range rest {
		if c == '"' || c == '\\' || c < ' ' {
			s.at += i
			return rest[:i]
		}
	}
	s.at = len(s.data)
	return rest
}

// escapedText adds the rest of a string to s.unescaped, from its first escape on.
func (s *scanner) escapedText() error {
	for hasByteAt(s.data, s.at, '\\') {
		character, err := s.escape()
		if err != nil {
			return err
		}

		if utf16.IsSurrogate(character) {
			character = s.completePair(character)
		}

		s.unescaped = utf8.AppendRune(s.unescaped, character)
		s.unescaped = append(s.unescaped, s.plainText()...)
	}
	return nil
}

// completePair reads the second half of a surrogate pair, and returns the character. If none follows, it
// counts a lone surrogate and returns U+FFFD.
func (s *scanner) completePair(first rune) rune {
	start := s.at
	second, _ := s.escape() // after an error it makes no pair
	character := utf16.DecodeRune(first, second)
	if character == utf8.RuneError {
		// The following escape is a character of its own, so it must be read again.
		s.at = start
		s.loneSurrogates++
	}
	return character
}

// escape reads one escape, and returns its UTF-16 code unit.
func (s *scanner) escape() (rune, error) {
	const letters, meanings = `"\/bfnrt`, "\"\\/\b\f\n\r\t"

	rest := s.data[s.at:]
	if len(rest) < 2 || rest[0] != '\\' {
		return 0, s.syntaxError()
	}
	if i := strings.IndexByte(letters, rest[1]); i >= 0 {
		s.at += 2
		return rune(meanings[i]), nil
	}

	const size = len(`\u0000`)
	if len(rest) < size || rest[1] != 'u' {
		return 0, s.syntaxError()
	}
	var unit [2]byte
	if _, err := hex.Decode(unit[:], rest[2:size]); err != nil {
		return 0, s.syntaxError()
	}
	s.at += size
	return rune(unit[0])<<8 | rune(unit[1]), nil
}

// skip reads any value.
func (s *scanner) skip(depth int) error {
	switch s.peek() {
	case '{':
		return s.skipItems('}', depth+1)
	case '[':
		return s.skipItems(']', depth+1)
	case '"':
		_, err := s.text()
		return err
	case 'n':
		return s.word("null")
	case 't':
		return s.word("true")
	case 'f':
		return s.word("false")
	}
	return s.number(&number{})
}

func (s *scanner) skipItems(closing byte, depth int) error {
	if depth > core.MaxDepth {
		return core.ErrDepth
	}

	for count := 0; ; count++ {
		found, err := s.nextItem(count, closing)
		if !found {
			return err
		}

		if closing == '}' {
			if _, err := s.name(); err != nil {
				return err
			}
		}
		if err := s.skip(depth); err != nil {
			return err
		}
	}
}
