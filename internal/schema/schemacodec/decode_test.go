package schemacodec

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

func TestEachGUIDHasItsOwnSchema(t *testing.T) {
	// One zero byte is both the empty string and the number 0.
	r := &kgo.Record{Key: []byte{0}, Value: []byte{0}}
	for part, id := range [2]int32{avroText, avroInt} {
		guid := guidOf(id)
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: schemas.Headers[part], Value: append([]byte{1}, guid[:]...)})
	}

	decoded := decode(t, newDecoder(), r)
	if string(decoded.Key) != `""` || string(decoded.Value) != "0" {
		t.Errorf("got key %s and value %s, want an empty string and 0", decoded.Key, decoded.Value)
	}
	if key := decoded.Searchable().Key; len(key) != 0 {
		t.Errorf("the empty key is searched as %s", key)
	}
}

func TestWhatStaysUndecoded(t *testing.T) {
	type verdict struct{ raw, fault, failed, schemaUnusable bool }
	decoder := newDecoder()
	decoder.Automatic = true

	for name, c := range map[string]struct {
		value []byte
		want  verdict
	}{
		"no id":                        {[]byte("text"), verdict{raw: true}},
		"unknown id":                   {framed(unregistered, nil), verdict{raw: true, fault: true}},
		"damaged record":               {framed(avroText, []byte{2}), verdict{raw: true, fault: true, failed: true}},
		"damaged schema":               {framed(unparsable, nil), verdict{raw: true, fault: true, failed: true, schemaUnusable: true}},
		"eight bytes of this topic":    {framed(avroInt, []byte{0x80, 0x80, 1}), verdict{}},
		"eight bytes of another topic": {framed(avroText, avroString("ab")), verdict{raw: true, fault: true}},
		"eight bytes that fit nothing": {framed(avroText, []byte{9, 9, 9}), verdict{raw: true}},
	} {
		d := decode(t, decoder, &kgo.Record{Topic: "counts", Value: c.value})
		got := verdict{raw: bytes.Equal(d.Value, c.value), fault: d.Fault != "", failed: d.Failed, schemaUnusable: d.SchemaUnusable}
		if got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
