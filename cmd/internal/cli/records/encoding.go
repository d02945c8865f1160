package records

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/recordtext"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/schema/schemacodec"
)

const encodeHelp = `With --schema each value is JSON, and is stored in the schema's format with its id. The schema
is latest (of the subject TOPIC-value), an id, or SUBJECT:VERSION; see: millrace schema --help

A line of consume --decode -f json is stored with the schema that it names, and what was not
decoded stays as it is. latest replaces only a schema that is no version of TOPIC-value,
while an id or SUBJECT:VERSION replaces that of every decoded value. The line's value_schema_id
and key_schema_id name the schemas, and null there stores the part as it is. value_message and
key_message name Protobuf messages, and avro_json says that it was read with --avro-json.

A line that consume has read from another cluster gets the id that its schema has in this one, by the
line's schema_guids. If this cluster lacks the schema, produce stops. --keep-schema-ids stores the
source's ids instead, which is right only if the topic's consumers use the source's registry.

` + avroHelp

const (
	foreignSchemaHint = "copy its subject with: millrace schema export -b SOURCE | millrace schema import - --subjects 'TOPIC-*' --new-ids -b TARGET; " +
		"or, for the latest schemas here, consume with --decode=value,key, and add --schema latest --key-schema latest"

	keepIDsHint = "to store the bytes as they are, with the schema ids of their source, add --keep-schema-ids"
)

func (o *produceOptions) addSchemaFlags(c *cobra.Command) {
	c.Flags().StringVar(&o.schemas.Value, "schema", "", "encode values from JSON with this schema: latest, an id, or SUBJECT:VERSION")
	c.Flags().StringVar(&o.schemas.Key, "key-schema", "", "like --schema, for keys")
	c.Flags().StringVar(&o.schemas.Message, "message", "", "with --schema: the Protobuf message (default: the first)")
	c.Flags().BoolVar(&o.keepSchemaIDs, "keep-schema-ids", false, "store records that consume printed with the schema ids of their source")
	app.CommandLineOnly(c, "schema", "key-schema", "message", "keep-schema-ids")
	addAvroJSONFlag(c, &o.avroJSON)
}

// checkAvroJSON rejects --avro-json where it would have no effect.
func (o *produceOptions) checkAvroJSON() error {
	if o.avroJSON && o.schemas == (schemacodec.Choice{}) && o.layout != jsonLayout {
		return app.Usagef("--avro-json needs --schema or --key-schema").WithHint("add --schema latest")
	}
	return nil
}

// encoder looks up the schemas of the flags, and returns the function that encodes a record.
func (o *produceOptions) encoder(ctx context.Context, c *client.Client) (func(*inputRecord) error, error) {
	encoder, err := codecOf(o.app, c, o.avroJSON).LineEncoder(ctx, o.topic, o.schemas)
	if err != nil {
		return nil, err
	}

	// Only a line of JSON can name a schema of its own.
	if err := encoder.Missing(); err != nil && o.layout != jsonLayout {
		return nil, explainLatest(err)
	}

	reading := context.WithoutCancel(ctx) // ctx ends before the input does, and each lookup has --timeout
	return func(r *inputRecord) error {
		if o.keepSchemaIDs {
			err := dropGUIDs(r)
			if err != nil {
				return err
			}
		}

		_, err := encoder.Encode(reading, &r.Record, r.shown)
		foreign, isForeign := errors.AsType[*schemacodec.ForeignSchemaError](err)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, schemas.ErrNoRegistry), isForeign && foreign.GUIDUnknown:
			return badInput(r.place, err, keepIDsHint)
		case isForeign:
			return badInput(r.place, err, foreignSchemaHint)
		case schemas.Has(err, http.StatusBadRequest):
			if hint := recordtext.JSONHint(r.Value); hint != "" && o.layout == linesLayout && !json.Valid(r.Value) {
				return badInput(r.place, errors.New("the value is not JSON that ends on this line"), hint)
			}
			return badInput(r.place, err, "each line is one record in JSON; see the schema with: millrace schema get")
		}
		return explainLatest(fmt.Errorf("%v: %w", r.place, err))
	}, nil
}

// dropGUIDs makes a record keep the schema ids of its source. It rejects a decoded one, which would be
// encoded with whatever schema has its id here.
func dropGUIDs(r *inputRecord) error {
	for _, part := range schemas.Parts {
		if r.shown[part].Form == schemas.AsJSON {
			err := fmt.Errorf("the %s is decoded, and --keep-schema-ids needs the stored bytes", part)
			return badInput(r.place, err, "leave --keep-schema-ids out, or consume without --decode and --mask")
		}
		r.shown[part].GUID = [16]byte{}
		r.shown[part].GUIDUnknown = false
	}
	return nil
}

// explainLatest says how to name another subject, if err is about a missing one.
func explainLatest(err error) error {
	if schemas.Has(err, schemas.SubjectNotFound) {
		return app.Advise(err, rules.WhatLatestMeans)
	}
	return err
}
