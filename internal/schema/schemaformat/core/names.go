package core

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
)

// memberName is the name of an object's member, and where in the text it stands.
type memberName struct {
	text   []byte
	offset int
}

// CheckNames rejects an object in valid JSON that has two members of one name. Parsers disagree on
// which of them counts, so one program could check a value while another reads a different one.
func CheckNames(text []byte) error {
	var names []memberName // of all open objects
	var starts []int       // for each open object, the index of its first name
	var last memberName    // the latest string, which is a name if a colon follows

	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			end := StringEnd(text, i)
			last = memberName{text[i : end+1], i}
			i = end
		case ':':
			names = append(names, memberName{unquote(last.text), last.offset})
		case '{':
			starts = append(starts, len(names))
		case '}':
			start := starts[len(starts)-1]
			if name, found := findRepeated(names[start:]); found {
				err := fmt.Errorf("the key %.200q appears twice in one object; remove one", name.text)
				return At(string(text[:name.offset]), err)
			}
			names = names[:start]
			starts = starts[:len(starts)-1]
		}
	}
	return nil
}

// unquote returns the content of a valid JSON string.
func unquote(quoted []byte) []byte {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1]
	}
	var text string
	_ = json.Unmarshal(quoted, &text) // it is valid
	return []byte(text)
}

// findRepeated sorts names, and returns the later one of two that are equal.
func findRepeated(names []memberName) (memberName, bool) {
	slices.SortStableFunc(names, func(a, b memberName) int { return bytes.Compare(a.text, b.text) })
	for i := 1; i < len(names); i++ {
		if bytes.Equal(names[i-1].text, names[i].text) {
			return names[i], true
		}
	}
	return memberName{}, false
}
