package webhook

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacodec"
)

// noRegistryLife is how long a broker's word holds that the cluster has no registry.
const noRegistryLife = 5 * time.Second

// errSchemaUnusable is about a schema that exists, but is forbidden or cannot be parsed.
var errSchemaUnusable = errors.New("the record's schema cannot be used")

// decoder turns the keys and values that have a schema into JSON. It is safe for concurrent use.
type decoder struct {
	// noteUndecoded gets each record that seems to have a schema, and stays as it is.
	noteUndecoded func(r *client.Record, reason string)
	// hasSchemas says, by schemas.Part, that an earlier key or value was decoded or clearly framed.
	hasSchemas [2]atomic.Bool

	// mu guards the rest. It is released during each request to the registry.
	mu              sync.Mutex
	codec           schemacodec.Decoder
	noRegistryUntil time.Time
}

func newDecoder(registry schemaclient.Client, noteUndecoded func(*client.Record, string)) *decoder {
	d := &decoder{noteUndecoded: noteUndecoded}
	registry = d.withoutLock(registry.WithoutProxyErrors())

	d.codec = schemacodec.Decoder{
		Codec:     schemacodec.Codec{Registry: registry, Cache: new(schemacodec.Cache)},
		Parts:     [2]bool{true, true},
		Mixed:     true,
		Automatic: true,
	}
	return d
}

// withoutLock returns a client for callers that hold d.mu. It releases that while it waits for the registry,
// so that records with known schemas go on.
func (d *decoder) withoutLock(registry schemaclient.Client) schemaclient.Client {
	return func(ctx context.Context, request schemas.Request) (schemas.Response, error) {
		d.mu.Unlock()
		defer d.mu.Lock()

		return registry(ctx, request)
	}
}

// decode leaves as it is what only looks like a schema's framing. Any error but errSchemaUnusable says that
// the registry is unavailable.
func (d *decoder) decode(ctx context.Context, r *client.Record) (*client.Record, error) {
	if framingOf(r) == unframed {
		return r, nil
	}

	decoded, err := d.decodeWithRegistry(ctx, r)
	if err != nil {
		return nil, fmt.Errorf("the schema registry is unavailable: %w", err)
	}
	if decoded.SchemaUnusable {
		// Somebody can fix that, and the receiver would have no use for the raw bytes.
		return nil, fmt.Errorf("%w: %s", errSchemaUnusable, decoded.Fault)
	}

	// There a key that is a string has no quotes, as it has none without a schema.
	result := decoded.Searchable()
	d.noteSchemas(r, decoded)
	if decoded.Fault != "" && d.seemsToHaveSchema(result) {
		d.noteUndecoded(r, reasonOf(decoded))
	}
	return result, nil
}

// reasonOf says why a record was not decoded. It leaves out what a format's decoder has said, which may quote the record.
func reasonOf(decoded schemacodec.Decoded) string {
	if decoded.Failed {
		return "it does not fit its schema; millrace consume says why"
	}
	return decoded.Fault
}

// noteSchemas remembers whether the topic's keys and values have schemas.
func (d *decoder) noteSchemas(r *client.Record, decoded schemacodec.Decoded) {
	for _, part := range schemas.Parts {
		if decoded.IDs[part] != 0 || framingOfPart(r, part) == framed {
			d.hasSchemas[part].Store(true)
		}
	}
}

// seemsToHaveSchema takes what could be a binary number for framed only where other records have schemas.
func (d *decoder) seemsToHaveSchema(r *client.Record) bool {
	for _, part := range schemas.Parts {
		if framingOfPart(r, part) != unframed && d.hasSchemas[part].Load() {
			return true
		}
	}
	return false
}

// decodeWithRegistry gives a fault, and no error, if the cluster has no registry.
func (d *decoder) decodeWithRegistry(ctx context.Context, r *client.Record) (schemacodec.Decoded, error) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if time.Now().After(d.noRegistryUntil) {
		decoded, err := d.codec.Decode(ctx, r)
		if !errors.Is(err, schemas.ErrNoRegistry) {
			return decoded, err
		}
		d.noRegistryUntil = time.Now().Add(noRegistryLife)
	}
	return schemacodec.Decoded{Record: r, Fault: "the cluster has no schema registry; name one with --registry"}, nil
}

// framing is what the key or the value looks like. Of the two, the higher counts for the record.
type framing int

const (
	unframed framing = iota
	// likeNumber begins like a schema's id, and has the size of a binary number.
	likeNumber
	// framed begins like a schema's id, or has one in a header.
	framed
)

func framingOf(r *client.Record) framing {
	return max(framingOfPart(r, schemas.Key), framingOfPart(r, schemas.Value))
}

func framingOfPart(r *client.Record, part schemas.Part) framing {
	data, header := part.In(r)
	if _, _, err := schemas.Split(data, header); err != nil {
		return unframed
	}

	if schemacodec.LooksLikeNumber(data, header) {
		return likeNumber
	}
	return framed
}
