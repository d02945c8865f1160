package schemacodec

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemaformat"
)

// ParseParts reads a list such as "value,key".
func ParseParts(list string) (parts [2]bool, err error) {
	for name := range strings.SplitSeq(list, ",") {
		i := slices.IndexFunc(schemas.Parts[:], func(p schemas.Part) bool { return p.String() == strings.TrimSpace(name) })
		if i < 0 {
			return parts, fmt.Errorf("%.40q is no part of a record: want value, key or value,key", name)
		}
		parts[i] = true
	}
	return parts, nil
}

// Decoder decodes records. One goroutine at a time may use it, not counting those that wait within
// a call of its Registry: callers that share it under a lock may release that for each request.
type Decoder struct {
	Codec
	// Parts are those to decode, by schemas.Part.
	Parts [2]bool
	// Mixed lets a part without a schema's id stay raw without a fault.
	Mixed bool
	// Only, unless nil, chooses the schemas to decode with. Other bytes then stay raw without a fault.
	Only func(schemas.Name) bool
	// Automatic says that the user has not named the Parts. What may be a binary number is then decoded
	// only with a schema of its own topic.
	Automatic bool

	known    map[schemas.Name]lookup
	subjects map[int32][]string // by the schema's id
	topics   map[string]*topicIDs
	// identified has the GUID of each id that [Decoder.Identify] has seen to be a schema's.
	identified map[idInTopic][16]byte
}

type lookup struct {
	version schemas.Version
	fault   error
	at      time.Time
}

// Decoded is a record whose decoded parts are JSON.
type Decoded struct {
	*kgo.Record
	// IDs are the schemas by schemas.Part, or 0 for a part that is raw.
	IDs [2]int32
	// Fault says why a part could not be decoded.
	Fault string
	// Failed says that a part stayed raw although it has a schema. A Fault without it is about bytes
	// that may only begin like an id, as a binary number does.
	Failed bool
	// SchemaUnusable says that the schema of a Failed part is missing or cannot be parsed. Otherwise
	// the record itself is damaged.
	SchemaUnusable bool
	// SchemaUnknown says that a part which is no binary number begins like an id that the registry does not have.
	SchemaUnknown bool

	shown  [2]schemas.Shown
	inLine [2][]byte               // see decodedPart
	parsed [2]*schemaformat.Schema // nil for a part that is raw
}

// decodedPart is the result for a key or a value.
type decodedPart struct {
	shown  schemas.Shown
	text   []byte               // for schemas.AsJSON
	inLine []byte               // text for a line, where stored JSON keeps its spaces so that it can be stored again
	parsed *schemaformat.Schema // for schemas.AsJSON
	fault  error
	failed bool // see Decoded.Failed

	schemaUnusable bool // see Decoded.SchemaUnusable
	schemaUnknown  bool // see Decoded.SchemaUnknown
}

// Decode leaves r unchanged. It fails only if the registry is unavailable. A nil Decoder decodes nothing.
func (d *Decoder) Decode(ctx context.Context, r *kgo.Record) (Decoded, error) {
	return d.DecodeRest(ctx, Decoded{Record: r})
}

// DecodeRest is Decode for those parts of a record that another Decoder was not asked for.
func (d *Decoder) DecodeRest(ctx context.Context, earlier Decoded) (Decoded, error) {
	out, r := earlier, earlier.Record
	if d == nil {
		return out, nil
	}

	for _, part := range schemas.Parts {
		data, _ := part.In(r)
		if !d.Parts[part] || data == nil || earlier.shown[part] != (schemas.Shown{}) {
			continue
		}

		result, err := d.decodePart(ctx, r, part)
		if err != nil {
			return out, fmt.Errorf("read the schema of topic %q partition %d offset %d: %w", r.Topic, r.Partition, r.Offset, err)
		}
		out.add(part, result)
	}
	return out, nil
}

// plainPart is a part that stays as it is stored. fault may be nil.
func plainPart(fault error) decodedPart {
	return decodedPart{shown: schemas.Shown{Form: schemas.AsStored}, fault: fault}
}

// failedPart is a part that stays as it is stored although it has a schema.
func failedPart(fault error) decodedPart {
	result := plainPart(fault)
	result.failed = true
	return result
}

// decodePart decodes a key or a value that is not null.
func (d *Decoder) decodePart(ctx context.Context, r *kgo.Record, part schemas.Part) (decodedPart, error) {
	data, header := part.In(r)
	name, payload, fault := schemas.Split(data, header)
	switch {
	case d.Only != nil && (fault != nil || !d.Only(name)):
		return plainPart(nil), nil
	case fault != nil && d.Mixed && header == nil:
		return plainPart(nil), nil
	case fault != nil:
		return failedPart(fault), nil
	}

	mayBeNumber := d.mayBeNumber(data, header)
	limitsLookups := mayBeNumber && d.Automatic
	if limitsLookups && !d.isWorthAsking(ctx, encodedFor(r), name.ID) {
		return takenForNumber(r, part, name.ID), nil
	}

	var result decodedPart
	schema, id, fault := d.schema(ctx, name)
	switch {
	case fault == nil:
		result = d.decodePayload(schema, id, payload)
		if !result.failed {
			result.shown.GUID, _ = schemas.ParseGUID(d.known[name].version.GUID)
		}
	case !isFinal(fault):
		return decodedPart{}, fault
	case header == nil && schemas.Has(fault, schemas.SchemaNotFound):
		// Other bytes can begin like an id.
		if limitsLookups {
			d.noteUnknown(encodedFor(r), name.ID)
		}

		result = plainPart(fmt.Errorf("it begins like the id of schema %d, which the registry does not have", name.ID))
		result.schemaUnknown = !mayBeNumber
		return result, nil
	default:
		result = failedPart(fault)
		result.schemaUnusable = true
	}

	if !mayBeNumber {
		return result, nil
	}

	var recordName string
	if schema != nil {
		recordName, _ = schema.RecordName(payload) // bytes that do not fit may have none
	}
	return d.ruleOutNumber(ctx, r, part, name.ID, recordName, result)
}

// decodePayload decodes what follows a schema's id.
func (d *Decoder) decodePayload(schema *schemaformat.Schema, id int32, payload []byte) decodedPart {
	text, fault := d.convert(schema.Decode, payload, "")
	if fault != nil {
		return failedPart(fault)
	}

	result := decodedPart{shown: schemas.Shown{Form: schemas.AsJSON, ID: id}, text: text, inLine: text, parsed: schema}
	switch schema.Type() {
	case schemaformat.Avro:
		result.shown.AvroJSON = d.TagUnions
	case schemaformat.Protobuf:
		result.shown.Message, _ = schema.RecordName(payload) // Decode has found the message
	case schemaformat.JSON:
		if fitsInLine(payload) {
			result.inLine = payload
		}
	}
	return result
}

// fitsInLine reports whether stored bytes can be the value of a field in a line of JSON as they are.
func fitsInLine(stored []byte) bool {
	return !bytes.ContainsAny(stored, "\t\r\n") && len(bytes.TrimSpace(stored)) == len(stored) && json.Valid(stored) && utf8.Valid(stored)
}

// add takes the result for one part.
func (d *Decoded) add(part schemas.Part, result decodedPart) {
	d.shown[part] = result.shown
	d.Failed = d.Failed || result.failed
	d.SchemaUnusable = d.SchemaUnusable || result.schemaUnusable
	d.SchemaUnknown = d.SchemaUnknown || result.schemaUnknown

	if result.fault != nil {
		d.Fault = strings.TrimPrefix(fmt.Sprintf("%s; the %s: %v", d.Fault, part, result.fault), "; ")
	}

	if result.shown.Form == schemas.AsJSON {
		d.Record = new(*d.Record) // the caller's record stays as it is
		d.IDs[part] = result.shown.ID
		d.inLine[part] = result.inLine
		d.parsed[part] = result.parsed
		set(d.Record, part, result.text)
	}
}

func isFinal(err error) bool {
	return schemas.Has(err, http.StatusForbidden, http.StatusNotFound, http.StatusUnprocessableEntity)
}

// schema returns a schema and its id.
func (d *Decoder) schema(ctx context.Context, name schemas.Name) (*schemaformat.Schema, int32, error) {
	version, err := d.version(ctx, name)
	if err != nil {
		return nil, 0, err
	}

	schema, err := d.parsed(ctx, version)
	return schema, version.ID, err
}

// version asks the registry even for a schema in the Cache, which other callers share.
func (d *Decoder) version(ctx context.Context, name schemas.Name) (schemas.Version, error) {
	const maxKnown, askAgain = 1000, 5 * time.Second
	l, known := d.known[name]
	if !known || l.fault != nil && time.Since(l.at) > askAgain {
		l.version, l.fault = d.Registry.Named(ctx, name, "")
		if name.ID == 0 {
			// Another registry's answer may lack both id and GUID, and the Cache needs one of them.
			l.version.GUID = name.String()
		}
		l.at = time.Now()

		if d.known == nil || len(d.known) >= maxKnown {
			d.known = map[schemas.Name]lookup{}
		}
		d.known[name] = l
	}
	return l.version, l.fault
}

// WithValue returns the record with other JSON for its value.
func (d Decoded) WithValue(text []byte) Decoded {
	d.Record = new(*d.Record) // the caller's record stays as it is
	d.Value = text
	d.inLine[schemas.Value] = text
	return d
}

// Message returns the name of a decoded part's Protobuf message, or "" for other formats.
func (d Decoded) Message(part schemas.Part) string { return d.shown[part].Message }

// HasDecodedKey reports whether a schema has decoded the key. One that names its schema by a GUID may have no id.
func (d Decoded) HasDecodedKey() bool {
	return d.IDs[schemas.Key] != 0 || d.shown[schemas.Key].Form == schemas.AsJSON
}

// Searchable returns the record for a filter, to which a key that is a string has no quotes.
func (d Decoded) Searchable() *kgo.Record {
	if !d.HasDecodedKey() || d.Key[0] != '"' {
		return d.Record
	}

	var text string
	if json.Unmarshal(d.Key, &text) != nil {
		return d.Record
	}
	r := *d.Record
	r.Key = []byte(text)
	return &r
}

// AppendLine adds the record to out as a line of JSON, which a [LineEncoder] can store again. write
// adds the line of a record without schemas.
func (d Decoded) AppendLine(out *bytes.Buffer, write func(out *bytes.Buffer, r *kgo.Record, valueIsJSON bool) error) error {
	if d.shown == [2]schemas.Shown{} && d.Fault == "" {
		return write(out, d.Record, false)
	}

	r, start := *d.Record, out.Len()
	keyIsJSON, valueIsJSON := d.IDs[schemas.Key] != 0, d.IDs[schemas.Value] != 0
	if keyIsJSON {
		r.Key = nil
	}
	if valueIsJSON {
		r.Value = d.inLine[schemas.Value]
	}
	if err := write(out, &r, valueIsJSON); err != nil {
		return err
	}
	out.Truncate(out.Len() - len("}\n"))

	if keyIsJSON {
		const name = `,"key":` // it precedes the value, and within a string its quotes would be escaped
		line := bytes.Replace(out.Bytes()[start:], []byte(name+"null"), append([]byte(name), d.inLine[schemas.Key]...), 1)
		out.Truncate(start)
		out.Write(line)
	}

	d.appendSchemaFields(out)
	out.WriteString("}\n")
	return nil
}

// appendSchemaFields adds the fields that say what was decoded, and how.
func (d Decoded) appendSchemaFields(out *bytes.Buffer) {
	for part, shown := range d.shown {
		switch shown.Form {
		case schemas.AsStored:
			fmt.Fprintf(out, `,%q:null`, schemas.IDFields[part])
		case schemas.AsJSON:
			fmt.Fprintf(out, `,%q:%d`, schemas.IDFields[part], shown.ID)
		}
		if shown.Message != "" {
			appendTextField(out, schemas.MessageFields[part], shown.Message)
		}
	}

	if d.shown[schemas.Key].AvroJSON || d.shown[schemas.Value].AvroJSON {
		fmt.Fprintf(out, `,%q:true`, schemas.AvroJSONField)
	}
	d.appendGUIDs(out)
	if d.Fault != "" {
		appendTextField(out, schemas.FaultField, d.Fault)
	}
}

func appendTextField(out *bytes.Buffer, name, text string) {
	quoted, _ := json.Marshal(text) // a string cannot fail
	fmt.Fprintf(out, `,%q:%s`, name, quoted)
}
