package schema_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/millrace/millrace/client/schema"
	"github.com/millrace/millrace/client/schema/avro"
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
