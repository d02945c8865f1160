package schema

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/protocol/schemas"
)

// Format converts the payloads of one schema: what follows a record's five-byte prefix.
type Format[T any] struct {
	// Schema is the one that Append writes.
	Schema Schema
	Append func(dst []byte, v T) ([]byte, error)
	// Reader returns the function that reads payloads of a writer's schema, or why none can. A
	// Protobuf schema comes as a descriptor.
	Reader func(writer Schema, imports []Import) (func(payload []byte) (T, error), error)
}

// NewCodec registers a format's schema, and returns its codec. It is for libraries other than those of
// packages avro and protobuf. The codec is a [client.RecordDecoder]: it asks the registry once for each
// schema that it meets, and waits during an outage.
func NewCodec[T any](ctx context.Context, r *Registry, subject string, format Format[T]) (client.ValueCodec[T], error) {
	v, err := r.Register(ctx, subject, format.Schema)
	if err != nil {
		return nil, err
	}
	c := &codec[T]{registry: r, format: format, id: v.ID}
	if _, err := c.reader(ctx, schemas.Name{ID: v.ID}); err != nil { // its own records then need no registry
		return nil, err
	}
	return c, nil
}

type codec[T any] struct {
	registry *Registry
	format   Format[T]
	id       int32
	readers  sync.Map // by schemas.Name; only registered schemas get one
}

func (c *codec[T]) Append(dst []byte, v T) ([]byte, error) {
	return c.format.Append(schemas.AppendID(dst, c.id), v)
}

func (c *codec[T]) Decode(data []byte) (T, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	return c.DecodeRecord(ctx, &client.Record{Value: data})
}

func (c *codec[T]) DecodeRecord(ctx context.Context, record *client.Record) (none T, _ error) {
	name, payload, err := schemas.Split(schemas.Value.In(record))
	if err != nil {
		return none, err
	}
	read, err := c.reader(ctx, name)
	if err != nil {
		return none, err
	}
	return read(payload)
}

func (c *codec[T]) reader(ctx context.Context, name schemas.Name) (func([]byte) (T, error), error) {
	if read, known := c.readers.Load(name); known {
		return read.(func([]byte) (T, error)), nil
	}
	query := ""
	if c.format.Schema.Type == TypeProtobuf {
		query = asDescriptor
	}
	writer, err := versionOf(c.registry.calls.Named(ctx, name, query))
	var imports []Import
	if err == nil {
		imports, err = c.registry.Imports(ctx, writer.Schema)
	}
	switch {
	case schemas.Has(err, schemas.SchemaNotFound, schemas.InvalidSchema):
		return nil, err
	case err != nil && ctx.Err() != nil && !errors.Is(err, ctx.Err()):
		return nil, fmt.Errorf("%w: %w: %w", client.ErrCodecUnavailable, ctx.Err(), err)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", client.ErrCodecUnavailable, err)
	case writer.Type != c.format.Schema.Type:
		return nil, fmt.Errorf("schema %s is %s, and the codec reads %s", name, writer.Type, c.format.Schema.Type)
	}
	read, err := c.format.Reader(writer.Schema, imports)
	if err != nil {
		return nil, fmt.Errorf("schema %s: %w", name, err)
	}
	c.readers.Store(name, read)
	return read, nil
}

// JSON registers a JSON Schema, and returns a codec that is [client.JSON] with the schema's id. It does
// not check values against the schema; the topic key millrace.schema.validation=payload does.
func JSON[T any](ctx context.Context, c *client.Client, subject, text string, options ...Option) (client.ValueCodec[T], error) {
	r, err := NewRegistry(c, options...)
	if err != nil {
		return nil, err
	}
	plain := client.JSON[T]()
	return NewCodec(ctx, r, subject, Format[T]{Schema{TypeJSON, text, r.References()}, plain.Append,
		func(Schema, []Import) (func([]byte) (T, error), error) { return plain.Decode, nil }})
}
