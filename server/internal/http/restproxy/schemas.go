package restproxy

import (
	"cmp"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
)

// schemaTypes has the formats that use the registry.
var schemaTypes = map[format]string{"avro": schemas.Avro, "protobuf": schemas.Protobuf, "jsonschema": schemas.JSON}

// formatsV2 are those of producers and consumers in version 2.
var formatsV2 = []format{asBinary, asJSON, "avro", "protobuf", "jsonschema"}

// The original's codes for a key or value without a schema, and for data that does not match it.
const codeNoKeySchema, codeMismatch = 42201, 42203

func codecOf(server *web.Server, who acl.Subject) schemacodec.Codec {
	codec := server.Gateway.Codec(who)
	codec.TagUnions = true
	return codec
}

// schemaRef is how a request names the schema of a key or a value.
type schemaRef struct {
	part          schemas.Part
	format        format
	text, subject string
	id, version   int32
}

// encoders encodes the records of one request.
type encoders struct {
	call  *web.Call
	topic string
	known map[schemaRef]func() (*schemacodec.Encoder, error)
}

func newEncoders(c *web.Call, topic *gateway.Topic) encoders {
	return encoders{c, topic.Name(), map[schemaRef]func() (*schemacodec.Encoder, error){}}
}

// of asks the registry once for each schema, even if that fails.
func (e *encoders) of(ref schemaRef) (*schemacodec.Encoder, error) {
	const maxSchemas = 100
	if e.known[ref] == nil && len(e.known) == maxSchemas {
		return nil, unprocessable("a request may name %d schemas at most", maxSchemas)
	} else if e.known[ref] == nil {
		e.known[ref] = sync.OnceValues(func() (*schemacodec.Encoder, error) { return e.find(ref) })
	}
	return e.known[ref]()
}

// find registers a schema that is given by its text, as the original does.
func (e *encoders) find(ref schemaRef) (*schemacodec.Encoder, error) {
	ctx, codec, kind := e.call.R.Context(), codecOf(e.call.Server, e.call.Subject), schemaTypes[ref.format]
	subject, id := cmp.Or(ref.subject, ref.part.Subject(e.topic)), ref.id
	if id == 0 && ref.text != "" {
		v, err := codec.Registry.Register(ctx, schemas.Version{Subject: subject, SchemaType: kind, Schema: ref.text})
		if id = v.ID; err != nil {
			return nil, fmt.Errorf("register the %s's schema: %w", ref.part, err)
		}
	}
	var words [2]string
	if words[ref.part] = fmt.Sprint(id); id == 0 {
		words[ref.part] = fmt.Sprintf("%s:%d", subject, cmp.Or(ref.version, schemas.Latest))
	}
	encoder, err := codec.Encoder(ctx, e.topic, schemacodec.Choice{Key: words[schemas.Key], Value: words[schemas.Value]})
	if err != nil {
		return nil, err
	} else if v := encoder.Versions[ref.part]; kind != "" && v.Type() != kind {
		return nil, unprocessable("schema %d is %s, and the format is %s", v.ID, v.Type(), ref.format)
	}
	return encoder, nil
}

// encode encodes one part of a record, and returns its schema.
func (e *encoders) encode(ref schemaRef, r *kgo.Record) (*schemas.Version, error) {
	encoder, err := e.of(ref)
	if err != nil {
		return nil, err
	} else if err := encoder.Encode(r); err != nil {
		return nil, coded(codeMismatch, "%v", err)
	}
	data, _ := ref.part.In(r)
	return &encoder.Versions[ref.part], e.call.Reserve(len(data))
}

// schemasV2 are the schemas that all records of a request share.
type schemasV2 struct {
	encoders
	refs [2]schemaRef
	ids  [2]*int32 // for the response
}

var schemaFields = [2]string{schemas.Key: "key_schema", schemas.Value: "value_schema"}

// addFields ignores them for a format without schemas, since some clients always send them.
func (s *schemasV2) addFields(f format, to fields) fields {
	for _, part := range schemas.Parts {
		ref, name := &s.refs[part], schemaFields[part]
		if to[name], to[name+"_id"] = ignore, ignore; schemaTypes[f] != "" {
			ref.part, ref.format, to[name], to[name+"_id"] = part, f, text(&ref.text), whole(&ref.id)
		}
	}
	return to
}

func (s *schemasV2) encodeRecord(r *kgo.Record) error {
	for _, ref := range s.refs {
		if data, _ := ref.part.In(r); data == nil || ref.format == "" {
			continue
		} else if ref.id == 0 && ref.text == "" {
			return coded(codeNoKeySchema+int(ref.part), "it has a %s, and the request has neither %[1]s_schema nor %[1]s_schema_id", ref.part)
		}
		v, err := s.encode(ref, r)
		if err != nil {
			return err
		}
		s.ids[ref.part] = &v.ID
	}
	return nil
}

// decoded returns a record with JSON for key and value, if the consumer's format has schemas.
func (p *poll) decoded(r *kgo.Record) (*kgo.Record, error) {
	d, err := p.decoder.Decode(p.ctx, r)
	if err == nil && d.Fault != "" {
		err = coded(codeKafka, "offset %d of partition %d of topic %q cannot be decoded (%s): use the format binary, or pass it with positions", r.Offset, r.Partition, r.Topic, d.Fault)
	}
	return d.Record, err
}
