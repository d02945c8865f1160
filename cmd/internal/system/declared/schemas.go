package declared

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/cmd/internal/schemafile"
	"github.com/millrace/millrace/cmd/internal/yamlfile"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemaformat"
)

func (l *loader) readSchema(entry yamlfile.Node) {
	s := Schema{Entry: l.declare("subject", entry.Key, entry.At)}
	if err := schemas.CheckSubject(s.Name); err != nil {
		l.Faultf(s.At, "%w", err)
	}

	f := readFields(entry, schemaKeys)
	s.Absent = f.isAbsent("subject")

	if value, given := f["compatibility"]; given {
		s.Compatibility = &Setting{Entry: Entry{At: value.At, Name: schemas.Compatibility, Absent: isReset(value)}}
		if !s.Compatibility.Absent {
			s.Compatibility.Value = value.OneOf(schemas.Choices[schemas.Compatibility]...)
		}
	}

	if references, given := f["references"]; given {
		for _, r := range references.Entries() {
			s.References = append(s.References, schemas.Reference{Name: r.Key, Subject: r.Text()})
		}
	}

	onlyLevel := s.Compatibility != nil && len(f) == 1
	if !s.Absent && !onlyLevel {
		s.Type, s.Text = readSchemaText(entry, f)
	}
	l.system.Schemas = append(l.system.Schemas, s)
}

// readSchemaText returns the schema of an entry, from its file or its text.
func readSchemaText(entry yamlfile.Node, f fields) (schemaType, text string) {
	file, hasFile := f["file"]
	inline, hasText := f["text"]

	switch {
	case hasFile == hasText:
		entry.Faultf("subject %q needs either file, or type and text", entry.Key)
	case hasText:
		text = inline.Text()
	default:
		path := file.Path()
		schemaType = schemafile.TypeOf(path)

		var err error
		text, err = yamlfile.ReadText(path, schemaformat.MaxSchemaBytes)
		if err != nil {
			file.Faultf("%s: %w", path, err)
			return "", ""
		}
	}

	if value, given := f["type"]; given {
		schemaType = value.OneOf(schemaTypes...)
	} else if schemaType == "" {
		entry.Faultf("the type of subject %q is not known; add type: avro, protobuf or json", entry.Key)
	}

	if schemaclient.IsWrapped(text) {
		entry.Faultf(`the schema of %q is a message of the registry's API; use the text in its field "schema"`, entry.Key)
	}
	return schemaType, text
}

// resolveReferences splits SUBJECT:VERSION, and puts each schema after those that it refers to.
func (l *loader) resolveReferences() {
	byName := map[string]Schema{}
	for _, s := range l.system.Schemas {
		byName[s.Name] = s
	}

	for _, s := range l.system.Schemas {
		for i, r := range s.References {
			resolved := byName[r.Subject].Text != ""
			if !resolved {
				r, resolved = splitVersion(r)
			}
			s.References[i] = r

			if !resolved {
				l.Faultf(s.At, "%s refers to %q, whose schema is not declared; declare it, or write SUBJECT:VERSION", r.Name, r.Subject)
			} else if byName[r.Subject].Absent {
				l.Faultf(s.At, "%s refers to %q, which is absent", r.Name, r.Subject)
			}
		}
	}

	sorted, stuck := sortSchemas(l.system.Schemas, func(schemas.Reference) bool { return true })
	if len(stuck) > 0 {
		// Subjects may refer to earlier versions of each other, which then exist already.
		sorted, stuck = sortSchemas(l.system.Schemas, func(r schemas.Reference) bool { return r.Version == 0 })
	}
	if len(stuck) > 0 {
		l.Faultf(stuck[0].At, "the references of subject %q lead into a circle", stuck[0].Name)
	}
	l.system.Schemas = sorted
}

// splitVersion moves the number of SUBJECT:VERSION into the reference's version, if there is one.
func splitVersion(r schemas.Reference) (_ schemas.Reference, hasVersion bool) {
	colon := strings.LastIndex(r.Subject, ":")
	number, ok := schemas.ParseVersion(r.Subject[colon+1:])
	if colon < 1 || !ok || number == schemas.Latest {
		return r, false
	}

	r.Subject = r.Subject[:colon]
	r.Version = number
	return r, true
}

// sortSchemas orders schemas by the references that count. Those in or behind a circle are stuck.
func sortSchemas(all []Schema, counts func(schemas.Reference) bool) (sorted, stuck []Schema) {
	waiting := map[string]bool{}
	for _, s := range all {
		waiting[s.Name] = true
	}
	blocks := func(r schemas.Reference) bool { return counts(r) && waiting[r.Subject] }

	for len(all) > 0 {
		stuck = nil
		for _, s := range all {
			if slices.ContainsFunc(s.References, blocks) {
				stuck = append(stuck, s)
			} else {
				sorted = append(sorted, s)
				delete(waiting, s.Name)
			}
		}

		if len(stuck) == len(all) {
			break
		}
		all = stuck
	}
	return sorted, stuck
}
