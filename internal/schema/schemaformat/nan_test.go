package schemaformat

import "testing"

func TestNaNIsWrittenAsJavaAndPythonWriteIt(t *testing.T) {
	const double, float = "\x00\x00\x00\x00\x00\x00\xf8\x7f", "\x00\x00\xc0\x7f"
	wrapped := proto3(`import "google/protobuf/wrappers.proto"; message M { google.protobuf.DoubleValue a = 1; }`)

	for name, row := range map[string]struct {
		src        Source
		text, want string
	}{
		"Avro double":      {avroText(`"double"`), `"NaN"`, double},
		"Avro float":       {avroText(`"float"`), `"NaN"`, float},
		"Avro default":     {record(`{"name":"a","type":"double","default":"NaN"}`), `{}`, double},
		"Protobuf double":  {message(`double a = 1;`), `{"a":"NaN"}`, "\x00\x09" + double},
		"Protobuf float":   {message(`float a = 1;`), `{"a":"NaN"}`, "\x00\x0d" + float},
		"Protobuf list":    {message(`repeated double a = 1;`), `{"a":["NaN"]}`, "\x00\x0a\x08" + double},
		"Protobuf wrapper": {wrapped, `{"a":"NaN"}`, "\x00\x0a\x09\x09" + double},
	} {
		payload, err := mustParse(t, row.src).Encode([]byte(row.text), Options{})
		if string(payload) != row.want {
			t.Errorf("%s: got %x, %v; want %x", name, payload, err, row.want)
		}
	}
}
