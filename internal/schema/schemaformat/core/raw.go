package core

import (
	"encoding/json"
	"iter"
	"strings"

	"github.com/millrace/millrace/internal/rawjson"
)

// RawJSON is one valid JSON value without white space. Encoders take it apart level by level, because
// the parsed form of a whole record takes fifty times its size.
type RawJSON string

// NewRawJSON checks a record's JSON as ParseJSON does, and that UTF-8 can hold its strings.
func NewRawJSON(text []byte) (RawJSON, error) {
	if err := ScanJSON(text, MaxMappedDepth, MaxElements); err != nil {
		return "", err
	}

	compact, err := CompactJSON(text)
	if err != nil {
		return "", err
	}

	if err := rawjson.CheckStrings(text); err != nil {
		return "", err
	}
	return RawJSON(compact), CheckNames(text)
}

// IsObject reports whether the value is an object.
func (r RawJSON) IsObject() bool { return r[0] == '{' }

// IsArray reports whether the value is an array.
func (r RawJSON) IsArray() bool { return r[0] == '[' }

// Text returns the content of a string, and reports whether the value is one.
func (r RawJSON) Text() (string, bool) {
	if r[0] != '"' {
		return "", false
	}
	if !strings.Contains(string(r), `\`) {
		return string(r[1 : len(r)-1]), true
	}

	var text string
	err := json.Unmarshal([]byte(r), &text)
	return text, err == nil
}

// Items iterates over an array.
func (r RawJSON) Items() iter.Seq[RawJSON] {
	return func(yield func(RawJSON) bool) {
		for rest := r[1:]; len(rest) > 1; {
			var item RawJSON
			item, rest = rest.cut()
			if !yield(item) {
				return
			}
		}
	}
}

// Members iterates over an object.
func (r RawJSON) Members() iter.Seq2[string, RawJSON] {
	return func(yield func(string, RawJSON) bool) {
		for rest := r[1:]; len(rest) > 1; {
			var key, value RawJSON
			key, rest = rest.cut()
			value, rest = rest.cut()

			name, _ := key.Text()
			if !yield(name, value) {
				return
			}
		}
	}
}

// cut splits the rest of an array or object into its first value and what follows the next separator.
func (r RawJSON) cut() (value, rest RawJSON) {
	depth, inString := 0, false
	for i := 0; ; i++ {
		switch c := r[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case inString:
		case c == '{' || c == '[':
			depth++
		case depth == 0 && (c == ',' || c == ':' || c == '}' || c == ']'):
			return r[:i], r[i+1:]
		case c == '}' || c == ']':
			depth--
		}
	}
}

// Expand returns the value as ParseJSON would, except that the objects and arrays in it stay RawJSON.
func (r RawJSON) Expand() any {
	switch {
	case r.IsObject():
		object := map[string]any{}
		for name, value := range r.Members() {
			object[name] = value.parseScalar()
		}
		return object
	case r.IsArray():
		array := []any{}
		for item := range r.Items() {
			array = append(array, item.parseScalar())
		}
		return array
	}
	return r.parseScalar()
}

// parseScalar returns an object or array as it is, and parses any other value.
func (r RawJSON) parseScalar() any {
	switch r[0] {
	case '{', '[':
		return r
	case '"':
		text, _ := r.Text()
		return text
	case 'n':
		return nil
	case 't', 'f':
		return r == "true"
	}
	return json.Number(r)
}
