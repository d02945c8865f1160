package protobuf

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// customOption matches a custom option up to its value.
var customOption = regexp.MustCompile(`^\([\w.\s]+\)(\s*\.\s*(\w+|\([\w.\s]+\)))*\s*=`)

// maskOptionValues replaces each value of a custom option that only Confluent's parser reads, such as
// a list or "\d", by one that the compiler parses and then rejects. The option is thus omitted, and a
// hash of its value keeps it apart from others. Lines keep their numbers.
func maskOptionValues(text string) string {
	var out strings.Builder
	data := []byte(text)
	copied := 0
	for i := 0; i < len(data); i++ {
		i = literalEnd(data, i)
		if i >= len(data) || data[i] != '(' {
			continue
		}
		name := customOption.Find(data[i:min(i+core.MaxNameBytes, len(data))])
		if name == nil {
			continue
		}

		start := i + len(name)
		i = valueEnd(data, start)
		value := text[start:i]
		if !needsMask(value) {
			continue
		}

		hash := sha256.Sum256([]byte(strings.Join(strings.Fields(value), " ")))
		newlines := strings.Repeat("\n", strings.Count(value, "\n"))
		fmt.Fprintf(&out, `%s{masked_value: "%x"}%s`, text[copied:start], hash[:8], newlines)
		copied = i
	}
	return out.String() + text[copied:]
}

// beyondProtoc finds what Confluent's parser takes in a value and protoc may not: a list, an escape, or
// a name with dots. Other mistakes are mistakes for both.
var beyondProtoc = regexp.MustCompile(`^\s*\[|\\|\w\.[A-Za-z_]`)

func needsMask(value string) bool {
	if !beyondProtoc.MatchString(value) {
		return false
	}

	_, err := parseSource(rootPath, "option (o) = "+value+";")
	return err != nil
}

// literalEnd returns the index of the last byte of the string or comment at start, or start if there is none.
func literalEnd(data []byte, start int) int {
	switch data[start] {
	case '"', '\'':
		return core.StringEnd(data, start)
	case '/':
		return commentEnd(data, start)
	}
	return start
}

// valueEnd returns the index of the byte after an option's value.
func valueEnd(data []byte, start int) int {
	depth := 0
	for i := start; i < len(data); i++ {
		switch c := data[i]; {
		case c == '{' || c == '[':
			depth++
		case depth == 0 && strings.IndexByte(",;]}", c) >= 0:
			return i
		case c == '}' || c == ']':
			depth--
		default:
			i = literalEnd(data, i)
		}
	}
	return len(data)
}
