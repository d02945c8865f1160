package recordfilter

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// wholeTree is the reference for a decoder: all of a value, as package json reads it.
func wholeTree(value []byte) any {
	decoder := json.NewDecoder(bytes.NewReader(value))
	decoder.UseNumber()

	var tree any
	if !utf8.Valid(value) || decoder.Decode(&tree) != nil {
		return text(value)
	}
	if rest := value[decoder.InputOffset():]; len(bytes.TrimSpace(rest)) > 0 {
		return text(value)
	}
	return withNumbers(tree)
}

// withNumbers replaces each json.Number.
func withNumbers(value any) any {
	switch v := value.(type) {
	case json.Number:
		return number([]byte(v))
	case []any:
		for i, element := range v {
			v[i] = withNumbers(element)
		}
	case map[string]any:
		for name, member := range v {
			v[name] = withNumbers(member)
		}
	}
	return value
}

// matchWholeTree is the reference for Match. The machine runs the expression, and sees the whole value.
func matchWholeTree(f *Filter, r *kgo.Record) (bool, error) {
	f.record = variables{Key: text(r.Key), Value: wholeTree(r.Value), Timestamp: r.Timestamp.UTC(), Headers: map[string]any{}}
	f.uses.record = true
	f.mismatch = ""
	return f.run(len(r.Key) + len(r.Value))
}

// filterPair is one expression, compiled once for Match and once for its reference.
type filterPair struct {
	source          string
	ours, reference *Filter
}

func newFilterPair(source string) (filterPair, error) {
	ours, err := Compile(source, func() time.Time { return noon })
	if err != nil {
		return filterPair{}, err
	}
	reference, err := Compile(source, func() time.Time { return noon })
	return filterPair{source, ours, reference}, err
}

// outcome is all that a caller learns about a record.
type outcome struct {
	matches           bool
	failure, mismatch string
}

func outcomeOf(f *Filter, match func(*Filter, *kgo.Record) (bool, error), value []byte) outcome {
	matches, err := match(f, &kgo.Record{Key: []byte("a"), Value: value})

	o := outcome{matches: matches, mismatch: f.Mismatch()}
	if err != nil {
		o.failure = err.Error()
	}
	return o
}

func (p filterPair) check(t *testing.T, value []byte) outcome {
	t.Helper()
	got := outcomeOf(p.ours, (*Filter).Match, value)
	want := outcomeOf(p.reference, matchWholeTree, value)
	if got != want {
		t.Fatalf("%s on %.300q:\n got %+v\nwant %+v", p.source, value, got, want)
	}
	return got
}

// In an expression, each word in capitals stands for a random one of its choices.
var choices = map[string][]string{
	"TEST": {
		`PATH == LITERAL`, `PATH != LITERAL`, `LITERAL == PATH`, `PATH > LITERAL`, `PATH <= PATH`, `PATH == PATH`, `PATH`,
		`0 < PATH < 2`, `(PATH ?? LITERAL) == LITERAL`, `(PATH ?: LITERAL) == LITERAL`, `PATH in [LITERAL, LITERAL]`,
		`PATH in 0..1`, `"a" in PATH`, `PATH contains "a"`, `PATH matches "^a"`, `key matches PATH`, `trim(PATH) == "a"`,
		`len(PATH) > 1`, `toJSON(PATH) contains "1"`, `string(PATH) > "m"`, `type(PATH) == "map"`, `PATH + 1 == 2`,
		`any(PATH, # == LITERAL)`, `all(PATH, .a == PATH)`, `len(PATH[1:]) == 1`, `PATH.Hour() == 1`, `get(PATH, "a") == 1`,
		`(let v = PATH; v.a == LITERAL)`, `fromJSON(PATH) == PATH`, `$env.PATH == LITERAL`, `(PATH).a == LITERAL`,
		`PATH OPERATOR LITERAL`, `PATH OPERATOR LITERAL`, `PATH OPERATOR LITERAL`, `LITERAL OPERATOR PATH`,
		`not (TEST)`, `(TEST) && (TEST)`, `(TEST) || (TEST)`, `(TEST) ? (TEST) : (TEST)`,
	},
	// The shortcut takes these.
	"PLAIN": {
		`FIELD OPERATOR LITERAL`, `FIELD OPERATOR LITERAL`, `LITERAL OPERATOR FIELD`, `FIELD == LITERAL`, `FIELD != LITERAL`, `FIELD`,
		`FIELD in [LITERAL, LITERAL]`, `FIELD not in []`, `0 < FIELD <= 1.5`, `!(PLAIN)`, `(PLAIN) and (PLAIN)`, `(PLAIN) || (PLAIN)`,
	},
	"OPERATOR": {`==`, `!=`, `<`, `<=`, `>`, `>=`, `contains`, `startsWith`, `endsWith`, `in`},
	"FIELD":    {`value.a`, `value.a`, `value.b`, `value?.b`, `value.a.b`, `value?.a.b`, `value.b?.a`, `value.a[1]`, `value`, `valueSTEP`},

	"PATH": {`value`, `valueSTEP`, `valueSTEP`, `value.a`, `value?.b`, `value.aSTEP`, `valueSTEP STEP`, `value?.aSTEP STEP`},
	"STEP": {`.a`, `.a`, `.b`, `?.a`, `?.b`, `["é"]`, `["\ufffd"]`, `[""]`, `[0]`, `[1]`, `[-1]`, `?.[-2]`, `[key]`, `[0.0]`},
	"LITERAL": {
		`1`, `1`, `0`, `-1`, `1.0`, `1.5`, `-0.0`, `"a"`, `"a"`, `""`, `"1"`, `"é"`, `nil`, `true`, `false`,
		`18446744073709551615`, `9007199254740993`, `9007199254740992.0`,
	},
}

var placeholder = regexp.MustCompile(`TEST|PLAIN|OPERATOR|FIELD|PATH|STEP|LITERAL`)

func pick(r *rand.Rand, from []string) string { return from[r.IntN(len(from))] }

func randomExpression(r *rand.Rand, pattern string) string {
	return placeholder.ReplaceAllStringFunc(pattern, func(word string) string {
		return randomExpression(r, pick(r, choices[word]))
	})
}

var (
	randomNames   = strings.Fields(`"a" "a" "a" "b" "b" "\u0061" "é" "\u00e9" "\ud800" "" "ab"`)
	randomScalars = strings.Fields(`null true false 0 -0 1 1 -1 1.0 1.5 1e0 1e999 9007199254740992.0 9007199254740993 18446744073709551615
		"a" "a" "\u0061" "ab" "ba" "1" "é" "\ud800" "" "{\"a\":1}"`)
)

func randomJSON(r *rand.Rand, depth int) string {
	if depth == 0 || r.IntN(5) == 0 {
		return pick(r, randomScalars)
	}

	parts := make([]string, r.IntN(5))
	for i := range parts {
		parts[i] = pick(r, []string{"", "", " ", "\n"}) + randomJSON(r, depth-1-r.IntN(depth))
	}
	if r.IntN(4) == 0 {
		return "[" + strings.Join(parts, ",") + "]"
	}

	for i := range parts {
		parts[i] = pick(r, randomNames) + ":" + parts[i]
	}
	return "{" + strings.Join(parts, ",") + "}"
}

// randomValue returns JSON, which is sometimes damaged, or has a schema's id before it.
func randomValue(r *rand.Rand) []byte {
	value := []byte(randomJSON(r, 3))
	at := r.IntN(len(value))
	stray := []byte(pick(r, []string{"\xff", "\x00", "\v", "\u00a0", "\ufeff", " ", `"`, `\`, ",", "}", "0", "x"}))

	switch r.IntN(16) {
	case 0:
		return value[:at]
	case 1:
		return slices.Concat(value[:at], stray, value[at:])
	case 2:
		return slices.Concat(value, stray)
	case 3:
		return slices.Concat([]byte("\x00\x00\x00\x00\x01"), value)
	}
	return value
}

func TestMatchAgreesWithTheWholeTree(t *testing.T) {
	var matched, unmatched, failed int

	for seed := range uint64(1000) {
		r := rand.New(rand.NewPCG(seed, 0))
		pair, err := newFilterPair(randomExpression(r, pick(r, []string{"TEST", "PLAIN"})))
		if err != nil {
			// The types of its literals do not fit.
			continue
		}

		// One filter gets all records, so that what it keeps of one could affect the next.
		pair.check(t, nil)
		for range 40 {
			switch o := pair.check(t, randomValue(r)); {
			case o.matches:
				matched++
			case o.failure == "":
				unmatched++
			default:
				failed++
			}
		}
	}

	if min(matched, unmatched, failed) < 1000 {
		t.Errorf("an outcome is too rare to be tested: %d matched, %d did not, %d failed", matched, unmatched, failed)
	}
}

func TestRareRecordsAgreeWithTheWholeTree(t *testing.T) {
	nested := func(depth int) string {
		return `{"a":1,"b":` + strings.Repeat("[", depth-1) + strings.Repeat("]", depth-1) + "}"
	}

	for _, c := range []struct{ source, value, failure string }{
		{`value.a == 1`, nested(maxDepth), ""},
		{`value.a == 1`, nested(maxDepth + 1), "value is text, not a JSON object"},
		{`value.a == 1`, `{"a":1,"b":"` + "\xff" + `"}`, "value is text, not a JSON object"},
		{`value.a == 1`, `{"a":2,"\u0061":1}` + "\u00a0", ""},
		{`value.a.b == 1`, `{"a":{"b":1},"a":{}}`, "value.a.b is missing"},
		{`value[0].a == value[-1].b`, `[{"a":1,"b":1}]`, ""},
		{`value.a > 18446744073709551616.0`, `{"a":18446744073709551617}`, ""},
		{`value[2] == 1`, `[1,1]`, "index out of range: 2 (array length is 2)"},
	} {
		pair, err := newFilterPair(c.source)
		if err != nil {
			t.Fatal(err)
		}

		want := outcome{matches: c.failure == "", failure: c.failure}
		if got := pair.check(t, []byte(c.value)); got != want {
			t.Errorf("%s on %.40q: got %+v, want %+v", c.source, c.value, got, want)
		}
	}
}

func FuzzMatchAgreesWithTheWholeTree(f *testing.F) {
	for seed := range uint64(30) {
		r := rand.New(rand.NewPCG(seed, 0))
		f.Add(seed, randomValue(r), randomValue(r))
	}

	f.Fuzz(func(t *testing.T, seed uint64, first, second []byte) {
		r := rand.New(rand.NewPCG(seed, 0))
		pair, err := newFilterPair(randomExpression(r, pick(r, []string{"TEST", "PLAIN"})))
		if err == nil {
			pair.check(t, first)
			pair.check(t, second)
		}
	})
}

// orderWithItems returns a record with fields before, between and after its items, of which each has 100 bytes.
func orderWithItems(items int) *kgo.Record {
	r := rand.New(rand.NewPCG(1, 1))
	list := func() string {
		all := make([]string, items/2)
		for i := range all {
			all[i] = fmt.Sprintf(`{"sku":"%016x","name":"an article of the catalog with the number %d","cents":%d}`, r.Uint64(), r.IntN(1e6), r.IntN(1e5))
		}
		return strings.Join(all, ",")
	}

	const format = `{"id":123456,"ordered":[%s],"state":"paid","user":{"address":{"city":"Oslo"}},"returned":[%s],"total":12.5}`
	return &kgo.Record{Key: []byte("o-1"), Value: fmt.Appendf(nil, format, list(), list())}
}

// filtersOfOneField has the most allocations that each may take for a record.
var filtersOfOneField = []struct {
	source      string
	allocations float64
}{
	{`value.id == 7`, 0},
	{`value.state == "refunded"`, 0},
	{`value.total > 100`, 0},
	{`value.user.address.city startsWith "Ro"`, 0},
	{`value.state in ["new", "refunded"]`, 0},
	{`value?.absent == 1`, 0},
	{`value.absent == 1`, 0},
	{`value.state matches "^ref"`, 4},
	{`upper(value.user.address.city) == "ROME"`, 6},
	{`value.total * 2 > 100`, 4},
}

func TestOneFieldTakesFewAllocations(t *testing.T) {
	for _, c := range filtersOfOneField {
		for _, items := range []int{0, 1000} {
			f := compile(t, c.source)
			r := orderWithItems(items)

			if got := testing.AllocsPerRun(20, func() { f.Match(r) }); got > c.allocations {
				t.Errorf("%s on %d bytes: %.0f allocations, want at most %.0f", c.source, len(r.Value), got, c.allocations)
			}
		}
	}
}

func TestOnlyALargeSearchByPatternIsWatched(t *testing.T) {
	small, large := orderWithItems(0), &kgo.Record{Headers: []kgo.RecordHeader{{Value: make([]byte, 100_000)}}}

	for _, c := range []struct {
		source string
		record *kgo.Record
		want   bool
	}{
		{`value.state matches "x{1000}"`, small, false},
		{`headers.a matches "x{1000}"`, large, true},
		{`repeat(key, 1000) matches "x"`, small, true},
		{`value.state matches key`, small, true},
		{`trim(key) == ""`, large, false},
		{`trim(key, "x") == ""`, small, true},
	} {
		if got := compile(t, c.source).longSteps.arePossible(c.record); got != c.want {
			t.Errorf("%s: a long step is possible: %t, want %t", c.source, got, c.want)
		}
	}

	// A variable could otherwise pass for a part of the record.
	if _, err := Compile(`let key = repeat("x", 100000); key matches "x"`, time.Now); err == nil {
		t.Error("a variable may have the name key")
	}
}

func BenchmarkOneField(b *testing.B) {
	for _, items := range []int{0, 10, 1000} {
		r := orderWithItems(items)
		for _, c := range filtersOfOneField {
			b.Run(fmt.Sprintf("%dB/%s", len(r.Value), c.source), func(b *testing.B) {
				f, err := Compile(c.source, time.Now)
				if err != nil {
					b.Fatal(err)
				}

				b.ReportAllocs()
				for b.Loop() {
					f.Match(r)
				}
			})
		}
	}
}
