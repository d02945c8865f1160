package schemaformat

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// avroType is a generated type with a writer of its own, which shares no code with the encoder.
type avroType struct {
	text  string
	value func() string // returns the bytes of another random value
}

type avroGenerator struct {
	r     *rand.Rand
	names int
}

func randomAvro(seed uint64) avroType {
	g := avroGenerator{r: seeded(seed)}
	return g.record(3)
}

func (g *avroGenerator) name() string {
	g.names++
	return fmt.Sprint(pick(g.r, "a.T", "a.b.T"), g.names)
}

func (g *avroGenerator) anyType(depth int) avroType {
	if depth == 0 {
		return g.scalar()
	}

	switch g.r.IntN(8) {
	case 0:
		return g.record(depth - 1)
	case 1:
		return g.array(depth - 1)
	case 2:
		return g.stringMap(depth - 1)
	case 3, 4:
		return g.union(depth - 1)
	}
	return g.scalar()
}

func (g *avroGenerator) scalar() avroType {
	r := g.r
	integer := func(bits int) func() string {
		return func() string { return varint(randomInteger(r, bits)) }
	}
	below := func(limit int64) func() string {
		return func() string { return varint(pick(r, 0, limit-1, r.Int64N(limit))) }
	}
	raw := func(size int) func() string {
		return func() string { return randomBytes(r, size) }
	}
	unscaled := func() string { return string(binary.BigEndian.AppendUint64(nil, uint64(randomInteger(r, 50)))) }
	named := fmt.Sprintf(`{"name":%q,`, g.name())
	decimal := fmt.Sprintf(`"logicalType":"decimal","scale":%d,"precision":`, r.IntN(17))

	return pick(r, []avroType{
		{`"boolean"`, func() string { return pick(r, "\x00", "\x01") }},
		{`"int"`, integer(32)},
		{`"long"`, integer(64)},
		{`"float"`, raw(4)},
		{`"double"`, raw(8)},
		{`"string"`, func() string { return sized(randomText(r)) }},
		{`"bytes"`, func() string { return sized(randomBytes(r, r.IntN(4))) }},
		{named + `"type":"fixed","size":3}`, raw(3)},
		{named + `"type":"enum","symbols":["A","B","null"]}`, below(3)},
		{named + `"type":"fixed","size":8,` + decimal + "16}", unscaled},
		{`{"type":"bytes",` + decimal + pickWord(r, "16 38 50") + "}", func() string { return sized(unscaled()) }},
		{logical("string", "uuid").Text, func() string { return sized("123e4567-e89b-12d3-A456-426614174000") }},
		{logical("int", "date").Text, integer(20)},
		{logical("int", "time-millis").Text, below(86_400_000)},
		{logical("long", "time-micros").Text, below(86_400_000_000)},
		{logical("long", "timestamp-millis").Text, integer(46)},
		{logical("long", "timestamp-micros").Text, integer(56)},
		{logical("long", "timestamp-nanos").Text, integer(64)},
		{logical("long", "local-timestamp-millis").Text, integer(46)},
		{logical("long", "local-timestamp-micros").Text, integer(56)},
	}...)
}

// record returns a record that may end with an optional field of its own type.
func (g *avroGenerator) record(depth int) avroType {
	var fields []avroType
	value := func() (data string) {
		for _, field := range fields {
			data += field.value()
		}
		return data
	}

	name := g.name()
	for range depth + g.r.IntN(3) {
		fields = append(fields, g.anyType(depth))
	}
	if g.r.IntN(5) == 0 {
		fields = append(fields, g.unionOf(avroNull, avroType{`"` + name + `"`, value}))
	}

	var texts []string
	for i, field := range fields {
		texts = append(texts, fmt.Sprintf(`{"name":"f%d","type":%s}`, i, field.text))
	}
	return avroType{fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(texts, ",")), value}
}

var avroNull = avroType{`"null"`, func() string { return "" }}

func (g *avroGenerator) union(depth int) avroType {
	others := []avroType{g.scalar(), g.record(depth), g.array(depth), g.stringMap(depth)}
	first := g.r.IntN(len(others) - 1)
	return pick(g.r, g.unionOf(avroNull, others[first]), g.unionOf(others[first+1], avroNull), g.unionOf(others[first:]...))
}

func (g *avroGenerator) unionOf(branches ...avroType) avroType {
	var texts []string
	for _, branch := range branches {
		texts = append(texts, branch.text)
	}
	return avroType{"[" + strings.Join(texts, ",") + "]", func() string {
		i := g.r.IntN(len(branches))
		return varint(int64(i)) + branches[i].value()
	}}
}

func (g *avroGenerator) array(depth int) avroType {
	item := g.anyType(depth)
	return avroType{`{"type":"array","items":` + item.text + "}", func() string { return g.blocks(item.value) }}
}

// stringMap returns a map whose keys come in any order, and may repeat.
func (g *avroGenerator) stringMap(depth int) avroType {
	item := g.anyType(depth)
	entry := func() string { return sized(randomText(g.r)) + item.value() }
	return avroType{`{"type":"map","values":` + item.text + "}", func() string { return g.blocks(entry) }}
}

// blocks writes elements in blocks of both forms: with a count, and with a negative count and a size.
func (g *avroGenerator) blocks(element func() string) string {
	block := func() string {
		count := 1 + g.r.Int64N(2)
		content := joined(int(count), "", element)
		return pick(g.r, varint(count)+content, varint(-count)+sized(content))
	}
	return joined(g.r.IntN(3), "", block) + varint(0)
}

func TestAvroReadersAndWritersAgree(test *testing.T) {
	for seed := range seeds(100) {
		generated := randomAvro(seed)
		s := mustParse(test, avroText(generated.text))
		r := seeded(seed)

		for range 5 {
			t := trial{test, s, []byte(generated.value())}
			if err := t.validate(); err != nil {
				t.failf("a valid record is rejected: %v", err)
			}
			checkAvro(t)
			checkAvro(trial{test, s, mutated(r, t.payload)})
		}
	}
}

// FuzzAvroRecords takes its data both as a payload and as JSON to encode.
func FuzzAvroRecords(f *testing.F) {
	schemaOf := cached(func(t testing.TB, seed uint64) *Schema { return mustParse(t, avroText(randomAvro(seed).text)) })
	for seed := range uint8(20) {
		payload := []byte(randomAvro(uint64(seed)).value())
		shown, err := schemaOf(f, seed).Decode(payload, Options{})
		wantError(f, err, "")
		f.Add(seed, payload)
		f.Add(seed, shown)
	}

	f.Fuzz(func(t *testing.T, seed uint8, data []byte) {
		s := schemaOf(t, seed)
		checkAvro(trial{t, s, data})
		if payload, err := s.format.Encode(data, Options{}); err == nil {
			checkAvro(trial{t, s, payload})
		}
	})
}

func checkAvro(t trial) {
	invalid := t.validate()
	_, decodeErr := t.schema.format.Decode(t.payload, Options{})
	read, readErr := t.readTyped()

	isDense := decodeErr != nil && strings.Contains(decodeErr.Error(), "100,000 elements")
	if isDense || isLimit(decodeErr) || isLimit(readErr) {
		return
	}
	if (decodeErr == nil) != (readErr == nil) {
		t.failf("the decoder gives %v, and the typed reader %v", decodeErr, readErr)
	}
	if invalid != nil {
		return
	}

	t.wantTakenBack(Options{TagUnions: true})
	shown, encoded := t.wantTakenBack(Options{})
	if unfit := read.record.UnfitError(read.typ); unfit != nil || !read.isShownAs(t.T, libraryJSON(t, shown)) {
		t.failf("the typed reader gives %+v, %v, want %s", read.record.Values, unfit, shown)
	}

	_, again := trial{t.T, t.schema, encoded}.wantTakenBack(Options{})
	if !bytes.Equal(again, encoded) {
		t.failf("one value has the payloads %q and %q", encoded, again)
	}
}

func TestAvroMapKeepsTheLastValueOfAKey(t *testing.T) {
	s := mustParse(t, avroText(`{"type":"map","values":"int"}`))
	payload := varint(3) + sized("a") + varint(1) + sized("b") + varint(2) + sized("a") + varint(3) + varint(0)

	const want = `{"b":2,"a":3}`
	if got, err := s.Decode([]byte(payload), Options{}); string(got) != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}
