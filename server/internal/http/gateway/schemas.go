package gateway

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// Registry returns a caller's client of this broker's schema registry.
func (g *Gateway) Registry(who acl.Subject) schemaclient.Client {
	return func(ctx context.Context, r schemas.Request) (schemas.Response, error) {
		return schemas.ResponseIn(g.Client(who).RequestBroker(ctx, int32(g.config.Cluster.Node()), r.Kafka()))
	}
}

// Codec converts records with the schemas that a caller may read.
func (g *Gateway) Codec(who acl.Subject) schemacodec.Codec {
	return schemacodec.Codec{Registry: g.Registry(who), Cache: g.config.Schemas, Slots: g.filtering}
}

// AutomaticDecoder decodes what names a schema that this broker knows. Other bytes can look like an
// id, so it asks nobody about them.
func (g *Gateway) AutomaticDecoder(who acl.Subject) *schemacodec.Decoder {
	return &schemacodec.Decoder{Codec: g.Codec(who), Parts: [2]bool{true, true}, Automatic: true, Only: func(name schemas.Name) bool {
		registry := g.config.Cluster.View().Registry()
		return registry.Schema(name.ID) != nil || name.ID == 0 && len(registry.WithGUID(name.GUID)) > 0
	}}
}

// Decode decodes a record for people, who would rather see it raw than wait for the registry.
func (s *Search) Decode(ctx context.Context, r *kgo.Record) schemacodec.Decoded {
	d, err := s.Decoder.Decode(ctx, r)
	if err != nil {
		d.Fault = err.Error()
	}
	return d
}

// DecodedExcerpt is ExcerptOf for the result of decoding a stored record.
func DecodedExcerpt(stored *kgo.Record, d schemacodec.Decoded) *Excerpt {
	e := ExcerptOf(d.Record)
	e.ValueSize, e.SchemaIDs, e.DecodeError = len(stored.Value), d.IDs, d.Fault
	return e
}
