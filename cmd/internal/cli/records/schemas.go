package records

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/schemacodec"
)

const (
	decodeHelp = `--decode prints values that have a schema's id as JSON, and --decode=value,key the keys too.
Filters see the JSON. A record that cannot be decoded is printed raw, and consume ends with 1.`
	encodeHelp = `With --schema each value is JSON, and is stored in the schema's format with its id. The schema
is latest (of the subject TOPIC-value), an id, or SUBJECT:VERSION; see: millrace schema --help`
)

func codecOf(a *app.App, c *client.Client) schemacodec.Codec {
	return schemacodec.Codec{Registry: a.Registry(c), Cache: new(schemacodec.Cache)}
}

func (o *produceOptions) addSchemaFlags(c *cobra.Command) {
	c.Flags().StringVar(&o.schemas.Value, "schema", "", "encode values from JSON with this schema: latest, an id, or SUBJECT:VERSION")
	c.Flags().StringVar(&o.schemas.Key, "key-schema", "", "the same for keys")
	c.Flags().StringVar(&o.schemas.Message, "message", "", "with --schema: the Protobuf message (default: the first)")
	app.CommandLineOnly(c, "schema", "key-schema", "message")
}

// decoding is consume's --decode.
type decoding struct {
	app      *app.App
	parts    string
	decoder  *schemacodec.Decoder // nil without the flag
	failures int
}

func (d *decoding) addFlag(a *app.App, c *cobra.Command) {
	d.app = a
	c.Flags().StringVar(&d.parts, "decode", "", "print as JSON what has a schema: value, key or value,key")
	c.Flags().Lookup("decode").NoOptDefVal = "value"
	app.CommandLineOnly(c, "decode")
}

// check takes the topics, since "--decode key" reads as the flag and a topic.
func (d *decoding) check(topics []string) error {
	if d.parts == "" {
		return nil
	}
	for _, word := range topics {
		if _, err := schemacodec.ParseParts(word); err == nil && len(topics) > 1 {
			return app.Usagef("--decode takes its value after an equals sign").WithHint("write --decode=" + word + ", or name such a topic with -t")
		}
	}
	parts, err := schemacodec.ParseParts(d.parts)
	if d.decoder = (&schemacodec.Decoder{Parts: parts}); err != nil {
		return app.Usagef("--decode: %v", err)
	}
	return nil
}

func (d *decoding) decode(ctx context.Context, r *client.Record) (schemacodec.Decoded, error) {
	decoded, err := d.decoder.Decode(ctx, r)
	if decoded.Fault != "" {
		if d.failures++; d.failures == 1 {
			d.app.Notef("topic %q partition %d offset %d is not decoded: %s", r.Topic, r.Partition, r.Offset, app.Escape(decoded.Fault))
		}
	}
	return decoded, err
}

// outcome returns the error for the records that stayed raw.
func (d *decoding) outcome() error {
	if d.failures == 0 {
		return nil
	}
	return app.Advise(fmt.Errorf("%s could not be decoded", app.Count(d.failures, "record")), `with -f json each has its reason in "decode_error"`)
}
