package schemaformat

import (
	"errors"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
)

// randomSources returns a schema of each of allTypes.
func randomSources(seed uint64) []Source {
	return []Source{avroText(randomAvro(seed).text), proto2(randomProto(seeded(seed))), jsonText(randomJSONSchema(seeded(seed)))}
}

// oddWords are keywords and names that the generators do not write, or not in such places.
const oddWords = `$ref $id id $anchor $dynamicRef $dynamicAnchor $recursiveRef $defs $schema # #a #/definitions urn:a format
	namespace aliases default error union .T1 ..T1 T1 a. required group reserved extend option 0 1e9`

var schemaWord = regexp.MustCompile(`[\w$#/.]+`)

// reworded replaces about two words of a schema by others. Unlike a change of bytes, that mostly keeps its syntax.
func reworded(r *rand.Rand, text string) string {
	words := schemaWord.FindAllString(text, -1)
	return schemaWord.ReplaceAllStringFunc(text, func(word string) string {
		if r.IntN(len(words)) >= 2 {
			return word
		}
		return pick(r, pick(r, words...), pickWord(r, oddWords))
	})
}

func TestRegisteredSchemasLoadAlike(t *testing.T) {
	for seed := range seeds(15) {
		r := seeded(seed)
		for _, src := range randomSources(seed) {
			checkSource(t, src, nil)
			for range 4 {
				checkSource(t, Source{Type: src.Type, Text: reworded(r, src.Text)}, []byte(randomJSON(r, 2)))
			}
		}
	}
}

func FuzzSchemas(f *testing.F) {
	for i, typ := range allTypes {
		s, payload := sampleRecord(f, typ)
		f.Add(uint8(i), s.Text(), uint16(0), payload)
		for seed := range uint64(4) {
			f.Add(uint8(i), randomSources(seed)[i].Text, uint16(seed), []byte{0})
		}
	}
	f.Add(uint8(0), `[{"type":"array","items":"E"}, /* later */ {"type":"enum","name":"E","symbols":["A"]}]`, uint16(0), []byte{2, 0})
	f.Add(uint8(1), `message M { required int32 a = 1 [(x) = {y: 1}]; map<bool, N> m = 2; message N {} }`, uint16(0), []byte{0, 8, 1})
	f.Add(uint8(2), `{"$id":"urn:a","properties":{"a":{"$ref":"#b"},"b":{"$id":"#b","type":"string","format":"date-time"}}}`, uint16(0), []byte(`{"a":"2024-02-29 01:02+01"}`))

	f.Fuzz(func(t *testing.T, format uint8, text string, seed uint16, payload []byte) {
		typ := allTypes[int(format)%len(allTypes)]
		checkSource(t, Source{Type: typ, Text: text}, payload)
		checkSource(t, Source{Type: typ, Text: reworded(seeded(uint64(seed)), text)}, payload)
	})
}

// checkSource requires that what a registration or an import takes is the same schema when a broker loads it.
func checkSource(test *testing.T, src Source, payload []byte) {
	var sent *Schema
	var err error
	wantBounded(test, len(src.Text), func() { sent, err = Parse(src) })
	isImport := err != nil

	src.Lax = true
	if isImport {
		wantBounded(test, len(src.Text), func() { sent, err = Parse(src) })
	}
	if err != nil {
		// Protobuf's compiler is a library, whose panics Parse is meant to recover.
		if src.Type != Protobuf && strings.Contains(err.Error(), "a construct that is not supported") {
			test.Fatalf("%s: %v", src.Text, err)
		}
		return
	}

	t := trial{test, sent, payload}
	src.Text = sent.Text()
	loaded, err := Parse(src)
	if err != nil || loaded.Fingerprint() != sent.Fingerprint() || loaded.LookupKey() != sent.LookupKey() {
		t.failf("the stored text is another schema: %v", err)
	}
	if reasons := Compare(loaded, sent, false); reasons != nil && len(sent.Unchecked()) == 0 {
		t.failf("it is incompatible with itself: %q", reasons)
	}

	invalid := t.validate()
	if err := loaded.Validate(payload, NewBudget()); (err == nil) != (invalid == nil) {
		t.failf("validation gives %v, and with the stored text %v", invalid, err)
	}

	_, decodeErr := sent.format.Decode(payload, Options{})
	_, readErr := t.readTyped()
	for _, err := range []error{decodeErr, readErr} {
		if invalid == nil && err != nil && !isLimit(err) && !errors.Is(err, ErrAmbiguous) {
			t.failf("it is valid, and is not read: %v", err)
		}
	}
}

func TestLongAvroNamespaceIsNotHeldForEachUse(t *testing.T) {
	const types, fields, namespaceBytes = 50, 200, 1000
	definitions := `{"name":"all","type":[` + series(types, `{"type":"fixed","name":"T@","size":1}`, ",") + `]}`
	uses := series(fields, `{"name":"f@","type":[`+series(types, `"T@"`, ",")+`]}`, ",")
	start := `{"type":"record","name":"R","namespace":"` + strings.Repeat("n", namespaceBytes) + `","fields":[`

	// The parser builds each full name once, to look it up, and drops it at once.
	const limit = 2 * types * fields * namespaceBytes
	for _, row := range []struct{ fields, refusal string }{
		{definitions + "," + uses, ""},
		{uses + "," + definitions, "larger than 1 MiB"},
	} {
		before := allocated()
		s, err := Parse(avroText(start + row.fields + "]}"))
		wantError(t, err, row.refusal)
		if err == nil {
			s.LookupKey()
		}

		if got := allocated() - before; got > limit {
			t.Errorf("parsing has allocated %d MiB", got>>20)
		}
	}
}
