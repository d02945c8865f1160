package avro

import "encoding/binary"

// isRawBytes reports whether the whole schema is bytes, with or without a logical type. Confluent's
// serializers then leave out the length that Avro puts first.
func (s *Schema) isRawBytes() bool { return s.root.kind == kindBytes }

// Datum returns the value in Avro's binary encoding that a record's payload stands for.
func (s *Schema) Datum(payload []byte) []byte {
	if !s.isRawBytes() {
		return payload
	}

	length := binary.AppendVarint(nil, int64(len(payload)))
	return append(length, payload...)
}

// Payload is the inverse of Datum. The result is a part of datum.
func (s *Schema) Payload(datum []byte) []byte {
	if !s.isRawBytes() {
		return datum
	}

	_, lengthBytes := binary.Varint(datum)
	return datum[lengthBytes:]
}
