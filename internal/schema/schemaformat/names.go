package schemaformat

import "github.com/millrace/millrace/internal/schema/schemaformat/protobuf"

// RecordNames returns each name that RecordName could mean. There are several only for a Protobuf
// message that is nested beside a map. It spends from b, to which it first adds as Validate does.
func (s *Schema) RecordNames(payload []byte, b *Budget) ([]string, error) {
	if p, ok := s.format.(*protobuf.Schema); ok {
		b.Grant(payload)
		return p.RecordNames(payload, b)
	}

	name, err := s.RecordName(payload)
	if err != nil {
		return nil, err
	}
	return []string{name}, nil
}
