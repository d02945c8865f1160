package schemaformat

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"testing"
)

func FuzzParseAvro(f *testing.F)      { fuzzParse(f, Avro) }
func FuzzParseProtobuf(f *testing.F)  { fuzzParse(f, Protobuf) }
func FuzzParseJSON(f *testing.F)      { fuzzParse(f, JSON) }
func FuzzDecodeAvro(f *testing.F)     { fuzzDecode(f, Avro) }
func FuzzDecodeProtobuf(f *testing.F) { fuzzDecode(f, Protobuf) }
func FuzzDecodeJSON(f *testing.F)     { fuzzDecode(f, JSON) }

func fuzzParse(f *testing.F, typ Type) {
	known, payload := sampleRecord(f, typ)
	f.Add([]byte(known.Text()))
	if descriptor, err := base64.StdEncoding.DecodeString(known.Serialized()); err == nil {
		f.Add(descriptor)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, text := range []string{string(data), base64.StdEncoding.EncodeToString(data)} {
			src := Source{Type: typ, Text: text}
			if s, err := Parse(src); err == nil {
				wantSame(t, src, s.Text())
				Compare(s, known, false)
				Compare(known, s, true)
				checkPayload(t, s, payload, Options{})
			}
		}
	})
}

func fuzzDecode(f *testing.F, typ Type) {
	s, payload := sampleRecord(f, typ)
	f.Add(payload, true)
	f.Add([]byte(order), false)
	f.Fuzz(func(t *testing.T, data []byte, tagged bool) {
		o := Options{TagUnions: tagged}
		checkPayload(t, s, data, o)
		spellsOutBytes := bytes.Contains(data, []byte("@bytes:")) || bytes.Contains(data, []byte("@unknown"))
		if payload, err := s.format.Encode(data, o); err == nil && !spellsOutBytes {
			wantError(t, s.Validate(payload, NewBudget()), "")
		}
	})
}

// checkPayload calls the format directly, so that the fuzzer sees the panics that Schema recovers.
func checkPayload(t *testing.T, s *Schema, payload []byte, o Options) {
	invalid := s.Validate(payload, NewBudget())
	text, err := s.format.Decode(payload, o)
	if err == nil && !json.Valid(text) {
		t.Fatalf("the decoded record is no JSON: %s", text)
	}
	if err != nil || invalid != nil {
		return
	}
	o.Message, _ = s.RecordName(payload)
	if _, err := s.format.Encode(text, o); err != nil || !json.Valid(text) {
		t.Fatalf("encoding the decoded record %s: %v", text, err)
	}
}
