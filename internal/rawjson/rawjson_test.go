package rawjson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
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

func TestValuesOutlastTheirIterator(t *testing.T) {
	values := slices.Collect(Elements([]byte(`[ "a" , {"b": 1},2]`)))
	Len([]byte(`[3,4,5,6,7,8,9,10,11,12]`))
	if got, want := string(bytes.Join(values, []byte("|"))), `"a"|{"b": 1}|2`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestHalfOfASurrogatePairIsNamed(t *testing.T) {
	for text, half := range map[string]string{
		`"\ud83d\ude00"`: "", `"\\ud800"`: "", `{"a":"\u0041","a":1}`: "",
		`"\uD800"`: `\ud800`, `"\ud800\n"`: `\ud800`, `["x","\udc00\ud800"]`: `\udc00`, `{"a":1,"a":{"\ud800\u0041":1}}`: `\ud800`,
	} {
		err := CheckStrings([]byte(text))
		if half == "" && err != nil || half != "" && fmt.Sprint(err) != half+" is half a character" {
			t.Errorf("%s: %v", text, err)
		}
	}
}
