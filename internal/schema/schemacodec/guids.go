package schemacodec

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

// An id means another schema in each registry, while a GUID follows from the schema's content. So a line
// says which GUID each of its ids has, and a writer replaces the id by that of the GUID in its own registry.

// idInTopic is an id with which the keys or the values of a topic begin.
type idInTopic struct {
	topic string
	part  schemas.Part
	id    int32
}

// ErrUnusableSchema says that the registry denies a schema, or that it cannot be parsed.
var ErrUnusableSchema = errors.New("cannot use schema")

// Identify adds the GUIDs of the parts that are not decoded, and leaves their bytes as they are. With
// [ErrUnusableSchema] the record has its other GUID, and further calls may succeed. Any other error means
// that the registry is unavailable. Either way, the record's line says which GUIDs are unknown, unless
// the cluster has no registry. The Decoder should be Automatic, and Mixed or with Only.
func (d *Decoder) Identify(ctx context.Context, record Decoded) (Decoded, error) {
	var unusable error
	for _, part := range schemas.Parts {
		id := record.storedID(part)
		if id == 0 {
			continue
		}

		guid, err := d.guidOf(ctx, record.Record, part, id)
		switch {
		case errors.Is(err, ErrUnusableSchema):
			unusable = err
			record.shown[part].ID = id
			record.shown[part].GUIDUnknown = true
		case errors.Is(err, schemas.ErrNoRegistry):
			return record, err
		case err != nil:
			return record.Unidentified(), err
		case guid != [16]byte{}:
			record.shown[part].ID = id
			record.shown[part].GUID = guid
		}
	}
	return record, unusable
}

// storedID returns the id with which a part begins that is not decoded, or 0.
func (d Decoded) storedID(part schemas.Part) int32 {
	data, header := part.In(d.Record)
	if data == nil || d.shown[part].Form == schemas.AsJSON {
		return 0
	}

	name, _, _ := schemas.Split(data, header)
	return name.ID
}

// Unidentified returns the record as it is shown while the registry is unavailable: each id that has no
// GUID yet is listed as unknown.
func (d Decoded) Unidentified() Decoded {
	for _, part := range schemas.Parts {
		id := d.storedID(part)
		if id != 0 && d.shown[part].GUID == [16]byte{} {
			d.shown[part].ID = id
			d.shown[part].GUIDUnknown = true
		}
	}
	return d
}

// guidOf returns the GUID of the id with which a part begins, or zero if that is no schema's id. Other
// bytes can begin like an id, so one part of the topic must have fitted the schema.
func (d *Decoder) guidOf(ctx context.Context, r *kgo.Record, part schemas.Part, id int32) (guid [16]byte, _ error) {
	at := idInTopic{r.Topic, part, id}
	if known, has := d.identified[at]; has {
		return known, nil
	}
	if !d.isWorthAsking(ctx, encodedFor(r), id) {
		return guid, nil
	}

	result, err := d.decodePart(ctx, r, part)
	if err != nil {
		return guid, err
	}
	if result.shown.Form != schemas.AsJSON {
		d.noteUnknown(encodedFor(r), id)
		if result.schemaUnusable && !schemas.Has(result.fault, schemas.SchemaNotFound) {
			return guid, fmt.Errorf("%w %d: %v", ErrUnusableSchema, id, result.fault)
		}
		return guid, nil
	}

	if d.identified == nil {
		d.identified = map[idInTopic][16]byte{}
	}
	d.identified[at] = result.shown.GUID
	return result.shown.GUID, nil
}

// appendGUIDs adds the field that has the GUIDs, with null for one that is unknown.
func (d Decoded) appendGUIDs(out *bytes.Buffer) {
	guids := map[int32]*string{}
	for _, shown := range d.shown {
		switch {
		case shown.GUIDUnknown:
			guids[shown.ID] = nil
		case shown.ID != 0 && shown.GUID != [16]byte{}:
			guids[shown.ID] = new(schemas.Name{GUID: shown.GUID}.String())
		}
	}
	if len(guids) == 0 {
		return
	}

	object, _ := json.Marshal(guids) // numbers and strings cannot fail
	fmt.Fprintf(out, `,%q:%s`, schemas.GUIDsField, object)
}

// translate gives a part the id that its schema has in this registry, and returns shown with that id.
// That is 0 if the registry lacks the schema, and a chosen one takes its place.
func (e *LineEncoder) translate(ctx context.Context, r *kgo.Record, part schemas.Part, shown schemas.Shown) (schemas.Shown, error) {
	if shown.GUIDUnknown {
		return shown, &ForeignSchemaError{Part: part, ID: shown.ID, GUIDUnknown: true}
	}
	if shown.GUID == [16]byte{} {
		return shown, nil
	}

	id, err := e.idOf(ctx, shown)
	if err != nil {
		return shown, fmt.Errorf("the %s's schema: %w", part, err)
	}

	_, header := part.In(r)
	canBeReplaced := shown.Form == schemas.AsJSON && header == nil && e.parts[part].encoder != nil
	if id == 0 && !canBeReplaced {
		return shown, &ForeignSchemaError{Part: part, ID: shown.ID}
	}

	if id != shown.ID {
		replaceID(r, part, shown.Form, id)
	}
	shown.ID = id
	return shown, nil
}

// idOf returns the id that a line's schema has in this registry, or 0 if it has none.
func (e *LineEncoder) idOf(ctx context.Context, shown schemas.Shown) (int32, error) {
	// After an import a GUID may have several ids, and a copy within a cluster must keep its own.
	same, err := e.own.version(ctx, schemas.Name{ID: shown.ID})
	if err != nil && !isFinal(err) {
		return 0, err
	}
	if guid, _ := schemas.ParseGUID(same.GUID); err == nil && guid == shown.GUID {
		return shown.ID, nil
	}

	other, err := e.own.version(ctx, schemas.Name{GUID: shown.GUID})
	if schemas.Has(err, schemas.SchemaNotFound) {
		return 0, nil
	}
	return other.ID, err
}

// replaceID changes the id in a part's header, or else before its bytes, unless those are decoded.
func replaceID(r *kgo.Record, part schemas.Part, form schemas.Form, id int32) {
	prefix := schemas.AppendID(nil, id)

	for i, header := range slices.Backward(r.Headers) {
		if header.Key != schemas.Headers[part] || header.Value == nil {
			continue
		}
		if name, _, _ := schemas.Split(nil, header.Value); name.ID != 0 {
			r.Headers[i].Value = append(prefix, header.Value[len(prefix):]...)
		}
		return
	}

	if form != schemas.AsJSON {
		data, _ := part.In(r)
		set(r, part, append(prefix, data[len(prefix):]...))
	}
}

// ForeignSchemaError is the error for a line whose schema only another registry has.
type ForeignSchemaError struct {
	Part schemas.Part
	// ID is that in the other registry.
	ID int32
	// GUIDUnknown says that the other registry could not tell which schema that is.
	GUIDUnknown bool
}

// Error names the schema and the remedy.
func (e *ForeignSchemaError) Error() string {
	if e.GUIDUnknown {
		return fmt.Sprintf("the %s begins like schema id %d, and the cluster that it was read from could not tell which schema that is; "+
			"read it again once it can", e.Part, e.ID)
	}
	return fmt.Sprintf("the %s has schema %d of the cluster that it was read from, and this cluster lacks that schema; register it here", e.Part, e.ID)
}

// Unwrap makes it count as the registry's answer for an unknown id.
func (e *ForeignSchemaError) Unwrap() error {
	return schemas.Errorf(schemas.SchemaNotFound, "%s", e.Error())
}
