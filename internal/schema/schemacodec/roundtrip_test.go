package schemacodec

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/recordtext"
)

type order struct {
	Name  string `json:"name"`
	Count int32  `json:"count"`
}

var orderIDs = []int32{avroOrder, protobufOrder, jsonOrder}

func randomOrder(random *rand.Rand) order {
	return order{Name: randomText(random), Count: int32(random.Uint32()) >> random.IntN(32)}
}

func avroString(text string) []byte {
	return append(binary.AppendVarint(nil, int64(len(text))), text...)
}

// stored writes an order as a serializer does, without any of our encoders.
func (o order) stored(id int32) (prefix, body []byte) {
	switch id {
	case avroOrder:
		body = binary.AppendVarint(nil, 1) // The union's second branch follows.
		body = append(body, avroString(o.Name)...)
		return framed(id, nil), binary.AppendVarint(body, int64(o.Count))

	case protobufOrder:
		body = protowire.AppendTag(body, 1, protowire.BytesType)
		body = protowire.AppendString(body, o.Name)
		body = protowire.AppendTag(body, 2, protowire.VarintType)
		body = protowire.AppendVarint(body, protowire.EncodeZigZag(int64(o.Count)))
		secondMessage := []byte{2, 2}
		return framed(id, secondMessage), body
	}

	body, _ = json.Marshal(o) // A string and a number cannot fail.
	return framed(id, nil), body
}

func TestValuesAgreeWithOtherEncoders(t *testing.T) {
	random := seeded()
	decoder := newDecoder()

	for _, id := range orderIDs {
		choice := Choice{Value: fmt.Sprint(id)}
		if id == protobufOrder {
			choice.Message = "Order"
		}
		encoder, err := newCodec().Encoder(t.Context(), "orders", choice)
		must(t, err)

		for range 200 {
			want := randomOrder(random)
			text, err := json.MarshalIndent(want, "", "\t")
			must(t, err)

			r := &kgo.Record{Value: text}
			must(t, encoder.Encode(r))
			prefix, body := want.stored(id)
			if !bytes.Equal(r.Value, append(prefix, body...)) {
				t.Fatalf("%s is stored as %q, want %q and %q", text, r.Value, prefix, body)
			}

			var got order
			must(t, json.Unmarshal(decode(t, decoder, r).Value, &got))
			if got != want {
				t.Fatalf("schema %d decodes %#v as %#v", id, want, got)
			}
		}
	}
}

// setRandomPart gives a record a key or value in one of the forms that a topic may have.
func setRandomPart(random *rand.Rand, r *kgo.Record, part schemas.Part) {
	prefix, body := randomOrder(random).stored(orderIDs[random.IntN(len(orderIDs))])
	if random.IntN(5) == 0 {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: schemas.Headers[part], Value: prefix})
		set(r, part, body)
		return
	}

	whole := append(prefix, body...)
	forms := [][]byte{
		nil,
		whole,
		whole[:random.IntN(len(whole))],
		[]byte(randomText(random)),
		binary.BigEndian.AppendUint64(nil, random.Uint64()),
		framed(avroText, avroString(randomText(random))),
		framed(jsonOrder, []byte(`{"count": 1.0, "name": "\u0061"}`)),
		framed(unparsable, body),
		framed(unregistered, body),
	}
	set(r, part, forms[random.IntN(len(forms))])
}

func writeLine(out *bytes.Buffer, r *kgo.Record, valueIsJSON bool) error {
	if valueIsJSON {
		return recordtext.AppendWithJSONValue(out, r, r.Value)
	}
	return recordtext.AppendJSON(out, r)
}

func TestDecodedLinesAreStoredAsTheyWere(t *testing.T) {
	const earlierLine = `{"offset":0,"key":null}` + "\n"
	random := seeded()
	decoder := newDecoder()
	encoder, err := newCodec().LineEncoder(t.Context(), "copy", Choice{})
	must(t, err)

	for range 2000 {
		original := &kgo.Record{Topic: "orders", Timestamp: time.UnixMilli(1e12)}
		setRandomPart(random, original, schemas.Key)
		setRandomPart(random, original, schemas.Value)
		decoder.TagUnions = random.IntN(2) == 0

		out := bytes.NewBufferString(earlierLine)
		must(t, decode(t, decoder, original).AppendLine(out, writeLine))
		line, keepsEarlier := bytes.CutPrefix(out.Bytes(), []byte(earlierLine))
		if !keepsEarlier || !json.Valid(line) || bytes.Count(line, []byte("\n")) != 1 {
			t.Fatalf("want the earlier line and one more, got %s", out)
		}

		in, err := recordtext.ParseJSON(line)
		if err != nil {
			t.Fatalf("parse %s: %v", line, err)
		}
		if _, err := encoder.Encode(t.Context(), &in.Record, in.Shown); err != nil {
			t.Fatalf("encode %s: %v", line, err)
		}

		for _, part := range schemas.Parts {
			got, _ := part.In(&in.Record)
			want, _ := part.In(original)
			if !bytes.Equal(got, want) || (got == nil) != (want == nil) {
				t.Fatalf("the %s of %s is stored as %q, want %q", part, line, got, want)
			}
		}
	}
}

func TestKeysNeedNoQuotes(t *testing.T) {
	random := seeded()
	decoder := newDecoder()
	encoder, err := newCodec().Encoder(t.Context(), "orders", Choice{Key: fmt.Sprint(avroText)})
	must(t, err)

	for range 300 {
		key := "7" + randomText(random)
		quoted, err := json.Marshal(key)
		must(t, err)

		for _, typed := range [][]byte{quoted, []byte(key)} {
			r := &kgo.Record{Key: typed}
			err := encoder.Encode(r)
			if err != nil || !bytes.Equal(r.Key, framed(avroText, avroString(key))) {
				t.Fatalf("%q is stored as %q: %v", typed, r.Key, err)
			}
			if got := decode(t, decoder, r).Searchable().Key; string(got) != key {
				t.Fatalf("%q is searched as %q", key, got)
			}
		}
	}
}

func TestEqualJSONKeysAreEqualBytes(t *testing.T) {
	const want = `{"name":"a","count":10}`
	encoder, err := newCodec().Encoder(t.Context(), "orders", Choice{Key: fmt.Sprint(jsonOrder)})
	must(t, err)

	for _, typed := range []string{want, "\ufeff" + want, `{"count": 1e1, "name": "\u0061"}`} {
		r := &kgo.Record{Key: []byte(typed)}
		must(t, encoder.Encode(r))
		if !bytes.Equal(r.Key, framed(jsonOrder, []byte(want))) {
			t.Errorf("%s is stored as %q", typed, r.Key)
		}
	}
}

func TestDamagedJSONIsRefused(t *testing.T) {
	for id, texts := range map[int32][]string{
		avroText:  {`"\ud800"`, `"open`, ` {"a":1}`, "[", "\xff"},
		jsonOrder: {`{"name":"\ud800"}`, `{"count":"1"}`, `{} {}`, ""},
	} {
		encoder, err := newCodec().Encoder(t.Context(), "orders", Choice{Value: fmt.Sprint(id)})
		must(t, err)

		for _, text := range texts {
			if encoder.Encode(&kgo.Record{Value: []byte(text)}) == nil {
				t.Errorf("schema %d takes %q", id, text)
			}
		}
	}
}

func TestLatestKeepsAVersionOfTheSubject(t *testing.T) {
	for word, want := range map[string]int32{"latest": avroInt, "LATEST": avroInt, "-1": avroInt, "counts-value:2": avroLong} {
		encoder, err := newCodec().LineEncoder(t.Context(), "counts", Choice{Value: word})
		must(t, err)

		r := &kgo.Record{Value: []byte("0")}
		_, err = encoder.Encode(t.Context(), r, [2]schemas.Shown{schemas.Value: {Form: schemas.AsJSON, ID: avroInt}})
		must(t, err)
		if !bytes.Equal(r.Value, framed(want, []byte{0})) {
			t.Errorf("%s stores %q, want schema %d", word, r.Value, want)
		}
	}
}
