package core

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxDigits limits the digits and the exponent of a number, because exact arithmetic expands it.
const MaxDigits = 400

// MaxMappedDepth limits the JSON form of Avro and Protobuf data, in which a union's tag or a
// repeated field adds a level to each level of the data.
const MaxMappedDepth = 2*MaxDepth + 1

var errNumber = errors.New("a number has more than 400 digits or an exponent beyond 400; " +
	"write it as a string")

// ScanJSON checks the limits on nesting, elements and numbers without parsing text.
func ScanJSON(text []byte, maxDepth, maxElements int) error {
	if !utf8.Valid(text) {
		return errors.New("the JSON is not valid UTF-8")
	}
	depth, elements := 0, 0
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			i = StringEnd(text, i)
		case c == '{' || c == '[':
			elements++
			if depth++; depth > maxDepth {
				return At(string(text[:i]), ErrDepth)
			}
		case c == '}' || c == ']':
			depth--
		case c == ',':
			elements++
		case '0' <= c && c <= '9':
			end := len(text) - len(bytes.TrimLeft(text[i:], "0123456789.eE+-"))
			if !numberFits(text[i:end]) {
				return At(string(text[:i]), errNumber)
			}
			i = end - 1
		}
	}
	if elements > maxElements {
		return ErrElements
	}
	return nil
}

// StringEnd returns the index of the quote that closes the one at start, or len(text).
func StringEnd(text []byte, start int) int {
	for i := start + 1; i < len(text); i++ {
		switch text[i] {
		case text[start]:
			return i
		case '\\':
			i++
		}
	}
	return len(text)
}

func numberFits(number []byte) bool {
	if i := bytes.IndexAny(number, "eE"); i >= 0 {
		// Atoi returns the nearest int on overflow, and the parser reports bad syntax later.
		exponent, _ := strconv.Atoi(string(number[i+1:]))
		if exponent > MaxDigits || exponent < -MaxDigits || len(number)-i > MaxDigits {
			return false
		}
		number = number[:i]
	}
	return len(number)-bytes.Count(number, []byte(".")) <= MaxDigits
}

// ParseJSON parses one value within the limits of ScanJSON, and applies CheckNames. Numbers become
// json.Number.
func ParseJSON(text []byte, maxDepth, maxElements int) (any, error) {
	value, err := parseJSON(text, maxDepth, maxElements)
	if err != nil {
		return nil, err
	}
	if err := CheckNames(text); err != nil {
		return nil, err
	}
	return value, nil
}

// parseJSON keeps the last of two members with one name.
func parseJSON(text []byte, maxDepth, maxElements int) (value any, err error) {
	if err := ScanJSON(text, maxDepth, maxElements); err != nil {
		return nil, err
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	err = decoder.Decode(&value)
	if err != nil || len(bytes.TrimLeft(text[decoder.InputOffset():], " \t\r\n")) > 0 {
		return nil, syntaxError(text)
	}
	return value, nil
}

// ParseSchemaJSON parses the text of a schema, whose size already bounds its elements. Registries
// have stored schemas that repeat a name, so CheckNames is left to the caller.
func ParseSchemaJSON(text string) (any, error) {
	return parseJSON([]byte(text), MaxDepth, len(text))
}

// WithExactNumbers returns a copy of parsed JSON in which equal numbers, such as 1 and 1.0, have one
// spelling. That is a fraction in lowest terms, so the result is only for hashing.
func WithExactNumbers(value any) any {
	switch value := value.(type) {
	case json.Number:
		if exact, ok := new(big.Rat).SetString(string(value)); ok {
			return json.Number(exact.RatString())
		}
	case []any:
		items := make([]any, len(value))
		for i, item := range value {
			items[i] = WithExactNumbers(item)
		}
		return items
	case map[string]any:
		members := make(map[string]any, len(value))
		for key, member := range value {
			members[key] = WithExactNumbers(member)
		}
		return members
	}
	return value
}

// CompactJSON returns text without white space.
func CompactJSON(text []byte) ([]byte, error) {
	var out bytes.Buffer
	if json.Compact(&out, text) != nil {
		return nil, syntaxError(text)
	}
	return out.Bytes(), nil
}

// syntaxError locates the mistake in text. It omits the character, which may be part of a record.
func syntaxError(text []byte) error {
	syntax := &json.SyntaxError{}
	errors.As(json.Unmarshal(text, new(json.RawMessage)), &syntax)
	what := syntax.Error()
	if rest, ok := strings.CutPrefix(what, "invalid character '"); ok {
		_, context, _ := strings.Cut(rest, "' ")
		what = "unexpected character " + context
	}
	if strings.HasPrefix(what, "invalid escape sequence ") {
		what = "invalid escape sequence in a string"
	}
	return At(string(text[:max(syntax.Offset-1, 0)]), errors.New("invalid JSON: "+what))
}

// AppendJSON appends value with sorted keys and numbers as written. Fingerprints depend on its
// output, so it does not use encoding/json, whose escapes have changed between Go releases.
// HashJSON must see the same bytes.
func AppendJSON(dst []byte, value any) []byte {
	switch value := value.(type) {
	case nil:
		return append(dst, "null"...)
	case string:
		return AppendString(dst, value)
	case []any:
		dst = append(dst, '[')
		for _, item := range value {
			dst = AppendJSON(AppendComma(dst), item)
		}
		return append(dst, ']')
	case map[string]any:
		dst = append(dst, '{')
		for _, key := range SortedKeys(value) {
			dst = AppendJSON(AppendKey(dst, key), value[key])
		}
		return append(dst, '}')
	}
	return fmt.Append(dst, value)
}

// AppendComma appends a comma, unless dst ends with the start of an array or object.
func AppendComma(dst []byte) []byte {
	if last := dst[len(dst)-1]; last == '[' || last == '{' {
		return dst
	}
	return append(dst, ',')
}

// AppendKey starts a member of the object that is open in dst.
func AppendKey(dst []byte, key string) []byte {
	return append(AppendString(AppendComma(dst), key), ':')
}

// AppendString appends s as a JSON string in which all control characters are escaped.
func AppendString(dst []byte, s string) []byte {
	const hex = "0123456789abcdef"
	dst = append(dst, '"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			dst = append(dst, '\\', byte(r))
		case r == '\n':
			dst = append(dst, `\n`...)
		case r == '\t':
			dst = append(dst, `\t`...)
		case unicode.IsControl(r):
			dst = append(dst, '\\', 'u', '0', '0', hex[r>>4], hex[r&15])
		default:
			dst = utf8.AppendRune(dst, r)
		}
	}
	return append(dst, '"')
}

// SortedKeys returns the keys of m in order.
func SortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
