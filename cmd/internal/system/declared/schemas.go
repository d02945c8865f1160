package declared

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/cmd/internal/yamlfile"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemaformat"
)

func (l *loader) readRegistry(section yamlfile.Node) {
	value, given := readFields(section, registryKeys)["compatibility"]
	if !given {
		return
	}

	l.system.Compatibility = &Setting{
		Entry: l.declare("the registry's", schemas.Compatibility, value.At),
		Value: value.OneOf(schemas.Choices[schemas.Compatibility]...),
	}
}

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

	if older, given := f["older"]; given {
		for _, version := range older.Entries() {
			l.readOlderVersion(s.Name, version)
		}
	}

	onlyLevel := s.Compatibility != nil && len(f) == 1
	if !s.Absent && !onlyLevel {
		s.Type, s.Text = readSchemaText(s.Name, entry, f)
		s.References = readReferences(f)
	}
	l.system.Schemas = append(l.system.Schemas, s)
}

func (l *loader) readOlderVersion(subject string, entry yamlfile.Node) {
	number, ok := schemas.ParseVersion(entry.Key)
	if !ok || number == schemas.Latest {
		entry.Faultf("%.80q is no version; the keys under older are numbers from 1", entry.Key)
		return
	}
	l.declare("version", fmt.Sprintf("%s:%d", subject, number), entry.At)

	f := readFields(entry, versionKeys)
	s := Schema{Entry: Entry{At: entry.At, Name: subject}, Number: number, References: readReferences(f)}
	s.Type, s.Text = readSchemaText(subject, entry, f)
	l.system.Schemas = append(l.system.Schemas, s)
}

// readReferences reads the key references. Each Subject may still end in a version.
func readReferences(f fields) (all []Reference) {
	references, given := f["references"]
	if !given {
		return nil
	}

	for _, r := range references.Entries() {
		all = append(all, Reference{Reference: schemas.Reference{Name: r.Key, Subject: r.Text()}})
	}
	return all
}

// readSchemaText returns the schema of an entry, from its file or its text.
func readSchemaText(subject string, entry yamlfile.Node, f fields) (schemaType, text string) {
	file, hasFile := f["file"]
	inline, hasText := f["text"]

	switch {
	case hasFile == hasText:
		entry.Faultf("subject %q needs either file, or type and text", subject)
	case hasText:
		text = inline.Text()
	default:
		path := file.Path()
		schemaType = SchemaTypeOf(path)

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
		entry.Faultf("the type of subject %q is not known; add type: avro, protobuf or json", subject)
	}

	if schemaclient.IsWrapped(text) {
		entry.Faultf(`the schema of %q is a message of the registry's API; use the text in its field "schema"`, subject)
	}
	return schemaType, text
}

// resolveReferences finds what each reference leads to, and puts the schemas into the order of registration.
func (l *loader) resolveReferences() {
	byPlace := map[schemas.Place]Schema{}
	for _, s := range l.system.Schemas {
		byPlace[s.Place()] = s
	}

	for _, s := range l.system.Schemas {
		for i, r := range s.References {
			s.References[i] = l.resolve(r.Reference, s, byPlace)
		}
	}

	sorted, stuck := sortSchemas(l.system.Schemas)
	if len(stuck) > 0 {
		l.Faultf(stuck[0].At, "the references of subject %q lead into a circle", stuck[0].Name)
	}
	l.system.Schemas = sorted
}

// resolve reads the target of a reference: a declared subject, or SUBJECT:VERSION.
func (l *loader) resolve(r schemas.Reference, referrer Schema, byPlace map[schemas.Place]Schema) Reference {
	isDeclared := func(r schemas.Reference) bool { return byPlace[r.Place()].Text != "" }
	if isDeclared(r) {
		return Reference{Reference: r, IsDeclared: true}
	}

	r, hasVersion := splitVersion(r)
	subject := byPlace[schemas.Place{Subject: r.Subject, Version: Latest}]
	if !hasVersion {
		l.Faultf(referrer.At, "%s refers to %q, whose schema is not declared; declare it, or write SUBJECT:VERSION", r.Name, r.Subject)
	} else if subject.Absent {
		l.Faultf(referrer.At, "%s refers to %q, which is absent", r.Name, r.Subject)
	}
	return Reference{Reference: r, IsDeclared: isDeclared(r)}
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

// sortSchemas puts each schema after its prerequisites. Those in or behind a circle are stuck.
func sortSchemas(all []Schema) (sorted, stuck []Schema) {
	needs := prerequisites(all)
	isSorted := map[schemas.Place]bool{}
	isWaiting := func(p schemas.Place) bool { return !isSorted[p] }

	for len(all) > 0 {
		stuck = nil
		for _, s := range all {
			if slices.ContainsFunc(needs[s.Place()], isWaiting) {
				stuck = append(stuck, s)
			} else {
				sorted = append(sorted, s)
				isSorted[s.Place()] = true
			}
		}

		if len(stuck) == len(all) {
			break
		}
		all = stuck
	}
	return sorted, stuck
}

// prerequisites returns for each schema the declared ones that it refers to, and the older ones of its subject.
func prerequisites(all []Schema) map[schemas.Place][]schemas.Place {
	older := map[string][]schemas.Place{}
	for _, s := range all {
		if s.IsOlder() {
			older[s.Name] = append(older[s.Name], s.Place())
		}
	}

	needs := map[schemas.Place][]schemas.Place{}
	for _, s := range all {
		var before []schemas.Place
		for _, r := range s.References {
			if r.IsDeclared {
				before = append(before, r.Place())
			}
		}
		for _, version := range older[s.Name] {
			if !s.IsOlder() || version.Version < s.Number {
				before = append(before, version)
			}
		}
		needs[s.Place()] = before
	}
	return needs
}

var typesByExtension = map[string]string{".avsc": schemas.Avro, ".proto": schemas.Protobuf, ".json": schemas.JSON}

// SchemaTypeOf returns the type of schema that the name of a file stands for, or "".
func SchemaTypeOf(path string) string { return typesByExtension[strings.ToLower(filepath.Ext(path))] }
