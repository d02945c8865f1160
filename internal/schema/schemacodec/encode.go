package schemacodec

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol/jsonkey"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/rawjson"
	"github.com/millrace/millrace/internal/schema/schemaformat"
)

// Choice is the schemas that a user has named for a topic's records.
type Choice struct {
	// Key and Value are "latest", an id, or SUBJECT:VERSION. A part without one is stored as it is.
	Key, Value string
	// Message is the value's Protobuf message; by default the first.
	Message string
}

func invalid(format string, args ...any) error {
	return schemas.Errorf(http.StatusBadRequest, format, args...)
}

// find returns the schema of one word of a Choice.
func (c Codec) find(ctx context.Context, subject, word string) (schemas.Version, error) {
	if id, err := strconv.ParseInt(word, 10, 32); err == nil && id > 0 {
		return c.Registry.Named(ctx, schemas.Name{ID: int32(id)}, "")
	}
	version := word
	if i := strings.LastIndex(word, ":"); i > 0 {
		subject, version = word[:i], word[i+1:]
	}
	number, ok := schemas.ParseVersion(version)
	if !ok {
		return schemas.Version{}, invalid("%.80q names no registered schema: want latest, an id, or SUBJECT:VERSION", word)
	}
	return c.Registry.Version(ctx, subject, number)
}

// Encoder encodes the JSON in records. It never registers a schema.
type Encoder struct {
	// Versions are by schemas.Part, and zero for a part that is not encoded.
	Versions [2]schemas.Version

	codec    Codec
	parsed   [2]*schemaformat.Schema
	messages [2]string
	keys     *jsonkey.Speller // nil unless the key has a JSON Schema
}

// Encoder returns nil for an empty Choice.
func (c Codec) Encoder(ctx context.Context, topic string, choice Choice) (_ *Encoder, err error) {
	if choice == (Choice{}) {
		return nil, nil
	}
	e := &Encoder{codec: c, messages: [2]string{schemas.Value: choice.Message}}
	for part, word := range [2]string{choice.Key, choice.Value} {
		if word == "" {
			continue
		}
		if e.Versions[part], err = c.find(ctx, schemas.Part(part).Subject(topic), word); err == nil {
			e.parsed[part], err = c.parsed(ctx, e.Versions[part])
		}
		if err != nil {
			return nil, fmt.Errorf("the %s's schema: %w", schemas.Part(part), err)
		}
	}
	e.keys = spellerOf(e.parsed[schemas.Key])
	if choice.Message != "" && e.Versions[schemas.Value].SchemaType != schemas.Protobuf {
		return nil, invalid("a message is named, and that needs a Protobuf schema for the value")
	}
	return e, nil
}

// Encode replaces the JSON in a record by the schema's id and payload. Nulls stay. A nil Encoder
// changes nothing.
func (e *Encoder) Encode(r *kgo.Record) error {
	if e == nil {
		return nil
	}
	for _, part := range schemas.Parts {
		text, header := part.In(r)
		if e.parsed[part] == nil || text == nil {
			continue
		} else if header != nil {
			return invalid("the header %s would override the %s's schema; leave it out", schemas.Headers[part], part)
		}
		payload, err := e.encode(part, bytes.TrimPrefix(text, []byte("\ufeff")))
		if err != nil {
			return invalid("the %s does not match schema %d: %v", part, e.Versions[part].ID, err)
		}
		set(r, part, append(schemas.AppendID(make([]byte, 0, 5+len(payload)), e.Versions[part].ID), payload...))
	}
	return nil
}

// encode returns the payload of one part. Equal keys get equal payloads.
func (e *Encoder) encode(part schemas.Part, text []byte) ([]byte, error) {
	payload, err := e.encodeAsTyped(part, text)
	if err != nil || part != schemas.Key || e.keys == nil {
		return payload, err
	}
	return e.keys.Spell(payload)
}

// encodeAsTyped also takes a string without its quotes, as people type a key, and as NDJSON passes it on.
func (e *Encoder) encodeAsTyped(part schemas.Part, text []byte) ([]byte, error) {
	payload, err := e.codec.convert(e.parsed[part].Encode, text, e.messages[part])
	if err != nil && e.mayBeBareString(text) {
		quoted, _ := json.Marshal(string(text)) // a string cannot fail
		if payload, err := e.codec.convert(e.parsed[part].Encode, quoted, e.messages[part]); err == nil {
			return payload, nil
		}
	}

	// Only JSON has escapes. In a string without quotes, a backslash is a character like any other.
	return payload, cmp.Or(err, rawjson.CheckStrings(text))
}

// mayBeBareString reports whether a text may be meant as a string without its quotes.
func (e *Encoder) mayBeBareString(text []byte) bool {
	if e.codec.TagUnions && !e.codec.BareStrings {
		return false
	}
	return utf8.Valid(text) && bytes.IndexAny(bytes.TrimSpace(text), `{["`) != 0
}
