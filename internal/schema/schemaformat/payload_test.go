package schemaformat

import (
	"cmp"
	"encoding/binary"
	"strings"
	"sync"
	"testing"
)

const draft2020 = `"$schema":"https://json-schema.org/draft/2020-12/schema",`

func logical(typ, name string) Source {
	return avroText(`{"type":"` + typ + `","logicalType":"` + name + `","precision":4,"scale":2}`)
}

func fixed(size, name string) Source {
	return avroText(`{"type":"fixed","name":"F","size":` + size + `,"logicalType":"` + name +
		`","precision":4}`)
}

func sampleRecord(t testing.TB, typ Type) (*Schema, []byte) {
	s := mustParse(t, sample(t, typ))
	payload, err := s.Encode([]byte(order), Options{})
	wantError(t, err, "")
	return s, payload
}

func TestEncodeAndDecode(t *testing.T) {
	events := avroText(`[{"type":"record","name":"Paid","fields":[]},
		{"type":"record","name":"Refunded","fields":[]}]`)

	imported := record(`{"name":"a","type":"int","default":"x"},{"name":"b","type":"int","default":2}`)
	imported.Lax = true
	optional, orders := avroText(`["null","int"]`), sample(t, Protobuf)
	tagged := Options{TagUnions: true}
	for _, tc := range []struct {
		src                Source
		o                  Options
		in, wire, out, err string // out is in by default
	}{
		{src: sample(t, Avro), in: order},
		{src: sample(t, JSON), in: " " + order + "\n", out: order},
		{src: events, in: `{"Refunded":{}}`, wire: "\x02"},
		{src: events, in: `{}`, err: `"Paid" "Refunded"`},
		{src: events, in: `{"Paid":{"x":1}}`, err: `field "x"`},
		{src: optional, in: `1`, wire: "\x02\x02"},
		{src: optional, in: `{"int":1}`, out: "1"},
		{src: optional, in: `{"int":1}`, o: tagged},
		{src: optional, in: `1`, o: tagged, err: "branch"},
		{src: optional, in: `2147483648`, err: "range"},
		{src: avroText(`["null",{"type":"map","values":"boolean"}]`), in: `{"map":true}`},
		{src: imported, in: `{"a":1}`, out: `{"a":1,"b":2}`},
		{src: imported, in: `{}`, err: `field "a": it is missing`},
		{src: avroText(`"bytes"`), in: `"\u0000\u009bÿ"`, wire: "\x00\x9b\xff"},
		{src: avroText(`"bytes"`), in: `"€"`, err: "for each byte"},
		{src: avroText(`{"type":"array","items":"float"}`), in: `[0.1,-0,1e+30,"NaN","-Infinity"]`},
		{src: logical("bytes", "decimal"), in: `-1.28`, wire: "\x80"},
		{src: logical("bytes", "decimal"), in: `"1.5"`, out: "1.50", wire: "\x00\x96"},
		{src: logical("bytes", "decimal"), in: `1.001`, err: "2 after"},
		{src: logical("bytes", "decimal"), in: `100`, err: "2 digits before"},
		{src: logical("bytes", "decimal"), in: `"1e9999999"`, err: "expected a decimal"},
		{src: logical("bytes", "decimal"), in: `"2"`, out: "2.00", wire: "\x00\xc8"},
		{src: logical("bytes", "decimal"), in: `"2"`, o: tagged, wire: "\x32"},
		{src: logical("bytes", "decimal"), in: `"\u0001,"`, err: "--avro-json"},
		{src: logical("bytes", "decimal"), in: `0.5`, o: tagged, err: "one character for each byte"},
		{src: record(`{"name":"a","type":"bytes"}`), in: `{"a":"x"}`, wire: "\x02x"},
		{src: avroText(`["bytes"]`), in: `{"bytes":"x"}`, wire: "\x00\x02x"},
		{src: avroText(`"bytes"`), in: `""`},
		{src: avroText(`{"type":"map","values":"int"}`), in: `{"b":1,"\u0061":2}`, out: `{"a":2,"b":1}`},
		{src: logical("long", "timestamp-millis"), in: `"2031-03-04T09:00+01:00"`, out: `"2031-03-04T08:00:00Z"`},
		{src: fixed("3", "decimal"), in: `-1`, wire: "\xff\xff\xff"},
		{src: fixed("16", "uuid"), in: `"00112233-4455-6677-8899-aabbccddeeff"`},
		{src: fixed("12", "duration"), in: `"P1M2DT3.040S"`},
		{src: logical("int", "date"), in: `"1969-12-31"`, wire: "\x01"},
		{src: logical("int", "date"), in: `5`, o: tagged},
		{src: logical("int", "time-millis"), in: `"00:00:00.002"`, wire: "\x04"},
		{src: logical("long", "local-timestamp-micros"), in: `"1969-12-31T23:59:59.999999"`},
		{src: logical("long", "timestamp-millis"), in: `9223372036854775807`},
		{src: logical("long", "timestamp-nanos"), in: `"9999-01-01T00:00:00Z"`, err: "such as"},
		{src: orders, in: `{"id":1}`, out: `{"customer":"","id":"1","state":"NEW","lines":[],"labels":{}}`, wire: "\x00\x08\x01"},
		{src: orders, in: `{"customer":"","id":"0","otherOrigin":{"@type":"x/shop.Line","sku":"","count":0,"sizes":[1,-2]},"state":"NEW","lines":[],"labels":{}}`},
		{src: orders, in: `{"x":1}`, err: `unknown field "x"`},
		{src: orders, in: `{"sku":"","count":0,"sizes":[]}`, o: Options{Message: "Line"}, wire: "\x02\x02"},
		{src: orders, in: `{"text":""}`, o: Options{Message: "shop.Line.Note"}, wire: "\x04\x02\x00"},
		{src: orders, in: `{}`, o: Options{Message: "Note"}, err: "2 messages"},
		{src: orders, in: `{}`, o: Options{Message: "Order.Note"}, wire: "\x04\x00\x00"},
		{src: orders, in: nest(100, `{"parent":`, "{}", "}"), err: "deeper than 100"},
		{src: proto3("package google.protobuf; message Duration {}"), in: `"1s"`, err: "supported"},
		{src: sample(t, JSON), in: `{"id":1,"x":1}`, err: `field "x"`},
		{src: sample(t, JSON), in: `{"id":1,"id":2}`, err: `key "id" appears twice`},
		{src: imported, in: `{"a":1,"\u0061":2}`, err: `key "a" appears twice`},
		{src: orders, in: `{"id":3,"id":2}`, err: `key "id" appears twice`},
		{src: orders, in: `{"labels":{"k":"a","k":"b"}}`, err: `key "k" appears twice`},
	} {
		t.Run(tc.in, func(t *testing.T) {
			s := mustParse(t, tc.src)
			payload, err := s.Encode([]byte(tc.in), tc.o)
			if wantError(t, err, tc.err); err != nil {
				return
			}
			out, err := s.Decode(payload, tc.o)
			if string(out) != cmp.Or(tc.out, tc.in) || tc.wire != "" && string(payload) != tc.wire {
				t.Errorf("payload %q decodes to %s, %v", payload, out, err)
			}
		})
	}
}

func TestValidate(t *testing.T) {
	nulls := avroText(`{"type":"array","items":"null"}`)
	list := record(`{"name":"a","type":["null","R"]}`)
	group := proto2("message M { optional group G = 1 { required int32 a = 2; } }")
	doubling := func(leaf string) Source {
		return jsonText(`{"$ref":"#/definitions/0","definitions":{` + series(40,
			`"@":{"anyOf":[{"$ref":"#/definitions/~"},{"$ref":"#/definitions/~"}]},`, "") +
			`"40":` + leaf + `}}`)
	}
	for name, tc := range map[string]struct {
		src           Source
		payload, want string
	}{
		"left over":      {avroText(`"int"`), "\x00secret", "6 bytes are left over"},
		"short":          {sample(t, Avro), "\x00\x20secret", `field "customer"`},
		"symbol":         {sample(t, Avro), "\x00\x00\x04", `field "state"`},
		"Avro UTF-8":     {avroText(`"string"`), "\x02\xff", "UTF-8"},
		"boolean":        {avroText(`"boolean"`), "\x02", "range"},
		"sized block":    {nulls, "\x03\x00\x00", ""},
		"wrong block":    {nulls, "\x03\x02\x00", "wrong size"},
		"many nulls":     {nulls, elements(1 << 60), "too many steps"},
		"deep":           {list, nest(99, "\x02", "\x00", ""), ""},
		"too deep":       {list, nest(100, "\x02", "\x00", ""), "deeper than 100"},
		"wire type":      {message("int32 a = 1;"), "\x00\x0a\x06secret", `field "a"`},
		"unknown field":  {message(""), "\x00\x08\x01", "left over"},
		"packed and not": {message("repeated int32 a = 1;"), "\x00\x08\x01\x0a\x01\x01", ""},
		"packed short":   {message("repeated float a = 1;"), "\x00\x0a\x01\x01", "malformed"},
		"Protobuf UTF-8": {message("string a = 1;"), "\x00\x0a\x01\xff", "UTF-8"},
		"no indexes":     {message(""), "", "indexes"},
		"wrong index":    {message(""), "\x02\x02", "no message"},
		"beside a map":   {sample(t, Protobuf), "\x04\x00\x00secret", "shop.Order.Note"},
		"inside Any": {sample(t, Protobuf), "\x00\xa2\x06\x0e\x0a\x09shop.Line\x12\x01\xff",
			"origin"},
		"group":          {group, "\x00\x0b\x10\x01\x0c", ""},
		"open group":     {group, "\x00\x0b\x10\x01", "malformed"},
		"required":       {group, "\x00\x0b\x0c", `field "g.a"`},
		"enum":           {sample(t, JSON), `{"id":1,"state":"secret"}`, `field "state"`},
		"map key":        {sample(t, JSON), `{"id":1,"labels":{"secret":1}}`, `"labels.*"`},
		"in a union":     {sample(t, JSON), `{"id":1,"parent":{}}`, `"parent.id"`},
		"pattern":        {jsonText(`{"pattern":"^a"}`), `"secret"`, `"pattern"`},
		"format":         {sample(t, JSON), `{"id":1e0,"at":"x"}`, ""},
		"format regex":   {jsonText(`{"format":"regex","not":false}`), `"("`, ""},
		"lookahead":      {jsonText(`{"pattern":"^(?!s)"}`), `"secret"`, `"pattern"`},
		"cycle":          {jsonText(`{"$ref":"#"}`), "secret", "invalid JSON"},
		"escape":         {jsonText(`{}`), `"\usecret"`, "invalid escape sequence in a string"},
		"exponent":       {jsonText(`{"minimum":1}`), "1e9999999", "exponent"},
		"digits":         {jsonText(`{}`), strings.Repeat("1", 401), "400 digits"},
		"JSON too deep":  {jsonText(`{}`), nest(101, "[", "", "]"), "deeper than 100"},
		"doubling anyOf": {doubling("false"), "1", "too many steps"},
		"doubling allOf": {jsonText(strings.ReplaceAll(doubling("{}").Text, "any", "all")), "1",
			"steps"},
		"unevaluated": {jsonText(`{` + draft2020 + `"unevaluatedItems":false}`), "[1]", "not allow"},
	} {
		t.Run(name, func(t *testing.T) {
			err := mustParse(t, tc.src).Validate([]byte(tc.payload), NewBudget())
			if wantError(t, err, tc.want); err != nil && strings.Contains(err.Error(), "secret") {
				t.Errorf("the error shows a value: %v", err)
			}
		})
	}
}

// elements returns an Avro array of n elements that take no bytes.
func elements(n int64) string { return string(binary.AppendVarint(nil, n)) + "\x00" }

func TestBudgetSpansBatch(t *testing.T) {
	s, b := mustParse(t, avroText(`{"type":"array","items":"null"}`)), NewBudget()
	wantError(t, s.Validate([]byte(elements(6000)), b), "")
	wantError(t, s.Validate([]byte(elements(6000)), b), "too many steps")
	wantError(t, s.Validate([]byte(elements(19)), b), "")
}

func TestDecodeLimits(t *testing.T) {
	array := func(items string) Source { return avroText(`{"type":"array","items":` + items + `}`) }
	long := strings.Repeat("a", 1000)
	for _, tc := range []struct {
		src           Source
		payload, want string
	}{
		{array(`"null"`), elements(100_000), ""},
		{array(`"null"`), elements(100_001), "100,000"},
		{array(array(`"null"`).Text), "\x7e" + strings.Repeat(elements(4000), 63) + "\x00", "100,000"},
		{array(record(`{"name":"` + long + `","type":"null"}`).Text), elements(17_000), "16 MiB"},
		{message("repeated bool a = 1;"), "\x00" + delimited(1, strings.Repeat("\x01", 2_000_001)), "2,000,000"},
		{message("repeated M a = 1; bool " + long + " = 2;"),
			"\x00" + strings.Repeat("\x0a\x02\x10\x01", 17_000), "16 MiB"},
		{jsonText("{}"), "[" + strings.Repeat("0,", 2_000_000) + "0]", "2,000,000"},
		{jsonText("{}"), `"` + strings.Repeat(long, 17_000) + `"`, "16 MiB"},
	} {
		_, err := mustParse(t, tc.src).Decode([]byte(tc.payload), Options{})
		wantError(t, err, tc.want)
	}
}

func TestRecordName(t *testing.T) {
	for _, typ := range allTypes {
		s, payload := sampleRecord(t, typ)
		if name, err := s.RecordName(payload); name != "shop.Order" {
			t.Errorf("%s: RecordName = %q, %v", typ, name, err)
		}
	}
}

func TestValidateDoesNotAllocate(t *testing.T) {
	for _, typ := range allTypes {
		s, payload := sampleRecord(t, typ)
		b := NewBudget()
		if n := testing.AllocsPerRun(20, func() { wantError(t, s.Validate(payload, b), "") }); n > 0 {
			t.Errorf("%s: %v allocations", typ, n)
		}
	}
}

func TestConcurrentValidation(t *testing.T) {
	s := mustParse(t, jsonText(`{"uniqueItems":true,"items":{"pattern":"^a"}}`))
	var group sync.WaitGroup
	for range 8 {
		group.Go(func() {
			for range 50 {
				if err := s.Validate([]byte(`["a","ab"]`), NewBudget()); err != nil {
					t.Error(err)
				}
			}
		})
	}
	group.Wait()
}

func BenchmarkValidate(b *testing.B) {
	run := func(name string, s *Schema, payload []byte) {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(payload)))
			budget := NewBudget()
			for b.Loop() {
				if err := s.Validate(payload, budget); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
	for _, typ := range allTypes {
		s, payload := sampleRecord(b, typ)
		run(string(typ), s, payload)
	}
	rare := jsonText(`{"minProperties":1,` + sample(b, JSON).Text[1:])
	run("JSON with a rare keyword", mustParse(b, rare), []byte(order))
}
