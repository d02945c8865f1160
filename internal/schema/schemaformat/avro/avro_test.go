package avro

import (
	"bytes"
	"testing"

	library "github.com/twmb/avro"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

var examples = []struct{ schema, value string }{
	{`"null"`, `null`},
	{`"boolean"`, `true`},
	{`"int"`, `-70000`},
	{`"long"`, `9007199254740993`},
	{`"float"`, `1.5`},
	{`"double"`, `0.1`},
	{`"string"`, `"é"`},
	{`"bytes"`, `"ÿ"`},
	{`["null","double","string"]`, `{"string":"a"}`},
	{`["int","null"]`, `null`},
	{`{"type":"array","items":"int"}`, `[1,2]`},
	{`{"type":"array","items":"long"}`, `[]`},
	{`{"type":"map","values":{"type":"int","logicalType":"date"}}`, `{"a":1}`},
	{`{"type":"fixed","name":"F","size":1}`, `"a"`},
	{`{"type":"fixed","name":"F","size":2,"logicalType":"decimal","precision":4}`, `"\u0001a"`},
	{`{"type":"enum","name":"E","symbols":["A","B"]}`, `"B"`},
	{`{"type":"enum","name":"E","symbols":["A"],"default":"A"}`, `"A"`},
	{`{"type":"record","name":"R","fields":[{"name":"a","type":"int"}]}`, `{"a":1}`},
	{`{"type":"record","name":"x.R","fields":[{"name":"b","type":["null","R"],"default":null},
		{"name":"c","aliases":["a"],"type":"y.Old"}]}`, `{"b":null,"c":{"a-b":1}}`},
}

func parseBoth(t *testing.T, text string) (*Schema, *library.Schema) {
	t.Helper()
	ours, err := Parse(core.Source{Text: text, References: []core.Reference{{
		Text: `{"type":"record","name":"y.Old","fields":[{"name":"a-b","type":"int","default":""}]}`,
	}}})
	if err != nil {
		t.Fatal(err)
	}
	theirs, err := library.Parse(ours.Standalone(), library.WithLaxNames(nil))
	if err != nil {
		t.Fatal(err)
	}
	return ours, theirs
}

func TestEncodingAgreesWithLibrary(t *testing.T) {
	for _, tc := range examples {
		ours, theirs := parseBoth(t, tc.schema)
		var value any
		if err := theirs.DecodeJSON([]byte(tc.value), &value); err != nil {
			t.Fatal(err)
		}
		want, err := theirs.Encode(value)
		if err != nil {
			t.Fatal(err)
		}
		want = ours.Payload(want)
		o := core.Options{TagUnions: true}
		if got, err := ours.Encode([]byte(tc.value), o); err != nil || !bytes.Equal(got, want) {
			t.Errorf("Encode(%s) = %q, %v, want %q", tc.value, got, err, want)
		}
		if got, err := ours.Decode(want, o); string(got) != tc.value {
			t.Errorf("Decode(%q) = %s, %v, want %s", want, got, err, tc.value)
		}
	}
}

func TestComparisonAgreesWithLibrary(t *testing.T) {
	for _, r := range examples {
		ourReader, theirReader := parseBoth(t, r.schema)
		for _, w := range examples {
			ourWriter, theirWriter := parseBoth(t, w.schema)
			want := library.CheckCompatibility(theirWriter, theirReader)
			if got := Compare(ourReader, ourWriter); (got == nil) != (want == nil) {
				t.Errorf("%s reading %s: got %q, want %v", r.schema, w.schema, got, want)
			}
		}
	}
}
