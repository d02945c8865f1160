package rawjson

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/protocol/jsonkey"
)

func FuzzWalk(f *testing.F) {
	for _, seed := range []string{`[1 , "a\"]", {"b":[-0.50e+3,{}]},null]`, `["\ud83d\/", 1e-99999999999]`, `[ ]`, `{"a":`, `["\`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var want, got []any
		n := Len(bytes.TrimSpace(text))
		if json.Unmarshal(text, &want) != nil || !utf8.Valid(text) {
			return
		}
		if err := json.Unmarshal(jsonkey.AsJackson(text), &got); err != nil || !reflect.DeepEqual(got, want) || n != len(want) {
			t.Errorf("%s has %d elements, and is the key %s", text, n, jsonkey.AsJackson(text))
		}
	})
}
