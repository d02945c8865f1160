//go:build external && unix

package iceberg_test

import (
	"encoding/binary"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"

	"github.com/bufbuild/protocompile"
	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
)

// object is an Avro record or map.
type object = map[string]any

// subject registers schemas for the topic's values. Each method returns a function that encodes a value.
type subject struct {
	t        *testing.T
	registry schemaclient.Client
}

func newSubject(t *testing.T, cluster *kgo.Client) subject {
	never := func(error) bool { return false }
	return subject{t, schemaclient.OverKafka(cluster).Waiting(never).Within(patience)}
}

// register adds a schema, compatible or not, and returns the bytes with which its records begin.
func (s subject) register(schemaType, text string) []byte {
	s.t.Helper()
	const name = topic + "-value"
	must(s.t, s.registry.SetLevel(s.t.Context(), name, "NONE"))

	version, err := s.registry.Register(s.t.Context(), schemas.Version{Subject: name, SchemaType: schemaType, Schema: text})
	must(s.t, err)
	return binary.BigEndian.AppendUint32([]byte{0}, uint32(version.ID))
}

func (s subject) avro(text string) func(value any) []byte {
	s.t.Helper()
	header := s.register("AVRO", text)
	schema, err := avro.Parse(text)
	must(s.t, err)

	return func(value any) []byte {
		data, err := schema.AppendEncode(slices.Clone(header), value)
		if err != nil {
			s.t.Errorf("encode a value: %v", err)
		}
		return data
	}
}

// protobuf encodes the file's first message, from Protobuf's text format.
func (s subject) protobuf(text string) func(value string) []byte {
	s.t.Helper()
	header := s.register("PROTOBUF", text)
	firstMessage := []byte{0}

	source := &protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(map[string]string{"a.proto": text})}
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(source)}
	files, err := compiler.Compile(s.t.Context(), "a.proto")
	must(s.t, err)

	return func(value string) []byte {
		message := dynamicpb.NewMessage(files[0].Messages().Get(0))
		must(s.t, prototext.Unmarshal([]byte(value), message))

		data, err := proto.Marshal(message)
		must(s.t, err)
		return slices.Concat(header, firstMessage, data)
	}
}

func (s subject) jsonSchema(text string) func(value string) []byte {
	s.t.Helper()
	header := s.register("JSON", text)
	return func(value string) []byte { return slices.Concat(header, []byte(value)) }
}

// avroRecord returns a record's schema. A field is a name, a space and a schema.
func avroRecord(name string, fields ...string) string {
	var entries []string
	for _, field := range fields {
		fieldName, schema, _ := strings.Cut(field, " ")
		entries = append(entries, fmt.Sprintf(`{"name": %q, "type": %s}`, fieldName, schema))
	}
	return fmt.Sprintf(`{"type": "record", "name": %q, "fields": [%s]}`, name, strings.Join(entries, ", "))
}

func avroOptional(schema string) string { return `["null", ` + schema + `]` }

func avroArray(items string) string { return `{"type": "array", "items": ` + items + `}` }

func avroMap(values string) string { return `{"type": "map", "values": ` + values + `}` }

func avroLogical(base, name string) string {
	return fmt.Sprintf(`{"type": %q, "logicalType": %q}`, base, name)
}

func avroDecimal(precision, scale int) string {
	return fmt.Sprintf(`{"type": "bytes", "logicalType": "decimal", "precision": %d, "scale": %d}`, precision, scale)
}

func decimal(text string) *big.Rat {
	number, _ := new(big.Rat).SetString(text)
	return number
}
