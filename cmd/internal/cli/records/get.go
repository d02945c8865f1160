package records

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/rules/typedkey"
	"github.com/millrace/millrace/internal/schema/schemacodec"
)

const getHelp = `Print the last record of a key in a keyed topic. Its offset is the key's version, which
produce --expect takes. The exit code is 1 if the key has no record, or a tombstone deleted it.
With --format json, that error has the code KEY_NOT_FOUND.

--history prints all its records since the last tombstone, oldest first. A compacted topic has
only the last one.

--stale spares the leader a round trip to its followers. Around a change of leader, the result may
then lack the writes of the last second, but no earlier one.

-f, --json-values, --decode and --avro-json are those of consume.`

type getOptions struct {
	app        *app.App
	topic, key string
	schemas    schemacodec.Choice
	history    bool
	stale      bool
	from       int64
	format     recordFormatter
	printed    [2]bool // as in consumeOptions
	decoding   decoding
}

// NewGetCmd returns millrace get.
func NewGetCmd(a *app.App) *cobra.Command {
	o, printing := getOptions{app: a}, consumeOptions{app: a}
	c := a.Declare(app.Traits{Heading: app.WorkWithData, Needs: app.Needs{Topic: "Read"}}, &cobra.Command{
		Use:   "get TOPIC KEY [--history] [-o OFFSET] [--stale] [-f FORMAT]",
		Short: "Print the last record of a key, or its history",
		Long:  getHelp,
		Example: `  millrace get accounts alice
  millrace get accounts alice -f '%o\n'   # the version
  millrace get accounts alice --history -o 120 -f json`,
		Args: app.Exactly(2, "a topic and a key"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			o.topic, o.key, printing.layoutGiven = args[0], args[1], cmd.Flags().Changed("layout")
			if cmd.Flags().Changed("offset") && !o.history {
				return app.Usagef("-o needs --history").WithHint("add --history to print the key's records from that offset on")
			} else if o.from < 0 {
				return app.Usagef("-o %d is no offset", o.from)
			}
			o.format, err = printing.formatter()
			o.printed = printing.printed
			if err := errors.Join(err, o.decoding.check(nil), o.checkAvroJSON()); err != nil {
				return err
			}
			return cmp.Or(o.run(cmd.Context()), o.decoding.finish())
		},
	})
	c.Flags().BoolVar(&o.history, "history", false, "print all records of the key, oldest first")
	c.Flags().Int64VarP(&o.from, "offset", "o", 0, "with --history: begin at this offset")
	c.Flags().BoolVar(&o.stale, "stale", false, "accept a result that lacks the writes of the last second")
	c.Flags().StringVar(&o.schemas.Key, "key-schema", "", "encode KEY from JSON with the schema that it was written with: latest, an id, or SUBJECT:VERSION")
	app.CommandLineOnly(c, "history", "offset", "stale", "key-schema")
	printing.addFormatFlags(c)
	o.decoding.addFlag(a, c)
	return c
}

// checkAvroJSON rejects --avro-json where it would have no effect.
func (o *getOptions) checkAvroJSON() error {
	if o.schemas.Key != "" {
		return nil
	}
	return o.decoding.checkAvroJSON()
}

func (o *getOptions) run(ctx context.Context) error {
	return o.app.Request(ctx, func(limited context.Context, c *client.Client) error {
		o.decoding.connect(c, o.printed)
		key, err := o.storedKey(limited, c)
		if err != nil {
			return err
		}

		if o.history {
			return o.printHistory(ctx, c, key) // each page has --timeout, since the reader may be slow
		}
		r, err := o.reader(c).Get(limited, key)
		if err != nil {
			return app.ExplainKeyed(limited, c, o.topic, err)
		}
		if r == nil {
			return o.absent(limited, c)
		}
		return o.print(limited, r)
	})
}

// reader returns the reader for all look-ups of the command.
func (o *getOptions) reader(c *client.Client) keyed.Reader {
	return keyed.Reader{Topic: app.Keyed(c, o.topic), Stale: o.stale}
}

// storedKey returns the bytes to look up. A key with a JSON Schema has one spelling, but another
// writer may have stored it as it is typed here.
func (o *getOptions) storedKey(ctx context.Context, c *client.Client) ([]byte, error) {
	encoder, err := codecOf(o.app, c, o.decoding.avroJSON).Encoder(ctx, o.topic, o.schemas)
	if err != nil {
		return nil, explainLatest(err)
	}
	spelled, typed := client.Record{Key: []byte(o.key)}, client.Record{Key: []byte(o.key)}
	if err := cmp.Or(encoder.Encode(&spelled), encoder.AsTyped().Encode(&typed)); err != nil {
		return nil, err
	}

	exists := func(key []byte) bool {
		r, _ := o.reader(c).Get(ctx, key) // the caller's look-up reports an error
		return r != nil
	}
	if bytes.Equal(spelled.Key, typed.Key) || !exists(typed.Key) {
		return spelled.Key, nil
	}
	if exists(spelled.Key) {
		o.app.Notef("the topic also has this key as it is typed, which is another key; this is the one that --key-schema writes")
		return spelled.Key, nil
	}
	o.app.Notef("the key is stored as it is typed; --key-schema would write it in another spelling, which is another key")
	return typed.Key, nil
}

func (o *getOptions) printHistory(ctx context.Context, c *client.Client, key []byte) error {
	for page, err := range o.reader(c).History(ctx, key, o.from, o.app.Timeout) {
		switch {
		case errors.Is(err, keyed.ErrHistoryChanged):
			return app.Advise(err, "what was printed is incomplete")
		case err != nil:
			return app.ExplainKeyed(ctx, c, o.topic, err)
		case page.Version == protocol.NoVersion:
			return o.absent(ctx, c)
		}
		if err := o.print(ctx, page.Records...); err != nil {
			return err
		}
	}
	return nil
}

// absent returns the error for a key that the topic does not have.
func (o *getOptions) absent(ctx context.Context, c *client.Client) error {
	hint := rules.WhyAbsent + "; its version is -1 (a key with a schema needs its --key-schema)"
	if o.schemas.Key != "" {
		hint = o.hintForEncodedKey(ctx, c)
	} else if typedkey.IsJSON([]byte(o.key)) {
		// Each spelling has a version of its own, so get must not return the record of another.
		hint += "; JSON with other spaces or another order is another key, which this finds: millrace search " +
			app.ShellWords([]string{o.topic, "--key", o.key, "--since", "all"})
	}
	return app.Advise(fmt.Errorf("topic %q has no key %q", o.topic, o.key), hint).Named(app.CodeNoKey)
}

// hintForEncodedKey names the version of the key's subject with which the topic has the key, if there
// is one. It is only advice, so a failure counts as none.
func (o *getOptions) hintForEncodedKey(ctx context.Context, c *client.Client) string {
	ctx, cancel := context.WithTimeout(ctx, o.app.Timeout)
	defer cancel()

	subject := schemas.Key.Subject(o.topic)
	numbers, _ := schemaclient.Get[[]int32](ctx, o.app.Registry(c), schemaclient.Path("subjects", subject, "versions")+"?deleted=true")
	for _, number := range slices.Backward(numbers) {
		version := fmt.Sprintf("%s:%d", subject, number)
		if o.hasKeyWith(ctx, c, version) {
			return "it was written with another version of its schema, which makes it another key; read that with --key-schema " + app.ShellWord(version)
		}
	}
	return rules.WhyAbsent + "; its version is -1"
}

// hasKeyWith reports whether the topic has the key as a schema encodes it, in either spelling.
func (o *getOptions) hasKeyWith(ctx context.Context, c *client.Client, schema string) bool {
	encoder, err := codecOf(o.app, c, o.decoding.avroJSON).Encoder(ctx, o.topic, schemacodec.Choice{Key: schema})
	if err != nil {
		return false
	}

	for _, spelling := range []*schemacodec.Encoder{encoder, encoder.AsTyped()} {
		wanted := client.Record{Key: []byte(o.key)}
		if err := spelling.Encode(&wanted); err != nil {
			return false
		}

		found, _ := o.reader(c).Get(ctx, wanted.Key)
		if found != nil {
			return true
		}
	}
	return false
}

func (o *getOptions) print(ctx context.Context, records ...*client.Record) error {
	var line []byte
	for _, r := range records {
		decoded, err := o.decoding.decode(ctx, r)
		if err == nil {
			line, err = o.format(line[:0], decoded)
		}
		if err == nil {
			err = o.app.Write(line)
		}
		if err != nil {
			return err
		}
		o.decoding.hint.look(ctx, r)
	}
	return nil
}
