package schemacodec

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/recordtext"
)

// storeLine encodes a line that says that schema 1 of its source is the one with the GUID of an id here.
func storeLine(t *testing.T, choice Choice, fields string, idHere int32) (*kgo.Record, error) {
	t.Helper()
	line := fmt.Sprintf(`{%s,"schema_guids":{"1":%q}}`, fields, schemas.Name{GUID: guidOf(idHere)})
	in, err := recordtext.ParseJSON([]byte(line))
	must(t, err)

	encoder, err := newCodecWithGUIDs().LineEncoder(t.Context(), "counts", choice)
	must(t, err)
	_, err = encoder.Encode(t.Context(), &in.Record, in.Shown)
	return &in.Record, err
}

func TestALineGetsTheIDsOfTheRegistryThatStoresIt(t *testing.T) {
	const (
		decoded  = `"value":1,"value_schema_id":1`
		raw      = `"value":"\u0000\u0000\u0000\u0000\u0001\u0002"`
		inHeader = `"headers":{"__value_schema_id":"\u0000\u0000\u0000\u0000\u0001"},`
	)
	one := []byte{2}

	for name, c := range map[string]struct {
		choice        Choice
		fields        string
		idHere        int32
		value, header []byte
	}{
		"decoded":                  {fields: decoded, idHere: avroInt, value: framed(avroInt, one)},
		"not decoded":              {fields: raw, idHere: avroInt, value: framed(avroInt, one)},
		"decoded, beside a header": {fields: inHeader + decoded, idHere: avroInt, value: one, header: framed(avroInt, nil)},
		"raw, beside a header":     {fields: inHeader + `"value":"\u0002"`, idHere: avroInt, value: one, header: framed(avroInt, nil)},
		"an earlier version":       {choice: Choice{Value: latest}, fields: decoded, idHere: avroInt, value: framed(avroInt, one)},
		"a missing one, replaced":  {choice: Choice{Value: latest}, fields: decoded, idHere: unregistered, value: framed(avroLong, one)},
		"an id that a user chose":  {fields: `"value":1,"value_schema_id":6`, idHere: avroInt, value: framed(avroLong, one)},
		"bytes that a user chose":  {fields: `"value":"text"`, idHere: unregistered, value: []byte("text")},
	} {
		r, err := storeLine(t, c.choice, c.fields, c.idHere)
		value, header := schemas.Value.In(r)
		if err != nil || !bytes.Equal(value, c.value) || !bytes.Equal(header, c.header) {
			t.Errorf("%s: stored %q with the header %q, %v; want %q and %q", name, value, header, err, c.value, c.header)
		}
	}

	for _, fields := range []string{decoded, raw, inHeader + decoded} {
		if _, err := storeLine(t, Choice{}, fields, unregistered); !errors.As(err, new(*ForeignSchemaError)) {
			t.Errorf("%s, of a schema that is missing here: %v", fields, err)
		}
	}
}

func TestOnlyBytesThatFitTheirSchemaAreIdentified(t *testing.T) {
	for _, c := range []struct {
		value    []byte
		isSchema bool
	}{
		{framed(avroInt, []byte{2}), true},
		{framed(avroInt, []byte("the rest of a binary key")), false},
		{framed(avroText, []byte{4, 'a', 'b'}), false}, // eight bytes, of another topic's schema
		{framed(unregistered, []byte{2}), false},
	} {
		decoder := &Decoder{Codec: newCodecWithGUIDs(), Mixed: true, Automatic: true}
		record, err := decoder.Identify(t.Context(), Decoded{Record: &kgo.Record{Topic: "counts", Value: c.value}})
		must(t, err)

		var line bytes.Buffer
		must(t, record.AppendLine(&line, writeLine))
		if bytes.Contains(line.Bytes(), []byte(schemas.GUIDsField)) != c.isSchema || !bytes.Equal(record.Value, c.value) {
			t.Errorf("%q gives %s", c.value, &line)
		}
	}
}

func TestIdentifyTellsOfASchemaThatItCannotUse(t *testing.T) {
	for name, c := range map[string]struct {
		status int
		answer any
	}{
		"denied":     {http.StatusForbidden, schemas.Error{Code: 40301, Message: "denied"}},
		"unparsable": {http.StatusOK, schemas.Version{ID: avroInt, Schema: "nonsense"}},
	} {
		codec := codecAnswering(func(string) (int, any) { return c.status, c.answer })
		decoder := &Decoder{Codec: codec, Mixed: true, Automatic: true}

		// The second record must not pass as one without a schema.
		for range 2 {
			record, err := decoder.Identify(t.Context(), Decoded{Record: &kgo.Record{Topic: "counts", Value: framed(avroInt, []byte{2})}})
			if !errors.Is(err, ErrUnusableSchema) {
				t.Errorf("%s: got %v, want ErrUnusableSchema", name, err)
			}
			wantLineRefused(t, record)
		}
	}
}

func TestNoIDIsStoredThatItsRegistryCouldNotLookUp(t *testing.T) {
	record := Decoded{Record: &kgo.Record{Topic: "counts", Value: framed(avroInt, []byte{2})}}

	wantLineRefused(t, record.Unidentified())
}

// wantLineRefused checks that a record's line is not stored, although this registry has its id.
func wantLineRefused(t *testing.T, record Decoded) {
	t.Helper()
	var line bytes.Buffer
	must(t, record.AppendLine(&line, writeLine))
	in, err := recordtext.ParseJSON(line.Bytes())
	must(t, err)

	encoder, err := newCodecWithGUIDs().LineEncoder(t.Context(), "counts", Choice{})
	must(t, err)
	_, err = encoder.Encode(t.Context(), &in.Record, in.Shown)
	if foreign, ok := errors.AsType[*ForeignSchemaError](err); !ok || !foreign.GUIDUnknown {
		t.Errorf("%s is stored with %v", &line, err)
	}
}
