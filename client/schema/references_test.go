package schema_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/client/schema"
	"github.com/millrace/millrace/client/schema/avro"
	"github.com/millrace/millrace/client/schema/protobuf"
	"github.com/millrace/millrace/internal/protocol/schemas"
)

// serve returns the option for a registry that has a fixed response for each path.
func serve(t *testing.T, responses map[string]string) schema.Option {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, responses[r.URL.Path])
	}))
	t.Cleanup(server.Close)
	return schema.URL(server.URL)
}

func TestAvroCodecDoesNotGuessBetweenTwoDefinitions(t *testing.T) {
	type Fee struct {
		Amount int32 `avro:"amount"`
		Fee    int32 `avro:"fee"`
	}
	const (
		amount = `{"name":"amount","type":"int"}`
		fee    = `{"name":"fee","type":"int"}`
		tax    = `{"name":"tax","type":"int"}`
		list   = `{"type":"array","items":"Fee"}`
	)
	version := func(fields ...string) string {
		return fmt.Sprintf(`{"schema":%q}`, `{"type":"record","name":"Fee","fields":[`+strings.Join(fields, ",")+`]}`)
	}
	codecWith := func(second string) (func([]byte) ([]Fee, error), func([]byte, []Fee) ([]byte, error)) {
		registry := serve(t, map[string]string{
			"/subjects/fee/versions/1": version(amount, fee),
			"/subjects/fee/versions/2": second,
			"/subjects/s/versions":     `{"id":1,"version":1}`,
			"/schemas/ids/1": fmt.Sprintf(`{"schema":%q,"references":[{"name":"Fee","subject":"fee","version":1},
				{"name":"Fee","subject":"fee","version":2}]}`, list),
		})
		references := schema.References(
			schema.Reference{Name: "Fee", Subject: "fee", Version: 1},
			schema.Reference{Name: "Fee", Subject: "fee", Version: 2},
		)
		codec := got(avro.Codec[[]Fee](t.Context(), nil, "s", list, registry, references))
		return codec.Decode, codec.Append
	}
	const prefix = "\x00\x00\x00\x00\x01"

	decode, encode := codecWith(version(fee, amount))
	if read, err := decode([]byte(prefix + "\x02\x02\x04\x00")); err == nil || !strings.Contains(err.Error(), "two ways") {
		t.Errorf("with swapped fields it reads %v, %v", read, err)
	}
	if _, err := encode(nil, []Fee{{1, 2}}); err == nil || !strings.Contains(err.Error(), "two ways") {
		t.Errorf("with swapped fields it writes: %v", err)
	}

	decode, _ = codecWith(version(tax, amount, fee))
	read, err := decode([]byte(prefix + "\x02\x02\x04\x06\x00"))
	if err != nil || len(read) != 1 || read[0] != (Fee{Amount: 2, Fee: 3}) {
		t.Errorf("a record of the second version is %v, %v", read, err)
	}
}

func TestProtobufCodecReadsAReexportedMessage(t *testing.T) {
	t.Parallel()
	c, ctx := millracetest.Start(t).Client(), t.Context()
	registry := got(schema.NewRegistry(c))
	register := func(subject, text string, references ...schema.Reference) int32 {
		s := schema.Schema{Type: schema.TypeProtobuf, Text: `syntax = "proto3"; ` + text, References: references}
		return got(registry.Register(ctx, subject, s)).ID
	}
	register("d", `package google.protobuf; message DoubleValue { double value = 1; }`)
	codec := got(protobuf.Codec[*wrapperspb.DoubleValue](ctx, c, "own"))

	for name, id := range map[string]int32{
		"a reference":     register("a", `import public "d.proto";`, schema.Reference{Name: "d.proto", Subject: "d", Version: 1}),
		"a built-in file": register("b", `import public "google/protobuf/wrappers.proto";`),
	} {
		const two = "\x00\x09\x00\x00\x00\x00\x00\x00\x00\x40"
		read, err := codec.Decode(append(schemas.AppendID(nil, id), two...))
		if err != nil || read.GetValue() != 2 {
			t.Errorf("through %s it reads %v, %v", name, read, err)
		}
	}
}
