package search

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/rules/typedkey"
	"github.com/millrace/millrace/internal/schema/schemacodec"
)

// DecodedKey returns a record's key as its schema has decoded it, or nil if none has.
func DecodedKey(d schemacodec.Decoded) *typedkey.Decoded {
	if !d.HasDecodedKey() {
		return nil
	}
	return &typedkey.Decoded{Text: d.Searchable().Key, JSON: d.Key}
}

// KeyOf returns what to type for a search to find the record by its key.
func KeyOf(d schemacodec.Decoded) string {
	if key := DecodedKey(d); key != nil {
		return string(key.Text)
	}
	return typedkey.Of(d.Key)
}

// DecodeKey decodes a record's key for a comparison. It returns nil if the key has no schema, or none that is of use.
// In the second case the topic is unfinished.
func (s *Search) DecodeKey(ctx context.Context, r *kgo.Record) *typedkey.Decoded {
	decoded, err := s.decode(ctx, r, keyOnly)
	s.reportUndecoded(decoded, err)
	return DecodedKey(decoded)
}
