package rawjson

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// scalars has each form of value, in lengths on both sides of a word.
const scalars = `null true false 0 -0 7 -12345678 1234567890123456789012 0.5 -1.25000000001 1e5 1E-7 2.5e+10
	"" "a" "1234567" "12345678" "a-text-of-more-than-two-words" "é€😀" "!#[]" "\n" "1234567\"" "\\" "\/\b\f\r\t"
	"\u00e9" "\uD83D\uDE00" "\ud800" "\ud800\u0041" "\udc00\ud800x"`

func randomText(r *rand.Rand, depth int) string {
	if depth == 0 || r.IntN(4) == 0 {
		all := strings.Fields(scalars)
		return all[r.IntN(len(all))]
	}

	space := func() string { return []string{"", "", "", " ", "\r\n\t"}[r.IntN(5)] }
	isObject := r.IntN(2) == 0

	parts := make([]string, r.IntN(5))
	for i := range parts {
		parts[i] = space() + randomText(r, depth-1) + space()
		if isObject {
			name := []string{`"a"`, `"\u0061"`, `""`, `"a-longer-name"`}[r.IntN(4)]
			parts[i] = space() + name + space() + ":" + parts[i]
		}
	}

	if isObject {
		return "{" + strings.Join(parts, ",") + space() + "}"
	}
	return "[" + strings.Join(parts, ",") + space() + "]"
}

func TestIndexAgreesWithDecoder(t *testing.T) {
	for seed := range uint64(1500) {
		r := rand.New(rand.NewPCG(seed, 0))
		text := []byte(randomText(r, 4))
		at := r.IntN(len(text))

		checkIndex(t, text)
		checkIndex(t, text[:at])
		checkIndex(t, slices.Concat(text[:at], text[at+1:]))
	}
}

// Each byte takes each place, since the scan of words treats neighboring values and places differently.
func TestIndexJudgesEveryByte(t *testing.T) {
	const valid = `{"name":["a text é of words\n\u00e9",-1234567890.1234567890e+10,null,true,false,0],"b":{}}`

	for at := range len(valid) {
		for b := range 256 {
			text := []byte(valid)
			text[at] = byte(b)
			checkIndex(t, text)
		}
	}
}

func FuzzIndexAgreesWithDecoder(f *testing.F) {
	for seed := range uint64(20) {
		f.Add([]byte(randomText(rand.New(rand.NewPCG(seed, 0)), 3)))
	}
	f.Fuzz(checkIndex)
}

// checkIndex compares the verdict and the tokens with those of the standard library, under several limits.
func checkIndex(t *testing.T, text []byte) {
	isValid := json.Valid(text) && utf8.Valid(text)

	for _, maxTokens := range []int{0, 5, 1000} {
		x := Index{MaxDepth: 10_000, MaxTokens: maxTokens}
		if got := x.Read(text); got != isValid {
			t.Fatalf("%q: valid is %t, want %t", text, got, isValid)
		}
		if !isValid {
			continue
		}

		// The second visit shows that the first one has left the index usable.
		for range 2 {
			checkValue(t, &x, Root, jsontext.NewDecoder(bytes.NewReader(text), lenient...))
		}
	}
}

// checkValue compares a token, and those within it, with the next value of a decoder.
func checkValue(t *testing.T, x *Index, value Token, decoder *jsontext.Decoder) {
	raw, err := decoder.ReadValue()
	if err != nil || !bytes.Equal(x.Bytes(value), raw) || x.Kind(value) != kindOf(raw) {
		t.Fatalf("%s: got %s of kind %d, want %s; %v", x.text, x.Bytes(value), x.Kind(value), raw, err)
	}

	switch x.Kind(value) {
	case String, EscapedString:
		var want string
		if err := json.Unmarshal(raw, &want); err != nil || string(x.Text(value)) != want {
			t.Fatalf("%s has the text %q, want %q; %v", raw, x.Text(value), want, err)
		}

	case Array, Object:
		inner := jsontext.NewDecoder(bytes.NewReader(raw), lenient...)
		inner.ReadToken()
		for part := x.First(value); part != None; part = x.Next(part) {
			checkValue(t, x, part, inner)
			if x.Kind(value) == Object {
				checkValue(t, x, x.ValueOf(part), inner)
			}
		}
		if next := inner.PeekKind(); next != ']' && next != '}' {
			t.Fatalf("%s ends too early", raw)
		}
	}
}

func kindOf(value jsontext.Value) Kind {
	switch kind := value.Kind(); {
	case kind == '"' && bytes.Contains(value, []byte(`\`)):
		return EscapedString
	case kind == '0' && bytes.ContainsAny(value, "eE"):
		return Scientific
	case kind == '0' && bytes.Contains(value, []byte(".")):
		return Decimal
	}
	return plainKinds[value.Kind()]
}

var plainKinds = map[jsontext.Kind]Kind{'n': Null, 'f': False, 't': True, '0': Integer, '"': String, '[': Array, '{': Object}

func TestIndexLimitsDepth(t *testing.T) {
	x := Index{MaxDepth: 3, MaxTokens: 100}
	for text, want := range map[string]bool{`[{"a":[1]}]`: true, `[{"a":[[]]}]`: false, `[[[{}]]]`: false} {
		if got := x.Read([]byte(text)); got != want {
			t.Errorf("%s: valid is %t, want %t", text, got, want)
		}
	}
}

func TestIndexOfALargeTextStaysSmall(t *testing.T) {
	const items, maxTokens = 20_000, 100
	x := Index{MaxDepth: 10, MaxTokens: maxTokens}
	if !x.Read([]byte(`{"a":[` + strings.Repeat(`[1,2],`, items-1) + `[1,2]]}`)) {
		t.Fatal("the text is invalid")
	}

	visited := 0
	for item := x.First(x.ValueOf(x.First(Root))); item != None; item = x.Next(item) {
		visited++
	}
	if visited != items || cap(x.tokens) > 3*maxTokens {
		t.Errorf("visited %d of %d items, with room for %d tokens", visited, items, cap(x.tokens))
	}
}
