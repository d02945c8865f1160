package recordtext

import (
	"strings"
	"testing"
)

// noSchema is the schema of a value that is plain JSON.
type noSchema struct{}

func (noSchema) Fits([]byte) bool          { return true }
func (noSchema) AreUnset(_, _ []byte) bool { return false }

func TestMaskChangesOnlyItsField(t *testing.T) {
	for _, c := range []struct{ mask, value, want string }{
		{"value.a", `{"n":9007199254740993,"d":1.10,"b":"\u00ff","a":"x"}`, `{"n":9007199254740993,"d":1.10,"b":"\u00ff","a":"***"}`},
		{"value.a", " {\n\"a\" : 1.5 }\n", `{"a":0}`},
		{"value.a", `{"a":"x","\u0061":"y"}`, `{"a":"***","\u0061":"***"}`},
		{"value.a", `{"a":{"b":["x",7,true,null],"c":{}}}`, `{"a":{"b":["***",0,false,null],"c":{}}}`},
		{"value.a.b", `{"a":[{"b":"x","c":1},null,[{"b":"y"}]],"b":"z"}`, `{"a":[{"b":"***","c":1},null,[{"b":"***"}]],"b":"z"}`},
		{"value.a.b", `{"a":null}`, `{"a":null}`},
		{"value.a=1970-01-01", `{"a":"1980-02-03"}`, `{"a":"1970-01-01"}`},
		{"value.a=", `{"a":"x"}`, `{"a":""}`},
		{"value.a=null", `{"a":"x"}`, `{"a":null}`},
		{"value.a=[ ]", `{"a":["x"]}`, `{"a":[]}`},
		{"value.a=x", `{"a":null}`, `{"a":null}`},
	} {
		got, err := mustParseMask(t, c.mask).Apply([]byte(c.value), noSchema{})
		if err != nil || string(got) != c.want {
			t.Errorf("%s of %s is %s, %v; want %s", c.mask, c.value, got, err, c.want)
		}
	}
}

func TestMaskPassesNoValueInWhichItCannotLook(t *testing.T) {
	for _, c := range []struct{ mask, value, want string }{
		{"value.emial", `{"email":"secret"}`, `no field "emial"`},
		{"value.who.email", `{"who":{"Person":{"email":"secret"}}}`, `no field "email"`},
		{"value.a.b", `{"a":[{"b":1},{"c":"secret"}]}`, `no field "b"`},
		{"value.a", `"{\"a\":\"secret\"}"`, "a string in place of an object"},
		{"value.a", `a=secret`, "not JSON"},
		{"value.a", `{"b":1} {"a":"secret"}`, "not JSON"},
	} {
		got, err := mustParseMask(t, c.mask).Apply([]byte(c.value), noSchema{})
		if got != nil || err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s of %s is %s, %v; want an error with %q", c.mask, c.value, got, err, c.want)
		}
	}
}

func TestMaskNeedsAFieldOfTheValue(t *testing.T) {
	for _, text := range []string{"", "email", "value", "value.", "key.id", "value..a", "value.a[0].b", "value.a?", "value.a, value.b",
		"value?.a", "value.a=x,value.b"} {
		if _, err := ParseMask(text); err == nil {
			t.Errorf("%q is taken for a mask", text)
		}
	}
}

func mustParseMask(t *testing.T, text string) *Mask {
	t.Helper()
	mask, err := ParseMask(text)
	if err != nil {
		t.Fatal(err)
	}
	return mask
}
