package recordtext

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

// decoderFields are the fields that only the line of a decoded record has.
var decoderFields = slices.Concat(schemas.IDFields[:], schemas.MessageFields[:], []string{schemas.AvroJSONField, schemas.FaultField, schemas.GUIDsField})

// shown reads what a line says about the schemas of its key and value.
func (f jsonFields) shown() (both [2]schemas.Shown, err error) {
	avroJSON := f.get(schemas.AvroJSONField)
	if !isNull(avroJSON) && jsonKind(avroJSON) != "a boolean" {
		return both, fmt.Errorf("%q is %.40s, want true or false", schemas.AvroJSONField, avroJSON)
	}

	for _, part := range schemas.Parts {
		both[part], err = f.shownPart(part, string(avroJSON) == "true")
		if err != nil {
			return both, err
		}
	}
	return both, nil
}

// shownPart is shown for one part.
func (f jsonFields) shownPart(part schemas.Part, avroJSON bool) (schemas.Shown, error) {
	idField, messageField := schemas.IDFields[part], schemas.MessageFields[part]
	id := f.get(idField)
	message := f.get(messageField)

	switch {
	case isNull(id) && !isNull(message):
		return schemas.Shown{}, fmt.Errorf("%q needs %q", messageField, idField)
	case id == nil:
		return schemas.Shown{Form: schemas.Unstated}, nil
	case isNull(id):
		return schemas.Shown{Form: schemas.AsStored}, nil
	}

	number, err := strconv.ParseInt(strings.TrimSuffix(string(id), ".0"), 10, 32) // pandas writes 2.0
	if err != nil || number <= 0 {
		return schemas.Shown{}, fmt.Errorf("%q is %.40s, want the id of a schema, or null", idField, id)
	}

	name, err := jsonBytes(message)
	if err != nil {
		return schemas.Shown{}, fmt.Errorf("%s: %w", messageField, err)
	}
	return schemas.Shown{Form: schemas.AsJSON, ID: int32(number), Message: string(name), AvroJSON: avroJSON}, nil
}

// content returns a key or a value. One that was decoded stays JSON: there a string keeps its quotes,
// and null is a value of its schema, not a tombstone.
func (f jsonFields) content(shown schemas.Shown, name, encodedBy string) ([]byte, error) {
	if shown.Form == schemas.AsJSON {
		return f.get(name), nil
	}
	return f.bytes(name, encodedBy)
}

// readGUIDs gives each part of r the GUID that the line has for its schema's id.
func (f jsonFields) readGUIDs(r *Input) error {
	field := f.get(schemas.GUIDsField)
	if isNull(field) {
		return nil
	}

	malformed := func() error {
		return fmt.Errorf("%q is %.60s, want an object with a GUID for each id", schemas.GUIDsField, field)
	}
	var guids map[int32]*string
	if json.Unmarshal(field, &guids) != nil {
		return malformed()
	}

	for _, part := range schemas.Parts {
		id := r.schemaID(part)
		text, isListed := guids[id]
		if id == 0 || !isListed {
			continue
		}

		r.Shown[part].ID = id
		if text == nil {
			r.Shown[part].GUIDUnknown = true
			continue
		}

		guid, isValid := schemas.ParseGUID(*text)
		if !isValid {
			return malformed()
		}
		r.Shown[part].GUID = guid
	}
	return nil
}

// schemaID returns the id that a decoded part states, or that the bytes of another begin with, or 0.
func (r *Input) schemaID(part schemas.Part) int32 {
	if r.Shown[part].Form == schemas.AsJSON {
		return r.Shown[part].ID
	}

	name, _, _ := schemas.Split(part.In(&r.Record))
	return name.ID
}
