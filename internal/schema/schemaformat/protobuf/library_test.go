package protobuf

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

const allKinds = `edition = "2023";
import "google/protobuf/any.proto"; import "google/protobuf/timestamp.proto"; import "google/protobuf/duration.proto";
import "google/protobuf/field_mask.proto"; import "google/protobuf/struct.proto"; import "google/protobuf/wrappers.proto";
import "google/protobuf/empty.proto";
message M {
	oneof o { string os = 30; M om = 31; int32 oi = 2; }
	int32 i = 1 [features.field_presence = IMPLICIT]; sint32 s32 = 3; sint64 s64 = 4; uint32 u32 = 5; uint64 u64 = 6;
	fixed32 f32 = 7; fixed64 f64 = 8; sfixed32 sf32 = 9; sfixed64 sf64 = 10; int64 i64 = 11;
	float f = 12; double d = 13 [features.field_presence = IMPLICIT]; bool b = 14; bytes by = 15;
	string snake_case = 16 [features.field_presence = IMPLICIT]; E e = 17 [features.field_presence = IMPLICIT];
	repeated sint32 packed = 18; repeated E expanded = 19 [features.repeated_field_encoding = EXPANDED];
	repeated M ms = 20; M group = 21 [features.message_encoding = DELIMITED];
	map<string, M> sm = 22; map<sint64, string> im = 23; map<bool, E> bm = 24;
	google.protobuf.Any any = 25; google.protobuf.Timestamp t = 26; google.protobuf.Duration du = 27;
	google.protobuf.FieldMask fm = 28; google.protobuf.Value v = 29; google.protobuf.Struct st = 32;
	google.protobuf.Int64Value w = 33; google.protobuf.Empty empty = 34; google.protobuf.NullValue n = 35;
	extensions 100 to 200;
}
enum E { A = 0; B = 1; }
extend M { int32 z = 100; repeated string y = 101; }`

var examples = []string{
	`{}`,
	`{"oi":0,"i":-1,"s32":-2,"s64":"-3","u32":4294967295,"u64":"18446744073709551615","f32":1,"f64":2,"sf32":-1,"sf64":-1,"i64":1e3}`,
	`{"f":1e-7,"d":-0.0,"b":false,"by":"_w","snake_case":"a\r\"<é","e":7}`,
	`{"f":"NaN","d":1e21,"i":0,"snakeCase":"","e":"A","b":null}`,
	`{"packed":[1,-1],"expanded":["B",0],"ms":[{},{"om":{"os":""}}],"group":{"i":1}}`,
	`{"sm":{"b":{},"a":{"i":1}},"im":{"2":"","-1":"x","10":"y"},"bm":{"true":"B","false":"A"}}`,
	`{"any":{"i":1,"@type":"x/M"},"t":"2024-05-06T07:08:09.120+02:00","du":"-1.5s","fm":"aB,c.d"}`,
	`{"any":{"@type":"x/google.protobuf.Duration","value":"1s"},"w":"0","empty":{},"n":null,"v":null}`,
	`{"any":{"@type":"x/google.protobuf.Empty"},"v":[1,"a",true,null,{"k":[]}],"st":{"b":{},"a":""}}`,
	`{"any":{},"[z]":1,"[y]":["a"],"os":"a","i":1}`,
	`{"i":1,"i":2}`, `{"os":"a","oi":1}`, `{"i":1.5}`, `{"e":"C"}`, `{"x":1}`, `{"packed":[null]}`, `{"ms":[null]}`,
	`{"im":{"a":""}}`, `{"im":{"1":"","1":""}}`, `{"any":{"i":1}}`, `{"t":1}`, `{"ms":{}}`, `{"[x]":1}`, `{"bm":{"1":"A"}}`,
}

func parseAllKinds(t testing.TB) *Schema {
	s, err := Parse(core.Source{Text: allKinds})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestEncoderAgreesWithLibrary(t *testing.T) {
	s := parseAllKinds(t)
	for _, text := range examples {
		e := encoder{schema: s, budget: core.Budget{Visits: core.MaxSteps}}
		want, wantErr := e.byLibrary(s.top[0], core.RawJSON(text))
		got, err := e.message(s.top[0], core.RawJSON(text))
		if !bytes.Equal(got, want) || (err == nil) != (wantErr == nil) {
			t.Errorf("%s is encoded as %q, %v, want %q, %v", text, got, err, want, wantErr)
		}
	}
}

// FuzzDecodeAgreesWithLibrary also joins its examples, since that merges messages and replaces scalars.
func FuzzDecodeAgreesWithLibrary(f *testing.F) {
	s := parseAllKinds(f)
	var joined []byte
	for _, text := range examples {
		if payload, err := s.Encode([]byte(text), core.Options{}); err == nil {
			joined = append(joined, payload[1:]...)
			f.Add(payload[1:])
			f.Add(bytes.Clone(joined))
		}
	}

	f.Fuzz(func(t *testing.T, body []byte) {
		payload := append([]byte{0}, body...)
		got, err := s.Decode(payload, core.Options{})
		if err == nil {
			wantTakenBack(t, s, got)
		}
		if s.Validate(payload, core.NewBudget()) != nil || bytes.Contains(got, []byte(memberUnknown)) {
			// The library drops unknown fields.
			return
		}

		value := dynamicpb.NewMessage(s.top[0].desc)
		if (proto.UnmarshalOptions{Resolver: s.types}).Unmarshal(body, value) != nil {
			return
		}
		want, failed := protojson.MarshalOptions{Resolver: s.types, EmitDefaultValues: true}.Marshal(value)
		if failed == nil && !sameJSON(got, want) {
			t.Errorf("%q is decoded as %s, %v, want %s", body, got, err, want)
		}
	})
}

// wantTakenBack requires that Encode takes what Decode has shown, and stores what is shown alike.
func wantTakenBack(t *testing.T, s *Schema, shown []byte) {
	payload, err := s.Encode(shown, core.Options{})
	if err != nil {
		t.Fatalf("%s is not taken back: %v", shown, err)
	}

	again, err := s.Decode(payload, core.Options{})
	if !bytes.Equal(again, shown) {
		t.Fatalf("%s has become %s, %v", shown, again, err)
	}
}

// sameJSON compares the tokens, and so also the order of members.
func sameJSON(a, b []byte) bool {
	tokens := func(text []byte) (all []json.Token) {
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber()
		for token, err := decoder.Token(); err == nil; token, err = decoder.Token() {
			all = append(all, token)
		}
		return all
	}
	return reflect.DeepEqual(tokens(a), tokens(b))
}
