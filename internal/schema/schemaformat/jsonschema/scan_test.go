package jsonschema

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/rawjson"
	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// In a schema or a record, each word in capitals stands for a random one of its choices.
var choices = map[string][]string{
	"PLAIN": strings.Fields(`"type":TYPE "type":TYPE "type":[TYPE,"null"] "const":SCALAR "enum":[SCALAR,SCALAR,VALUE]
		"minimum":NUMBER "maximum":NUMBER "exclusiveMinimum":NUMBER "exclusiveMaximum":NUMBER "multipleOf":2 "multipleOf":0.1
		"minLength":COUNT "maxLength":COUNT "pattern":PATTERN "format":"date" "minItems":COUNT "maxItems":COUNT
		"uniqueItems":true "uniqueItems":true "required":[NAME] "required":["a","b"] "minProperties":COUNT "maxProperties":COUNT
		"properties":{NAME:{"const":SCALAR}} "additionalProperties":false "dependencies":{NAME:[NAME]}
		"dependentRequired":{NAME:[NAME]} "unevaluatedProperties":false`),
	"NESTING": strings.Fields(`"properties":{NAME:SCHEMA} "properties":{"a":SCHEMA,"b":SCHEMA} "properties":{"b":{"$ref":"#"}}
		"additionalProperties":SCHEMA "patternProperties":{PATTERN:SCHEMA} "propertyNames":SCHEMA "items":SCHEMA
		"prefixItems":[SCHEMA] "contains":SCHEMA "contains":SCHEMA,"minContains":COUNT,"maxContains":COUNT
		"allOf":[SCHEMA,SCHEMA] "anyOf":[SCHEMA,SCHEMA] "oneOf":[SCHEMA,SCHEMA] "oneOf":[SCHEMA,SCHEMA,SCHEMA] "not":SCHEMA
		"if":SCHEMA,"then":SCHEMA "if":SCHEMA,"then":SCHEMA,"else":SCHEMA "$ref":"#/definitions/d" "allOf":[{"$ref":"#"}]
		"dependencies":{NAME:SCHEMA} "dependentSchemas":{NAME:SCHEMA} "unevaluatedProperties":SCHEMA "unevaluatedProperties":false`),
	"TYPE":    strings.Fields(`"boolean" "integer" "number" "string" "array" "object" "object"`),
	"COUNT":   strings.Fields(`0 1 2`),
	"PATTERN": strings.Fields(`"^a" "^a" "b" "^[^a]$" "^(?!b)" ` + twice),
	"NAME":    strings.Fields(`"a" "a" "b" "b" "c" "\u0061"`),

	"NUMBER": strings.Fields(`0 -0 0.0 1 1 1.0 10e-1 2 -2 0.1 0.3 1e-1 0.10000000000000000001 100 1e2 9007199254740992
		9007199254740993 100000000000000000000 1e20 1e400 -1e-400`),
	"SCALAR": strings.Fields(`NUMBER NUMBER NUMBER 1 null true false "" "a" "a" "\u0061" "ab" "é" "\n" "\u007f" "1" "\ud800" "\ufffd"
		"2031-03-04"` + " \"\x7f\""),
	"VALUE":  strings.Fields(`SCALAR SCALAR SCALAR SCALAR SCALAR SCALAR [] [VALUE] [SCALAR,SCALAR] [VALUE,VALUE] {} {NAME:VALUE} OBJECT`),
	"OBJECT": strings.Fields(`{NAME:VALUE} {"a":VALUE,"b":VALUE} {"b":SCALAR,"a":SCALAR} {"c":1,"a":SCALAR,"b":SCALAR}`),
	"RECORD": strings.Fields(`VALUE VALUE VALUE OBJECT OBJECT OBJECT [OBJECT,OBJECT] [NUMBER,NUMBER] {NAME:VALUE,NAME:VALUE}
		[{"a":1,"b":[2]},{"b":[2.0],"a":1}] [VALUE,1e401]`),
}

var placeholders = regexp.MustCompile(`[A-Z]{4,}`)

func pick(r *rand.Rand, from ...string) string { return from[r.IntN(len(from))] }

// expand fills in the placeholders of a text. Subschemas nest up to depth.
func expand(r *rand.Rand, text string, depth int) string {
	return placeholders.ReplaceAllStringFunc(text, func(word string) string {
		if word != "SCHEMA" {
			return expand(r, pick(r, choices[word]...), depth)
		}
		if r.IntN(8) == 0 {
			return pick(r, "true", "false")
		}
		return "{" + randomKeywords(r, depth-1) + "}"
	})
}

func randomKeywords(r *rand.Rand, depth int) string {
	keywords := make([]string, 1+r.IntN(3))
	for i := range keywords {
		keywords[i] = expand(r, "PLAIN", 0)
		if depth > 0 && r.IntN(4) > 0 {
			keywords[i] = expand(r, "NESTING", depth)
		}
	}
	return strings.Join(keywords, ",")
}

// randomSchema is parsed as a stored schema is, so it may repeat keywords and have parts that are not checked.
func randomSchema(t *testing.T, r *rand.Rand) *Schema {
	draft := pick(r, "", in4, in2020, in2020)
	text := fmt.Sprintf(`{%s"definitions":{"d":{%s}},%s}`, draft, randomKeywords(r, 1), randomKeywords(r, r.IntN(4)))

	s, err := Parse(core.Source{Text: text, Lax: true})
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s
}

func budgetFor(payload []byte) *core.Budget {
	b := core.NewBudget()
	b.Grant(payload)
	return b
}

// checkAgainstLibrary compares Validate with the library alone, and returns the library's verdict.
func checkAgainstLibrary(t *testing.T, s *Schema, payload []byte) error {
	t.Helper()
	want := s.validateWithLibrary(payload, budgetFor(payload))
	got := s.Validate(payload, budgetFor(payload))

	// The scanner may finish where the library runs out of visits.
	if fmt.Sprint(got) != fmt.Sprint(want) && !errors.Is(want, core.ErrVisits) {
		t.Fatalf("%s on %q: got %v, want %v", s.Text(), payload, got, want)
	}
	return want
}

func TestScannerAgreesWithLibrary(t *testing.T) {
	var valid, scanned, invalid int

	for seed := range uint64(400) {
		r := rand.New(rand.NewPCG(seed, 0))
		s := randomSchema(t, r)

		for range 40 {
			// The spaces give a short record enough visits of its own.
			payload := []byte(expand(r, "RECORD", 0) + "          ")
			if checkAgainstLibrary(t, s, payload) != nil {
				invalid++
				continue
			}

			valid++
			if s.plan.accepts(payload, budgetFor(payload)) {
				scanned++
			}
		}
	}

	if min(valid, invalid) < 4000 || scanned < valid*99/100 {
		t.Errorf("%d records are invalid and %d valid, of which the scanner has accepted %d", invalid, valid, scanned)
	}
}

func FuzzScannerAgreesWithLibrary(f *testing.F) {
	for seed := range uint64(20) {
		f.Add(seed, []byte(expand(rand.New(rand.NewPCG(seed, 1)), "RECORD", 0)))
	}
	f.Fuzz(func(t *testing.T, seed uint64, payload []byte) {
		checkAgainstLibrary(t, randomSchema(t, rand.New(rand.NewPCG(seed, 0))), payload)
	})
}

func TestOnlyASubschemaThatAppliesEvaluatesAMember(t *testing.T) {
	const (
		ifA = `{"required":["a"],"properties":{"a":true}}`
		b   = `{"properties":{"b":true}}`
	)

	for _, c := range []verdicts{
		{schema: `"if":` + ifA + `,"then":` + b, valid: `{"a":1,"b":1}`, invalid: `{"b":1}`},
		{schema: `"if":` + ifA + `,"else":` + b, valid: `{"a":1} {"b":1}`, invalid: `{"a":1,"b":1}`},
		{schema: `"anyOf":[{"allOf":[` + ifA + `,` + b + `]},true]`, valid: `{"a":1,"b":1}`, invalid: `{"b":1}`},
		{schema: `"properties":{"a":true},"dependentSchemas":{"a":` + b + `}`, valid: `{"a":1,"b":1}`, invalid: `{"b":1}`},
		{schema: `"allOf":[{"patternProperties":{"^a":true}}]`, valid: `{"ab":1}`, invalid: `{"b":1}`},
	} {
		c.schema = `{` + in2020 + c.schema + `,"unevaluatedProperties":false}`
		c.check(t, core.Source{})
	}
}

// order returns a record with so many items, whose members "kind" come last.
func order(items int) []byte {
	list := make([]string, items)
	for i := range list {
		list[i] = fmt.Sprintf(`{"sku":"%016x","name":"an article of the catalog with the number %d","cents":%d,"kind":"k%d"}`, i, i, i*37, i%3)
	}
	return fmt.Appendf(nil, `{"id":123456,"items":[%s],"kind":"k2"}`, strings.Join(list, ","))
}

// repeated joins n copies of a format, which each get their number.
func repeated(n int, format string) string {
	copies := make([]string, n)
	for i := range copies {
		copies[i] = strings.ReplaceAll(format, "%d", fmt.Sprint(i))
	}
	return strings.Join(copies, ",")
}

const (
	itemSchema = `{"type":"object","properties":{"sku":{"type":"string"},"name":{"type":"string"},"cents":{"type":"integer","minimum":0}}}`
	orderRules = `"type":"object","required":["id"],"properties":{"id":{"type":"integer"},"items":{"type":"array","items":` + itemSchema + `}}`
	ofKind     = `{"required":["kind"],"properties":{"kind":{"const":"k%d"}}}`
)

// orderSchemas each accept every order.
var orderSchemas = map[string]string{
	"plain":          `{` + orderRules + `}`,
	"uniqueItems":    `{"properties":{"items":{"uniqueItems":true,"items":` + itemSchema + `}}}`,
	"allOf":          `{"allOf":[{` + orderRules + `},{"required":["kind"]},{"properties":{"items":{"minItems":1}}}]}`,
	"if":             `{"allOf":[` + repeated(20, `{"if":`+ofKind+`,"then":{`+orderRules+`}}`) + `]}`,
	"union":          `{"oneOf":[` + repeated(20, `{"allOf":[{`+orderRules+`},`+ofKind+`]}`) + `]}`,
	"union of items": `{"properties":{"items":{"items":{"oneOf":[` + repeated(3, `{"allOf":[`+itemSchema+`,`+ofKind+`]}`) + `]}}}}`,
	"by required":    `{"anyOf":[` + repeated(20, `{"allOf":[{`+orderRules+`}],"required":["r%d"]}`) + `,{` + orderRules + `}]}`,
	"unevaluated":    `{` + in2020 + `"allOf":[{` + orderRules + `},{"properties":{"kind":{}}}],"unevaluatedProperties":false}`,
}

func TestCommonSchemasTakeFewVisits(t *testing.T) {
	// Without clues, each branch of a union would visit all values of the order.
	const items, mostVisitsPerItem = 100, 25
	payload := order(items)

	for name, text := range orderSchemas {
		s := mustParse(t, text)
		budget := budgetFor(payload)
		granted := budget.Visits

		if !s.plan.accepts(payload, budget) {
			t.Errorf("%s: the scanner leaves the record to the library", name)
		}
		if visits := granted - budget.Visits; visits > items*mostVisitsPerItem {
			t.Errorf("%s: %d visits for %d items", name, visits, items)
		}
	}
}

func TestARecordBeyondTheIndexIsScanned(t *testing.T) {
	s := mustParse(t, `{"properties":{"a":{"uniqueItems":true,"items":{"type":"integer"}}},"required":["z"]}`)
	numbers := repeated(maxTokens+10, "%d")

	for end, want := range map[string]bool{`],"z":0}`: true, `]}`: false, `,7],"z":0}`: false, `,"x"],"z":0}`: false, `],"z":0,"z":0}`: false} {
		payload := []byte(`{"a":[` + numbers + end)
		if got := s.plan.accepts(payload, budgetFor(payload)); got != want {
			t.Errorf("with the end %s: accepted is %t, want %t", end, got, want)
		}
	}
}

// countedRule counts the values that reach it.
type countedRule struct{ count int }

func (r *countedRule) holds(*scanner, rawjson.Token) bool {
	r.count++
	return true
}

func TestHostileNestingEndsWithTheBudget(t *testing.T) {
	var doubling []string
	for i := range 40 {
		doubling = append(doubling, fmt.Sprintf(`"d%d":{"allOf":[{"$ref":"#/definitions/d%d"},{"$ref":"#/definitions/d%[2]d"}]}`, i, i+1))
	}
	deep := strings.Repeat(`{"a":`, 90) + "1" + strings.Repeat("}", 90)
	const inner = `{"properties":{"a":{"$ref":"#"}}}`

	for name, c := range map[string]struct{ schema, record string }{
		"references": {`{"$ref":"#/definitions/d0","definitions":{` + strings.Join(doubling, ",") + `,"d40":{"minimum":0}}}`, `1`},
		"allOf":      {`{"allOf":[` + inner + `,` + inner + `]}`, deep},
		"oneOf":      {`{"oneOf":[` + inner + `,{"not":` + inner + `}]}`, deep},
		"if":         {`{"if":` + inner + `,"then":` + inner + `}`, deep},
	} {
		payload := []byte(c.record)
		if err := mustParse(t, c.schema).Validate(payload, budgetFor(payload)); !errors.Is(err, core.ErrVisits) {
			t.Errorf("%s: %v, want %v", name, err, core.ErrVisits)
		}
	}
}

func TestAFailedScanTakesOnlyTheRecordsOwnVisits(t *testing.T) {
	counted := &countedRule{}
	p := &plan{classInteger: allOf(slices.Repeat([]rule{counted}, 1000)...)}

	const leftOver = 1_000_000
	budget := &core.Budget{Visits: leftOver}
	if p.accepts([]byte("1"), budget) || counted.count > 10 || budget.Visits != leftOver {
		t.Errorf("%d rules were checked, and %d of %d visits are left", counted.count, budget.Visits, leftOver)
	}
}

// One name has a subschema under both keywords, and only the older one leads back.
func TestACycleOfDependenciesIsLeftToTheLibrary(t *testing.T) {
	s := mustParse(t, `{`+in2020+`"dependencies":{"a":{"$ref":"#"}},"dependentSchemas":{"a":{"required":["b"]}}}`)
	for _, record := range []string{`{}`, `{"a":1}`, `{"a":1,"b":1}`} {
		checkAgainstLibrary(t, s, []byte(record))
	}
}

func BenchmarkValidate(b *testing.B) {
	payload := order(10)
	for _, name := range core.SortedKeys(orderSchemas) {
		b.Run(name, func(b *testing.B) {
			s, err := Parse(core.Source{Text: orderSchemas[name]})
			if err != nil {
				b.Fatal(err)
			}

			b.ReportAllocs()
			b.SetBytes(int64(len(payload)))
			for b.Loop() {
				if err := s.Validate(payload, budgetFor(payload)); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
