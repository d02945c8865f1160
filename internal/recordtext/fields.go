package recordtext

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/millrace/millrace/internal/rawjson"
)

const (
	// maxDepth is that of package json, which explains the errors of syntax.
	maxDepth = 10_000
	// maxTokens keeps an index to 256 KiB. A line with more values takes a second pass.
	maxTokens = 16 << 10
	// usualFields is more than a line of consume has.
	usualFields = 8
)

var indexes = sync.Pool{New: func() any { return &rawjson.Index{MaxDepth: maxDepth, MaxTokens: maxTokens} }}

// jsonFields are the members of an object. They are few, so a list is quicker than a map.
type jsonFields []jsonField

type jsonField struct {
	name  string          // in lower case
	value json.RawMessage // as it was typed
}

// get returns the value of a member, or nil.
func (f jsonFields) get(name string) json.RawMessage {
	for i := range f {
		if f[i].name == name {
			return f[i].value
		}
	}
	return nil
}

// fieldNames are the names that the members of some kind of object may have.
type fieldNames struct {
	// of names the kind in an error.
	of string
	// An error lists only the known ones.
	known, unlisted []string
}

// find returns a name in lower case, if it is one of these.
func (n *fieldNames) find(typed []byte) (name string, isFound bool) {
	lower := strings.ToLower(string(typed))
	if i := slices.Index(n.known, lower); i >= 0 {
		return n.known[i], true
	}
	if i := slices.Index(n.unlisted, lower); i >= 0 {
		return n.unlisted[i], true
	}
	return "", false
}

// appendFields splits the object that index has read. Each of its names must be among names, and occur once:
// decoding into a struct would let the last of two silently win.
func appendFields(fields jsonFields, index *rawjson.Index, names *fieldNames) (jsonFields, error) {
	if index.Kind(rawjson.Root) != rawjson.Object {
		return nil, fmt.Errorf("%s is an object, this is %s", names.of, jsonKind(index.Bytes(rawjson.Root)))
	}

	for member := index.First(rawjson.Root); member != rawjson.None; member = index.Next(member) {
		typed, err := jsonBytes(index.Bytes(member))
		if err != nil {
			return nil, err
		}

		name, isFound := names.find(typed)
		if !isFound {
			return nil, fmt.Errorf("%.80q is no field of %s, which has %s", typed, names.of, strings.Join(names.known, ", "))
		}
		if fields.get(name) != nil {
			return nil, fmt.Errorf("%q is given twice", name)
		}
		fields = append(fields, jsonField{name, index.Bytes(index.ValueOf(member))})
	}
	return fields, nil
}
