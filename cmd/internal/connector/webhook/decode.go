package webhook

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacodec"
)

// errSchemaUnusable is about a schema that exists, but is forbidden or cannot be parsed.
var errSchemaUnusable = errors.New("the record's schema cannot be used")

// decoder turns the keys and values that have a schema into JSON. It is safe for concurrent use.
type decoder struct {
	log *slog.Logger

	mu          sync.Mutex
	codec       schemacodec.Decoder
	hasRegistry bool // until the cluster says that it has none
	loggedRaw   bool
}

func newDecoder(registry schemaclient.Client, log *slog.Logger) *decoder {
	codec := schemacodec.Decoder{
		Codec:     schemacodec.Codec{Registry: registry, Cache: new(schemacodec.Cache)},
		Parts:     [2]bool{true, true},
		Mixed:     true,
		Automatic: true,
	}
	return &decoder{log: log, codec: codec, hasRegistry: true}
}

// decode leaves as it is what only looks like a schema's framing. Any error but errSchemaUnusable says that
// the registry is unavailable.
func (d *decoder) decode(ctx context.Context, r *client.Record) (*client.Record, error) {
	if !namesSchema(r) {
		return r, nil
	}

	d.mu.Lock()
	defer d.mu.Unlock()

	if !d.hasRegistry {
		return r, nil
	}

	decoded, err := d.codec.Decode(ctx, r)
	switch {
	case errors.Is(err, schemas.ErrNoRegistry):
		d.hasRegistry = false
		d.logRaw(r, "the cluster has no schema registry; name one with --registry")
		return r, nil
	case err != nil:
		return nil, fmt.Errorf("the schema registry is unavailable: %w", err)
	case decoded.SchemaUnusable:
		// Somebody can fix that, and the receiver would have no use for the raw bytes.
		return nil, fmt.Errorf("%w: %s", errSchemaUnusable, decoded.Fault)
	case decoded.Fault != "":
		d.logRaw(r, decoded.Fault)
	}

	// There a key that is a string has no quotes, as it has none without a schema.
	return decoded.Searchable(), nil
}

// namesSchema reports whether the key or the value begins like a schema's id, or has one in a header.
func namesSchema(r *client.Record) bool {
	for _, part := range schemas.Parts {
		_, _, err := schemas.Split(part.In(r))
		if err == nil {
			return true
		}
	}
	return false
}

// logRaw tells of the first record that is not decoded. In a topic of binary numbers, all might be.
func (d *decoder) logRaw(r *client.Record, reason string) {
	if d.loggedRaw {
		return
	}

	d.loggedRaw = true
	d.log.Warn("a record that seems to name a schema is sent as it is stored; further ones are not logged",
		"topic", r.Topic, "partition", r.Partition, "offset", r.Offset, "reason", reason)
}
