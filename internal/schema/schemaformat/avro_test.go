package schemaformat

import (
	"encoding/binary"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/schema/schemaformat/avro"
)

func varint(v int64) string { return string(binary.AppendVarint(nil, v)) }

func sized(text string) string { return varint(int64(len(text))) + text }

func TestAvroLogicalTypesAreCheckedAndShown(t *testing.T) {
	const id = "123e4567-E89B-12d3-a456-426614174000"
	for name, tc := range map[string]struct {
		typ, logical, value string
		shown, invalid      string
	}{
		"uuid":                {"string", "uuid", sized(id), `"` + id + `"`, ""},
		"no uuid":             {"string", "uuid", sized("order-7"), `"order-7"`, "expected a UUID"},
		"uuid only Java":      {"string", "uuid", sized("1-1-1-1-1"), `"1-1-1-1-1"`, "expected a UUID"},
		"uuid without dashes": {"string", "uuid", sized(strings.Repeat("a", 36)), `"` + strings.Repeat("a", 36) + `"`, "expected a UUID"},
		"first date":          {"int", "date", varint(-719162), `"0001-01-01"`, ""},
		"year 0":              {"int", "date", varint(-719163), `"0000-12-31"`, "years 1 to 9999"},
		"last instant":        {"long", "timestamp-millis", varint(253402300799999), `"9999-12-31T23:59:59.999Z"`, ""},
		"micros as millis":    {"long", "timestamp-millis", varint(1700000000000000), `1700000000000000`, "years 1 to 9999"},
		"just before year 1":  {"long", "local-timestamp-millis", varint(-62135596800001), `"0000-12-31T23:59:59.999"`, "years 1 to 9999"},
		"24:00":               {"int", "time-millis", varint(86400000), `86400000`, "time of day"},
		"negative time":       {"long", "time-micros", varint(-1), `-1`, "time of day"},
		"largest decimal":     {"bytes", "decimal", sized("\x27\x0f"), `99.99`, ""},
		"smallest decimal":    {"bytes", "decimal", sized("\xd8\xf1"), `-99.99`, ""},
		"decimal too large":   {"bytes", "decimal", sized("\x27\x10"), `100.00`, "2 digits before"},
		"decimal too small":   {"bytes", "decimal", sized("\xd8\xf0"), `-100.00`, "2 digits before"},
		"empty decimal":       {"bytes", "decimal", sized(""), `"@hex:"`, "no bytes"},
		"big-decimal":         {"bytes", "big-decimal", sized("\x02a\x04"), `"\u0002a\u0004"`, ""},
		"no big-decimal":      {"bytes", "big-decimal", sized("a"), `"a"`, "big-decimal"},
	} {
		t.Run(name, func(t *testing.T) {
			s := mustParse(t, record(`{"name":"a","type":`+logical(tc.typ, tc.logical).Text+`},{"name":"b","type":"int"}`))
			payload := tc.value + varint(7)
			wantError(t, s.Validate([]byte(payload), NewBudget()), tc.invalid)

			shown, err := s.Decode([]byte(payload), Options{})
			if want := `{"a":` + tc.shown + `,"b":7}`; string(shown) != want {
				t.Fatalf("Decode = %s, %v, want %s", shown, err, want)
			}

			// Any year is valid Avro, so only a topic's validation rejects it.
			unwritable := strings.TrimPrefix(tc.invalid, "years 1 to 9999")
			again, err := s.Encode(shown, Options{})
			wantError(t, err, unwritable)
			if err == nil && string(again) != payload {
				t.Errorf("Encode = %q, want %q", again, payload)
			}
		})
	}
}

func TestAvroDefaultMustSuitItsLogicalTypeOnlyWhenUsed(t *testing.T) {
	s := mustParse(t, record(`{"name":"a","type":{"type":"string","logicalType":"uuid"},"default":""}`))
	_, err := s.Encode([]byte(`{}`), Options{})
	wantError(t, err, `field "a": expected a UUID`)
}

func TestAvroTextThatIsNotUTF8(t *testing.T) {
	s := mustParse(t, avroText(`{"type":"map","values":"string"}`))
	payload := varint(2) + sized("@bytes:a") + sized("5%") + sized("k\xff") + sized("caf\xe9 5%") + varint(0)
	wantRoundTrip(t, s, payload, `{"@bytes:@bytes:a":"5%","@bytes:k%FF":"@bytes:caf%E9 5%25"}`)
	wantError(t, s.Validate([]byte(payload), NewBudget()), "UTF-8")
}

// wantRoundTrip requires that payload is shown as want, and that this is encoded as payload.
func wantRoundTrip(t *testing.T, s *Schema, payload, want string) {
	t.Helper()
	shown, err := s.Decode([]byte(payload), Options{})
	if string(shown) != want {
		t.Fatalf("Decode = %.300s, %v, want %.300s", shown, err, want)
	}

	again, err := s.Encode(shown, Options{})
	if string(again) != payload {
		t.Fatalf("Encode = %.300q, %v, want %.300q", again, err, payload)
	}
}

func TestLargeAvroRecord(t *testing.T) {
	const count = 200_000
	s := mustParse(t, avroText(`{"type":"array","items":"int"}`))
	wantRoundTrip(t, s, varint(count)+strings.Repeat(varint(1), count)+varint(0), "["+strings.Repeat("1,", count-1)+"1]")
}

func TestAvroIsParsedAsJavaDoes(t *testing.T) {
	const enum = `{"type":"enum","name":"E","symbols":["A"]}`
	for name, tc := range map[string]struct {
		src       Source
		err, note string
	}{
		"hyphen in a namespace": {src: avroText(`{"type":"fixed","size":1,"name":"F","namespace":"my-db"}`), err: `invalid namespace "my-db"`},
		"digit first in a name": {src: avroText(`{"type":"fixed","size":1,"name":"a.1b.F"}`), err: `invalid namespace "a.1b"`},
		"empty part":            {src: avroText(`{"type":"fixed","size":1,"name":"a..F"}`), err: "invalid namespace"},
		"sort order":            {src: record(`{"name":"a","type":"int","order":"up"}`), err: `invalid "order"`},
		"hyphen in an alias":    {src: avroText(`{"type":"fixed","size":1,"name":"F","aliases":["a-b"]}`), err: `invalid alias "a-b"`},
		"null for aliases":      {src: record(`{"name":"a","type":"int","aliases":null}`), err: `invalid "aliases"`},
		"NaN in a union":        {src: record(`{"name":"a","type":["double"],"default":"NaN"}`), err: "remove the default"},
		"NaN":                   {src: record(`{"name":"a","type":"double","default":"NaN"}`)},
		"repeated attribute":    {src: record(`{"name":"a","type":"int","doc":"x","doc":"y"}`)},
		"comments":              {src: avroText("/* a \" */ {\"type\": // b\n\"int\", \"doc\":\"/* c\"} //")},
		"use before definition": {src: record(`{"name":"a","type":["null","E"]},{"name":"b","type":` + enum + `}`)},
		"same enum twice":       {src: record(`{"name":"a","type":` + enum + `},{"name":"b","type":` + enum + `}`)},
		"number in quotes":      {src: record(`{"name":"a","type":"double","default":".5"}`)},
		"short fixed default":   {src: record(`{"name":"a","type":{"type":"fixed","name":"F","size":2},"default":""}`), note: `default of field "a"`},
		"unknown logical type":  {src: logical("string", "varchar"), note: `"varchar"`},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := avro.Parse(tc.src)
			wantError(t, err, tc.err)
			if err != nil {
				// What a registry has stored must still parse.
				tc.src.Lax = true
				mustParse(t, tc.src)
				return
			}

			wantSame(t, tc.src, s.Text())
			wantNote(t, s.Unchecked(), tc.note)
		})
	}
}

// wantNote requires a note that contains want, or none if want is empty.
func wantNote(t *testing.T, notes []string, want string) {
	t.Helper()
	if (len(notes) == 0) != (want == "") || !strings.Contains(strings.Join(notes, "\n"), want) {
		t.Errorf("Unchecked = %q, want %q", notes, want)
	}
}

func TestAvroTextDefinesATypeAtItsFirstUse(t *testing.T) {
	s := mustParse(t, avroText(`[{"type":"array","items":"a.F"},{"type":"fixed","name":"F","namespace":"a","size":1,"doc":"d"}]`))
	const want = `[{"items":{"doc":"d","name":"F","namespace":"a","size":1,"type":"fixed"},"type":"array"},"a.F"]`
	if s.Text() != want {
		t.Errorf("Text = %s, want %s", s.Text(), want)
	}
}

func TestAvroLookupKey(t *testing.T) {
	const money = `{"type":"record","name":"m.Money","doc":"d","fields":[{"name":"cents","type":"long"}]}`
	byName := record(`{"name":"a","type":"m.Money"},{"name":"b","type":"m.Money"}`)
	referring := with(byName, "m.Money", avroText(money))
	field := func(rest string) Source { return record(`{"name":"a","type":"double"` + rest + `}`) }
	for name, tc := range map[string]struct {
		a, b Source
		same bool
	}{
		"reference written out": {referring, record(`{"name":"a","type":` + money + `},{"name":"b","type":"m.Money"}`), true},
		"other reference":       {referring, with(byName, "m.Money", avroText(strings.Replace(money, "long", "int", 1))), false},
		"usual attributes":      {field(``), field(`,"order":"ascending","aliases":[],"doc":null`), true},
		"order of aliases":      {field(`,"aliases":["x","y"]`), field(`,"aliases":["y","x"]`), true},
		"spelling of a number":  {field(`,"default":1.50`), field(`,"default":1.5`), true},
		"doc that Java drops":   {avroText(`"int"`), avroText(`{"type":"int","doc":"x"}`), true},
		"doc":                   {field(``), field(`,"doc":"x"`), false},
		"default":               {field(`,"default":1`), field(`,"default":2`), false},
		"custom attribute":      {field(``), field(`,"pii":true`), false},
		"logical type":          {avroText(`"string"`), logical("string", "uuid"), false},
		"order of branches":     {avroText(`["int","null"]`), avroText(`["null","int"]`), false},
	} {
		t.Run(name, func(t *testing.T) { wantSameKey(t, tc.a, tc.b, tc.same) })
	}
}

func wantSameKey(t *testing.T, a, b Source, want bool) {
	t.Helper()
	key := func(src Source) [32]byte {
		return mustParse(t, src).format.(interface{ LookupKey() [32]byte }).LookupKey()
	}
	if same := key(a) == key(b); same != want {
		t.Errorf("same key = %v, want %v", same, want)
	}
}

func TestSpellingsOfTimes(t *testing.T) {
	instant := logical("long", "timestamp-millis")
	local := logical("long", "local-timestamp-micros")
	clock := logical("int", "time-millis")
	stamped := proto3(`import "google/protobuf/timestamp.proto"; message M { repeated google.protobuf.Timestamp at = 1; }`)
	for name, tc := range map[string]struct {
		src               Source
		typed, shown, err string
	}{
		"far instant":          {instant, `"9999-01-01 00:00+01"`, `"9998-12-31T23:00:00Z"`, ""},
		"instant without zone": {instant, `"2031-03-04T09:00:00"`, "", "with a time zone"},
		"finer instant":        {instant, `"2031-03-04T09:00:00.0001Z"`, "", "no finer fraction"},
		"far nanoseconds":      {logical("long", "timestamp-nanos"), `"2300-01-01T00:00:00Z"`, "", "1678 to 2262"},
		"LocalDateTime":        {local, `"2031-03-04T09:00"`, `"2031-03-04T09:00:00"`, ""},
		"SQL":                  {local, `"2031-03-04 09:00:00.5"`, `"2031-03-04T09:00:00.5"`, ""},
		"local with zone":      {local, `"2031-03-04T09:00+01:00"`, "", "without a time zone"},
		"LocalTime":            {clock, `"11:42"`, `"11:42:00"`, ""},
		"bare hour":            {clock, `"11"`, "", "expected a number"},
		"no such date":         {logical("int", "date"), `"2031-02-30"`, "", "valid date"},
		"Timestamp":            {stamped, `{"at":["2031-03-04T09:00+01:00"]}`, `{"at":["2031-03-04T08:00:00Z"]}`, ""},
		"Timestamp, no zone":   {stamped, `{"at":["2031-03-04T09:00"]}`, "", `field "at.0": expected a Timestamp with a time zone`},
	} {
		t.Run(name, func(t *testing.T) {
			s := mustParse(t, tc.src)
			payload, err := s.Encode([]byte(tc.typed), Options{})
			wantError(t, err, tc.err)
			if err != nil {
				return
			}

			shown, err := s.Decode(payload, Options{})
			if string(shown) != tc.shown {
				t.Errorf("Decode = %s, %v, want %s", shown, err, tc.shown)
			}
		})
	}
}

// The SDK calls only Check before its library decodes a record.
func TestAvroCheckKeepsTheLimitsOfADecodedRecord(t *testing.T) {
	s := mustParse(t, record(`{"name":"text","type":"string"},{"name":"nulls","type":{"type":"array","items":"null"}}`))
	check := func(textBytes int, nulls int64) error {
		payload := sized(strings.Repeat("a", textBytes)) + varint(nulls) + varint(0)
		return s.format.(*avro.Schema).Check([]byte(payload))
	}

	wantError(t, check(1<<20, 1_999_998), "")
	wantError(t, check(1<<20, 1_999_999), "2,000,000 elements")
	wantError(t, check(16<<20, 1), "16 MiB")
}
