package schemaformat

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/millrace/millrace/internal/schema/schemaformat/protobuf"
)

// delimited returns a field with a length.
func delimited(number protowire.Number, content string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), content))
}

func TestOneProtobufFieldDoesNotHideTheRecord(t *testing.T) {
	s := mustParse(t, proto2(`import "google/protobuf/any.proto"; import "google/protobuf/timestamp.proto";
		import "google/protobuf/duration.proto"; import "google/protobuf/field_mask.proto"; import "google/protobuf/struct.proto";
		message M {
			optional int32 id = 1; optional google.protobuf.Any any = 2; optional google.protobuf.Timestamp at = 3;
			optional google.protobuf.Duration took = 4; optional google.protobuf.FieldMask mask = 5;
			optional google.protobuf.Value value = 6; optional string text = 7; optional M inner = 8;
		}`))
	const nan = "\x11\x00\x00\x00\x00\x00\x00\xf8\x7f"
	inStruct := func(key, value string) string {
		return delimited(6, delimited(5, delimited(1, delimited(1, key)+delimited(2, value))))
	}
	for name, tc := range map[string]struct{ wire, shown string }{
		"Any of another file": {delimited(2, delimited(1, "x/a.B")+delimited(2, "\x08\x01")), `"any":{"@type":"x/a.B","@bytes":"CAE="}`},
		"Any of a well-known type": {delimited(2, delimited(1, "x/google.protobuf.StringValue")+delimited(2, delimited(1, "a"))),
			`"any":{"@type":"x/google.protobuf.StringValue","value":"a"}`},
		"Any without a type":  {delimited(2, delimited(2, "a")), `"any":{"@fields":{"typeUrl":"","value":"YQ=="}}`},
		"Any with garbage":    {delimited(2, delimited(1, "x/M")+delimited(2, "\xff")), `"any":{"@type":"x/M","@unknown":"/w=="}`},
		"Timestamp in millis": {delimited(3, "\x08\x80\xd0\x95\xff\xbc\x31"), `"at":{"@fields":{"seconds":"1700000000000","nanos":0}}`},
		"Duration's nanos":    {delimited(4, "\x10\x80\x94\xeb\xdc\x03"), `"took":{"@fields":{"seconds":"0","nanos":1000000000}}`},
		"FieldMask":           {delimited(5, delimited(1, "aB")), `"mask":{"@fields":{"paths":["aB"]}}`},
		"empty Value":         {delimited(6, ""), `"value":{"@fields":{}}`},
		"NaN in a Struct":     {inStruct("a", nan), `"value":{"a":{"@fields":{"numberValue":"NaN"}}}`},
		"Struct like our form": {inStruct("@fields", "\x20\x01"),
			`"value":{"@fields":{"structValue":{"@fields":{"fields":{"@fields":true}}}}}`},
		"Latin-1":         {delimited(7, "caf\xe9"), `"text":"@bytes:caf%E9"`},
		"unknown field":   {"\x78\x01", `"@unknown":"eAE="`},
		"other wire type": {"\x38\x01", `"@unknown":"OAE="`},
		"garbage within":  {delimited(8, "\xff"), `"inner":{"@unknown":"/w=="}`},
	} {
		t.Run(name, func(t *testing.T) { wantRoundTrip(t, s, "\x00\x08\x07"+tc.wire, `{"id":7,`+tc.shown+`}`) })
	}

	_, err := s.Encode([]byte(`{"any":{"@type":"x/a.B","b":1}}`), Options{})
	wantError(t, err, `field "any": the schema does not define or import the type "x/a.B"`)
	_, err = s.Decode([]byte("\x00\xff"), Options{})
	wantError(t, err, "malformed")
}

func TestMissingRequiredFieldIsShownButNotWritten(t *testing.T) {
	s := mustParse(t, proto2("message M { required int32 a = 1; optional int32 b = 2; }"))
	shown, err := s.Decode([]byte("\x00\x10\x01"), Options{})
	if string(shown) != `{"b":1}` {
		t.Fatalf("Decode = %s, %v", shown, err)
	}
	_, err = s.Encode(shown, Options{})
	wantError(t, err, "required")
}

func TestSpelledOutBytesExcuseOnlyTheirOwnMessage(t *testing.T) {
	s := mustParse(t, proto2("message M { required int32 a = 1; optional string text = 2; optional M inner = 3; }"))
	for value, want := range map[string]string{
		`{"text":"@bytes:caf%E9"}`:            `field "a": it is required`,
		`{"inner":{"a":1,"@unknown":"eAE="}}`: `field "a": it is required`,
		`{"a":1,"inner":{"@unknown":"/w=="}}`: "",
	} {
		_, err := s.Encode([]byte(value), Options{})
		wantError(t, err, want)
	}
}

func TestBatchOfManyPoints(t *testing.T) {
	s := mustParse(t, proto3(`message Batch { repeated Point points = 1; }
		message Point { repeated Attribute attributes = 1; }
		message Attribute { string key = 1; Value value = 2; } message Value { oneof value { string text = 1; } }`))
	const points, attributes = 8192, 4
	point := delimited(1, strings.Repeat(delimited(1, delimited(1, "k")+delimited(2, delimited(1, "v"))), attributes))
	shown := `{"attributes":[` + series(attributes, `{"key":"k","value":{"text":"v"}}`, ",") + `]}`
	wantRoundTrip(t, s, "\x00"+strings.Repeat(point, points), `{"points":[`+series(points, shown, ",")+`]}`)
}

func TestMessageBesideAMap(t *testing.T) {
	const (
		line, note, labels = "message Line { int32 n = 1; }", "message Note { string s = 1; }", "map<string,string> labels = 1;"
		number, text       = "\x08\x01", "\x0a\x01a"
	)
	for name, tc := range map[string]struct {
		members string
		index   int64
		body    string
		want    []string
		invalid string
	}{
		"before the map":          {line + labels, 0, number, []string{"M.Line"}, ""},
		"after it, not counting":  {labels + line, 0, number, []string{"M.Line"}, ""},
		"after it, counting":      {labels + line, 1, number, []string{"M.Line"}, ""},
		"bytes are checked":       {line + labels, 0, text, []string{"M.Line"}, "wire type"},
		"bytes choose the first":  {labels + line + note, 1, number, []string{"M.Line"}, ""},
		"bytes choose the second": {labels + line + note, 1, text, []string{"M.Note"}, ""},
		"all tools agree":         {line + note + labels, 1, "", []string{"M.Note"}, ""},
		"both match":              {labels + line + note, 1, "", []string{"M.Note", "M.Line"}, ""},
		"neither matches":         {labels + line + note, 1, "\x10\x01", []string{"M.Note", "M.Line"}, "no field number 2"},
		"beyond all":              {line + labels, 2, "", nil, "no message"},
	} {
		t.Run(name, func(t *testing.T) {
			s := mustParse(t, message(tc.members))
			payload := []byte("\x04\x00" + varint(tc.index) + tc.body)
			wantError(t, s.Validate(payload, NewBudget()), tc.invalid)

			if names, _ := s.RecordNames(payload, NewBudget()); !slices.Equal(names, tc.want) {
				t.Errorf("RecordNames = %q, want %q", names, tc.want)
			}
			_, err := s.Decode(payload, Options{})
			if ambiguous := len(tc.want) > 1 && tc.invalid == ""; errors.Is(err, ErrAmbiguous) != ambiguous {
				t.Errorf("Decode: error = %v", err)
			}
		})
	}

	s := mustParse(t, message(labels+line+note))
	for _, want := range []string{"M.Line", "M.Note"} {
		payload, err := s.Encode([]byte("{}"), Options{Message: want})
		wantError(t, err, "")
		if got, err := s.RecordName(payload); got != want {
			t.Errorf("an empty %s is read as %q, %v", want, got, err)
		}
	}

	// Serializers register a descriptor, and the registry keeps the source that it prints.
	src := proto3(`package p; import "google/type/date.proto"; option go_package = "p"; enum E { A = 0; B = -1; }
		message M {` + line + note + labels + `oneof o { google.type.Date d = 3; } E e = 2; reserved 9; }`)
	wantSame(t, src, mustParse(t, src).Serialized())
	printed := mustParse(t, proto2(mustParse(t, src).Serialized()))
	if got, err := printed.RecordName([]byte("\x04\x00\x02")); got != "p.M.Note" {
		t.Errorf("with a printed descriptor, an empty M.Note is read as %q, %v", got, err)
	}
}

func TestProtobufIsParsedAsConfluentDoes(t *testing.T) {
	const rules = `import "buf/validate/validate.proto";`
	for name, tc := range map[string]struct {
		src       Source
		err, note string
	}{
		"undeclared option":    {src: message(`int32 a = 1 [(a.b).c = {d: 1}, deprecated = true];`), note: "option (a.b)"},
		"on every part":        {src: proto3(`option (f) = 1; enum E { option (e) = 1; A = 0 [(v) = 1]; } message M { option (m) = 1; oneof o { option (o) = 1; int32 a = 1; } } service S { rpc R(M) returns (M) { option (r) = 1; } }`), note: "option (r)"},
		"unknown plain one":    {src: proto3(`option go_pakage = "x"; option (f) = 1;`), note: "option go_pakage"},
		"repeated option":      {src: proto3(`option go_package = "x"; option go_package = "y";`), note: "option go_package"},
		"needless alias":       {src: proto3(`enum E { option allow_alias = true; A = 0; }`), note: "option allow_alias"},
		"default in proto3":    {src: message(`int32 a = 1 [default = 1];`), note: "option default"},
		"import for options":   {src: proto3(rules + `message M { string a = 1 [(buf.validate.field).string.uuid = true]; }`), note: "validate.proto"},
		"with explicit entry":  {src: message(`repeated AEntry a = 1 [(x) = 1]; message AEntry { option map_entry = true; int32 key = 1; M value = 2; }`), note: "option (x)"},
		"in a reference":       {src: with(proto3(`import "r"; message M { R r = 1; }`), "r", proto3(rules+`message R { option (x) = 1; }`))},
		"values beyond protoc": {src: message(`int32 a = 1 [(x) = [1, 2], (y).z = {p: "\d]"}]; /* (c) = [ */ option (w) = a.B;`), note: "option (w)"},
		"error after those":    {src: message("option (x) = [1,\n2];\nNope a = 1;"), err: "line 3"},
		"option without value": {src: message(`option (x) = ;`), err: "syntax error"},
		"variant":              {src: proto3(`import "confluent/type/variant.proto"; message M { confluent.type.Variant a = 1; }`)},
		"decimal's old path":   {src: proto3(`import "confluent/types/decimal.proto"; message M { confluent.type.Decimal a = 1; }`)},
		"rules in meta":        {src: message(`int32 a = 1 [(confluent.field_meta) = {rules: [{name: "n", expr: "true"}]}];`)},
		"Any":                  {src: proto3(`import "google/protobuf/any.proto"; message M { google.protobuf.Any a = 1; }`), note: "M.a, an Any"},
		"import for a type":    {src: proto3(rules + `message M { buf.validate.T a = 1 [(x) = 1]; }`), err: "add a reference"},
		"unknown type":         {src: message(`option (x) = 1; Nope a = 1;`), err: "Nope"},
		"number twice":         {src: message(`option (x) = 1; int32 a = 1; int32 b = 1;`), err: "same tag"},
		"packed string":        {src: message(`repeated string a = 1 [packed = true];`), err: "packed"},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := protobuf.Parse(tc.src)
			wantError(t, err, tc.err)
			if err == nil {
				wantNote(t, s.Unchecked(), tc.note)
				wantSame(t, tc.src, s.Text())
			}
		})
	}
}

func TestIgnoredOptionsCountForTheFingerprint(t *testing.T) {
	fingerprint := func(options string) string {
		return fmt.Sprintf("%x", mustParse(t, message("int32 a = 1"+options+";")).Fingerprint())
	}

	if fingerprint("[(x) = [1]]") == fingerprint("[(x) = [2]]") {
		t.Error("two lists have one fingerprint")
	}

	// Registries store it, so a failure here calls for a fix in the code.
	const frozen = "a2db05d437446f655bc4b4f95e048d7d099c408645edaade09673046fab386f7"
	for options, same := range map[string]bool{"[(x) = {a: 1}]": true, "[ (x)={ a :1 } ]": true, "[(x) = {a: 2}]": false, "": false} {
		if got := fingerprint(options); (got == frozen) != same {
			t.Errorf("with %q the fingerprint is %s", options, got)
		}
	}
}

func TestValidOptionsSurviveAnInvalidOne(t *testing.T) {
	s := mustParse(t, message(`string a = 1 [(x) = 1, (confluent.field_meta).tags = "PII"];`))
	descriptor, err := base64.StdEncoding.DecodeString(s.Serialized())
	if err != nil || !strings.Contains(string(descriptor), "PII") {
		t.Errorf("the descriptor is %q, %v", descriptor, err)
	}
}

func TestImportModeTakesAnUnusedImport(t *testing.T) {
	descriptor, err := proto.Marshal(&descriptorpb.FileDescriptorProto{Dependency: []string{"a.proto"}})
	wantError(t, err, "")
	for _, src := range []Source{proto2(`import "a.proto";`), proto2(base64.StdEncoding.EncodeToString(descriptor))} {
		_, err := Parse(src)
		wantError(t, err, "add a reference")

		src.Lax = true
		s, err := protobuf.Parse(src)
		wantError(t, err, "")
		wantNote(t, s.Unchecked(), `import "a.proto"`)
		wantSame(t, src, s.Text())
	}
}

func TestProtobufLookupKey(t *testing.T) {
	const one, two = "oneof x { int32 a = 1; int32 b = 2; }", "oneof y { int32 c = 3; }"
	user := proto3(`import "r"; message M { R r = 1; }`)
	importing := func(fields string) Source { return with(user, "r", proto3("message R {"+fields+"}")) }
	for name, tc := range map[string]struct {
		a, b Source
		same bool
	}{
		"oneof last":        {message(one + "optional int32 d = 4;"), message("optional int32 d = 4;" + one), true},
		"order of oneofs":   {message(one + two), message(two + one), true},
		"order of enums":    {message("enum A { X = 0; } enum B { Y = 0; }"), message("enum B { Y = 0; } enum A { X = 0; }"), true},
		"reservations":      {message(`reserved 5, 2; reserved "b", "a";`), message(`reserved "a", "b"; reserved 2, 5;`), true},
		"in an import":      {importing(one + "int32 d = 4;"), importing("int32 d = 4;" + one), true},
		"other import":      {importing("int32 d = 4;"), importing("sint32 d = 4;"), false},
		"other oneof":       {message(one), message("oneof x { int32 a = 1; } int32 b = 2;"), false},
		"order of messages": {message("message A {} message B {}"), message("message B {} message A {}"), false},
		"default of enum":   {proto2("enum E { A = 1; B = 2; }"), proto2("enum E { B = 2; A = 1; }"), false},
		"ignored option":    {message("option (x) = 1;"), message("option (x) = 2;"), false},
	} {
		t.Run(name, func(t *testing.T) { wantSameKey(t, tc.a, tc.b, tc.same) })
	}
}

func TestAnErrorNamesTheMessageThatWasAssumed(t *testing.T) {
	s := mustParse(t, proto3(`message A { int32 a = 1; } message B { int32 b = 1; }`))
	_, err := s.Encode([]byte(`{"b":1}`), Options{})
	wantError(t, err, `as A, the first of the schema's messages (--message names another): unknown field "b"`)
}
