package protobuf

import (
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace/millrace/internal/schemaformat/core"
	"github.com/millrace/millrace/internal/schemaformat/frame"
)

// Decode returns payload in Protobuf's JSON mapping.
func (s *Schema) Decode(payload []byte, _ core.Options) ([]byte, error) {
	m, body, err := s.locate(payload)
	if err != nil {
		return nil, err
	}
	roomy, err := s.check(m, body)
	if err != nil {
		return nil, err
	}
	value := dynamicpb.NewMessage(m.desc)
	if err := (proto.UnmarshalOptions{Resolver: s.types}).Unmarshal(body, value); err != nil {
		return nil, explain(err)
	}
	// A filter would fail on a field that is left out because it is zero.
	text, err := protojson.MarshalOptions{Resolver: s.types, EmitDefaultValues: roomy}.Marshal(value)
	if err != nil {
		return nil, explain(err)
	}
	// The library varies its white space from build to build.
	return core.CompactJSON(text)
}

// Encode returns the payload for a value in Protobuf's JSON mapping.
func (s *Schema) Encode(text []byte, o core.Options) ([]byte, error) {
	path, err := s.position(o.Message)
	if err != nil {
		return nil, err
	}
	indexes := frame.AppendIndexes(nil, path)
	m, _, err := s.locate(indexes)
	if err != nil {
		return nil, err
	}
	// Brackets count as elements in JSON, so only check applies the exact limit.
	if err := core.ScanJSON(text, core.MaxMappedDepth, 3*core.MaxElements); err != nil {
		return nil, err
	}
	value := dynamicpb.NewMessage(m.desc)
	if err := (protojson.UnmarshalOptions{Resolver: s.types}).Unmarshal(text, value); err != nil {
		return nil, explain(err)
	}
	body, err := proto.MarshalOptions{Deterministic: true}.Marshal(value)
	if err != nil {
		return nil, explain(err)
	}
	_, err = s.check(m, body)
	return append(indexes, body...), err
}
