// Package schemacodec turns records into JSON and back with a registry's schemas, for the command
// line, the HTTP API, the REST Proxy and the console.
package schemacodec

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemaformat"
)

// Codec is one caller's access to a registry.
type Codec struct {
	Registry schemaclient.Client
	Cache    *Cache
	// TagUnions selects Avro's own JSON encoding.
	TagUnions bool
	// BareStrings takes a string without its quotes with TagUnions too, as people type a key.
	BareStrings bool
	// Slots, unless nil, is a semaphore for the records that are being converted.
	Slots chan struct{}
}

func (c Codec) parsed(ctx context.Context, v schemas.Version) (*schemaformat.Schema, error) {
	return c.Cache.Parsed(v, func(r schemas.Reference) (schemas.Version, error) {
		return c.Registry.Version(ctx, r.Subject, r.Version)
	})
}

func (c Codec) convert(f func([]byte, schemaformat.Options) ([]byte, error), data []byte, message string) ([]byte, error) {
	if c.Slots != nil {
		c.Slots <- struct{}{}
		defer func() { <-c.Slots }()
	}
	return f(data, schemaformat.Options{TagUnions: c.TagUnions, Message: message})
}

func set(r *kgo.Record, part schemas.Part, data []byte) { *[...]*[]byte{&r.Key, &r.Value}[part] = data }
