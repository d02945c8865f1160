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

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schemaformat"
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

// Decoder decodes records. One goroutine at a time may use it.
type Decoder struct {
	Codec
	// Parts are those to decode, by schemas.Part.
	Parts [2]bool
	// Only, unless nil, chooses the schemas to decode with. Other bytes then stay raw without a fault.
	Only func(schemas.Name) bool

	known map[schemas.Name]lookup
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
}

// Decode leaves r unchanged. It fails only if the registry is unavailable. A nil Decoder decodes nothing.
func (d *Decoder) Decode(ctx context.Context, r *kgo.Record) (Decoded, error) {
	out := Decoded{Record: r}
	if d == nil {
		return out, nil
	}
	for _, part := range schemas.Parts {
		data, header := part.In(r)
		name, payload, fault := schemas.Split(data, header)
		if !d.Parts[part] || data == nil || d.Only != nil && (fault != nil || !d.Only(name)) {
			continue
		}
		var schema *schemaformat.Schema
		if fault == nil {
			if schema, name.ID, fault = d.schema(ctx, name); fault != nil && !isFinal(fault) {
				return out, fmt.Errorf("read the schema of topic %q partition %d offset %d: %w", r.Topic, r.Partition, r.Offset, fault)
			}
		}
		if fault == nil {
			data, fault = d.convert(schema.Decode, payload, "")
		}
		if fault != nil {
			out.Fault = fmt.Sprintf("the %s: %v", part, fault)
			continue
		}
		out.Record, out.IDs[part] = new(*out.Record), name.ID
		set(out.Record, part, data)
	}
	return out, nil
}

func isFinal(err error) bool {
	return schemas.Has(err, http.StatusForbidden, http.StatusNotFound, http.StatusUnprocessableEntity)
}

// schema asks the registry even for a schema in the Cache, which other callers share.
func (d *Decoder) schema(ctx context.Context, name schemas.Name) (*schemaformat.Schema, int32, error) {
	const maxKnown, askAgain = 1000, 5 * time.Second
	l, known := d.known[name]
	if !known || l.fault != nil && time.Since(l.at) > askAgain {
		if d.known == nil || len(d.known) == maxKnown {
			d.known = map[schemas.Name]lookup{}
		}
		l.version, l.fault = d.Registry.Named(ctx, name, "")
		l.at = time.Now()
		d.known[name] = l
	}
	if l.fault != nil {
		return nil, 0, l.fault
	}
	schema, err := d.parsed(ctx, l.version)
	return schema, l.version.ID, err
}

// Searchable returns the record for a filter, to which a key that is a string has no quotes.
func (d Decoded) Searchable() *kgo.Record {
	var text string
	if d.IDs[schemas.Key] == 0 || d.Key[0] != '"' || json.Unmarshal(d.Key, &text) != nil {
		return d.Record
	}
	r := *d.Record
	r.Key = []byte(text)
	return &r
}

// AppendLine adds the record to out as a line of JSON. write adds that of a record without schemas.
func (d Decoded) AppendLine(out *bytes.Buffer, write func(out *bytes.Buffer, r *kgo.Record, valueIsJSON bool) error) error {
	if d.IDs == [2]int32{} && d.Fault == "" {
		return write(out, d.Record, false)
	}
	r, start := *d.Record, out.Len()
	if d.IDs[schemas.Key] != 0 {
		r.Key = nil
	}
	if err := write(out, &r, d.IDs[schemas.Value] != 0); err != nil {
		return err
	}
	if out.Truncate(out.Len() - len("}\n")); d.IDs[schemas.Key] != 0 {
		const name = `,"key":` // it precedes the value, and within a string its quotes would be escaped
		line := bytes.Replace(out.Bytes()[start:], []byte(name+"null"), append([]byte(name), d.Key...), 1)
		out.Truncate(start)
		out.Write(line)
	}
	for part, id := range d.IDs {
		if id != 0 {
			fmt.Fprintf(out, `,"%s_schema_id":%d`, schemas.Part(part), id)
		}
	}
	if fault, _ := json.Marshal(d.Fault); d.Fault != "" { // a string cannot fail
		fmt.Fprintf(out, `,"decode_error":%s`, fault)
	}
	out.WriteString("}\n")
	return nil
}
