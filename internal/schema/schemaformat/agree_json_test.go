package schemaformat

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
	"github.com/millrace/millrace/internal/schema/schemaformat/typed"
)

const (
	jsonNumbers = `0 -0 1 1.0 2 -1 2.5 3 1e0 25e-1 0.99999999999999999999 9007199254740992 9007199254740993`
	jsonStrings = `"" "a" "b" "ab" "\u0061" "é" "😀" "\ud83d\ude00" "\\" "\"]:" "\\ud800" "2024-02-29" "2024-02-29T01:02:03.5+01:00"`
)

func randomNumber(r *rand.Rand) string {
	whole := pick(r, fmt.Sprint(randomInteger(r, 64)), "9223372036854775808", "-9223372036854775809", strings.Repeat("9", 1+r.IntN(40)))
	return whole + pick(r, "", "", ".0", ".5", ".990", ".001") + pick(r, "", "", "e0", "E+2", "e-2", "e017", "e-20", "e300")
}

// randomJSON returns a value of few names and scalars, so that it often matches a random schema.
func randomJSON(r *rand.Rand, depth int) string {
	if depth == 0 || r.IntN(3) == 0 {
		return pickWord(r, pick(r, "null true false", jsonNumbers, jsonStrings))
	}

	inner := func() string { return pick(r, "", "", " ", "\r\n\t") + randomJSON(r, depth-1) }
	if r.IntN(3) == 0 {
		return "[" + joined(r.IntN(4), ",", inner) + "]"
	}
	member := func() string { return pickWord(r, `"a" "a" "b" "b" "c" "ab" "\u0062"`) + ":" + inner() }
	return "{" + joined(r.IntN(3), ",", member) + "}"
}

func TestScannersAgreeWithEncodingJSON(t *testing.T) {
	for seed := range seeds(2000) {
		r := seeded(seed)
		text := []byte(randomJSON(r, 3))
		checkScanners(t, text)
		checkScanners(t, mutated(r, text))
	}
}

func FuzzJSONScanners(f *testing.F) {
	for seed := range uint64(10) {
		f.Add([]byte(randomJSON(seeded(seed), 3)))
		f.Add([]byte(randomNumber(seeded(seed))))
	}
	f.Add([]byte(`{"\ud800\n":1}`))
	f.Add([]byte(`["\ud83d"]`))
	f.Fuzz(checkScanners)
}

// checkScanners compares the scanners of the packages core and typed with encoding/json.
func checkScanners(t *testing.T, text []byte) {
	if got := core.UnescapeText(core.EscapeText(string(text))); got != string(text) {
		t.Fatalf("%q is escaped, and comes back as %q", text, got)
	}

	_, parseErr := core.ParseJSON(text, core.MaxDepth, core.MaxElements)
	raw, rawErr := core.NewRawJSON(text)
	read := typedValue{record: &typed.Record{}, typ: &typed.Type{Kind: typed.JSON}}
	_, readErr := typed.NewJSONReader(read.typ).Read(text, read.record)
	if isLimit(parseErr) || bytes.HasPrefix(text, []byte("\uFEFF")) {
		// Only the typed reader takes a byte-order mark.
		return
	}

	if !json.Valid(text) || !utf8.Valid(text) {
		if parseErr == nil || rawErr == nil || readErr == nil {
			t.Fatalf("%q is no JSON, and the errors are %v, %v and %v", text, parseErr, rawErr, readErr)
		}
		return
	}

	want := libraryJSON(t, text)
	if readErr != nil || !read.isShownAs(t, want) {
		t.Fatalf("%s is read as %q, %v", text, read.get().Bytes, readErr)
	}

	// A repeated name is lost when the value is written again.
	written := core.AppendJSON(nil, want)
	repeatsName := countTokens(written) < countTokens(text)
	if repeatsName != (parseErr != nil) || !equalJSON(libraryJSON(t, written), want) {
		t.Fatalf("%s is parsed with the error %v, and written as %s", text, parseErr, written)
	}
	if digest, size := core.HashJSON(want); digest != sha256.Sum256(written) || size != len(written) {
		t.Fatalf("the hash of %s is not that of its text", written)
	}
	if repeatsName {
		return
	}

	hasHalfPair := read.record.UnfitError(read.typ) != nil
	if hasHalfPair != (rawErr != nil) || rawErr == nil && !equalJSON(expandAll(raw), want) {
		t.Fatalf("%s is given to encoders as %s, %v", text, raw, rawErr)
	}
	checkParts(t, text, want)
}

// checkParts checks the typed reading of a number, or of the members of an object.
func checkParts(t *testing.T, text []byte, value any) {
	switch value := value.(type) {
	case json.Number:
		checkTypedNumber(t, string(value))
	case map[string]any:
		for name, want := range value {
			if got := typed.Member(text, name); got == nil || !equalJSON(libraryJSON(t, got), want) {
				t.Fatalf("member %q of %s is %q", name, text, got)
			}
		}
	}
}

func countTokens(text []byte) int {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()

	for count := 0; ; count++ {
		if _, err := decoder.Token(); err != nil {
			return count
		}
	}
}

// expandAll parses RawJSON level by level, as the encoders do.
func expandAll(value any) any {
	switch value := value.(type) {
	case core.RawJSON:
		return expandAll(value.Expand())
	case []any:
		for i, item := range value {
			value[i] = expandAll(item)
		}
	case map[string]any:
		for name, member := range value {
			value[name] = expandAll(member)
		}
	}
	return value
}
