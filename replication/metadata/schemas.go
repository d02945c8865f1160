package metadata

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
)

// SchemaReference names a version that a schema imports.
type SchemaReference struct {
	// Name is what the schema's text calls it.
	Name string
	// Subject and Version say where it is registered.
	Subject string
	Version int32
}

// Schema is what an id of the registry means (docs/internals/schemas.md).
type Schema struct {
	// ID and GUID are the two names that records use.
	ID   int32
	GUID [16]byte
	// Identity is the hash of the normalized text and the references. It outlasts the text.
	Identity [32]byte
	// Type, Text and References are empty once no subject has the schema.
	Type, Text string
	References []SchemaReference
	// Subjects has the subject of each version with this id, sorted. It is not encoded.
	Subjects []string
}

// SchemaVersion is a schema's place in a subject.
type SchemaVersion struct {
	// Number counts from 1, and ID is the schema's.
	Number, ID int32
	// Deleted marks a soft deletion.
	Deleted bool
}

// Subject is a list of versions, with settings. The one without a name has the global settings.
type Subject struct {
	// Name is the subject's name.
	Name string
	// Versions are in the order of their numbers.
	Versions []SchemaVersion
	// Settings mean nothing to the state machine.
	Settings map[string]string

	changed uint64 // the index of the last change; for the global one, also of any subject's removal
}

func (s Subject) find(number int32) (int, bool) {
	return slices.BinarySearchFunc(s.Versions, number, func(v SchemaVersion, n int32) int { return cmp.Compare(v.Number, n) })
}

// Version returns a version, which may be soft-deleted.
func (s Subject) Version(number int32) (SchemaVersion, bool) {
	if i, ok := s.find(number); ok {
		return s.Versions[i], true
	}
	return SchemaVersion{}, false
}

// schemaEntryBytes is what an id, a version and a setting count towards the registry's size.
const schemaEntryBytes = 256

func (s Subject) size() int64 { return int64(len(s.Versions)+len(s.Settings)) * schemaEntryBytes }

func (s *Schema) size() int64 {
	size := schemaEntryBytes + len(s.Text)
	for _, r := range s.References {
		size += referenceSize + len(r.Name) + len(r.Subject)
	}
	return int64(size)
}

// Registry is the schema registry in a [View]. Callers must not change what it returns.
type Registry struct {
	schemas  table[*Schema] // by id
	hashes   table[[]int32] // sorted ids, by GUID and by the first half of the identity
	subjects table[Subject]
	lastID   int32
	revision uint64
	bytes    int64
}

// Registry returns the schema registry.
func (v *View) Registry() *Registry { return &v.registry }

// Revision returns the index of the last change.
func (r *Registry) Revision() uint64 { return r.revision }

// LastID returns the id above which new ones are assigned.
func (r *Registry) LastID() int32 { return r.lastID }

// Bytes returns the size that [AlterSchemas.MaxBytes] limits.
func (r *Registry) Bytes() int64 { return r.bytes }

func schemaKey(id int32) []byte { return binary.BigEndian.AppendUint32(nil, uint32(id)) }

// Schema returns the schema of an id, or nil unless a subject has it.
func (r *Registry) Schema(id int32) *Schema {
	if s, ok := tableGet(r.schemas, schemaKey(id)); ok && len(s.Subjects) > 0 {
		return s
	}
	return nil
}

// Schemas yields every id that was ever used, in order.
func (r *Registry) Schemas() iter.Seq[*Schema] { return tableValues(r.schemas) }

// WithGUID returns the ids of a GUID, which all mean the same. Only an import makes several.
func (r *Registry) WithGUID(guid [16]byte) []int32 {
	ids, _ := tableGet(r.hashes, guid[:])
	return ids
}

// Subject returns a subject, which is empty if it does not exist.
func (r *Registry) Subject(name string) Subject {
	s, _ := tableGet(r.subjects, []byte(name))
	s.Name = name
	return s
}

// Subjects yields the subjects in the order of their names.
func (r *Registry) Subjects() iter.Seq[Subject] { return tableValues(r.subjects) }

// Uses yields the subject and version of each place that a schema has.
func (r *Registry) Uses(s *Schema) iter.Seq2[string, SchemaVersion] {
	return func(yield func(string, SchemaVersion) bool) {
		for _, name := range slices.Compact(slices.Clone(s.Subjects)) {
			for _, v := range r.Subject(name).Versions {
				if v.ID == s.ID && !yield(name, v) {
					return
				}
			}
		}
	}
}

// Referrers yields the versions that refer to one of these versions, which must be sorted.
func (r *Registry) Referrers(subject string, versions ...int32) iter.Seq2[string, SchemaVersion] {
	meant := func(to SchemaReference) bool {
		_, found := slices.BinarySearch(versions, to.Version)
		return found && to.Subject == subject
	}
	return func(yield func(string, SchemaVersion) bool) {
		for s := range r.Schemas() {
			if !slices.ContainsFunc(s.References, meant) {
				continue
			}
			for name, v := range r.Uses(s) {
				if !yield(name, v) {
					return
				}
			}
		}
	}
}

func (s *Schema) hashes() [][16]byte { return [][16]byte{s.GUID, [16]byte(s.Identity[:])} }

func (r *Registry) putSchema(s *Schema) {
	if old, ok := tableGet(r.schemas, schemaKey(s.ID)); ok {
		r.bytes -= old.size()
	}
	r.schemas, r.bytes, r.lastID = tablePut(r.schemas, schemaKey(s.ID), s), r.bytes+s.size(), max(r.lastID, s.ID)
	for _, hash := range s.hashes() {
		ids := r.WithGUID(hash)
		if i, known := slices.BinarySearch(ids, s.ID); !known {
			r.hashes = tablePut(r.hashes, hash[:], slices.Insert(slices.Clip(ids), i, s.ID))
		}
	}
}

func (r *Registry) putSubject(s Subject) {
	if r.bytes += s.size() - r.Subject(s.Name).size(); s.Name != "" && s.size() == 0 {
		global := r.Subject("")
		r.subjects, global.changed = tableRemove(r.subjects, []byte(s.Name)), s.changed
		s = global
	}
	r.subjects = tablePut(r.subjects, []byte(s.Name), s)
}

// The least sizes of what is encoded.
const (
	referenceSize     = 4 + 4 + 4
	schemaSize        = 4 + 16 + 32 + 4 + 4 + 4
	schemaVersionSize = 4 + 4 + 1
	subjectSize       = 4 + 8 + 4 + 4
)

// codeSchema codes:
//
//	i32 id | 16 GUID | 32 identity | type | text | u32 n, n x (name, subject, i32 version)
func codeSchema(c *coder, s *Schema) {
	code32(c, &s.ID)
	c.fixed(s.GUID[:])
	c.fixed(s.Identity[:])
	c.text(&s.Type)
	if n := c.count(len(s.Text), 1); c.decoding { // it may be longer than MaxString
		s.Text = string(c.take(n))
	} else {
		c.buf = append(c.buf, s.Text...)
	}
	list(c, &s.References, referenceSize, func(c *coder, r *SchemaReference) {
		c.text(&r.Name)
		c.text(&r.Subject)
		code32(c, &r.Version)
	})
}

// registryBody is a Registry in a snapshot:
//
//	i32 last id | u64 revision | schemas
//	| subjects (name, u64 last change, configs, u32 n, n x (i32 version, i32 id, u8 deleted))
type registryBody struct {
	lastID   int32
	revision uint64
	schemas  []Schema
	subjects []Subject
}

func (r *Registry) body() registryBody {
	b := registryBody{lastID: r.lastID, revision: r.revision}
	for s := range r.Schemas() {
		b.schemas = append(b.schemas, *s)
	}
	for s := range r.Subjects() {
		s.Versions = slices.Clone(s.Versions) // coder.bool writes even while it encodes
		b.subjects = append(b.subjects, s)
	}
	return b
}

func (b *registryBody) code(c *coder) {
	code32(c, &b.lastID)
	code64(c, &b.revision)
	list(c, &b.schemas, schemaSize, codeSchema)
	list(c, &b.subjects, subjectSize, func(c *coder, s *Subject) {
		c.text(&s.Name)
		code64(c, &s.changed)
		c.configs(&s.Settings)
		list(c, &s.Versions, schemaVersionSize, func(c *coder, v *SchemaVersion) {
			code32(c, &v.Number)
			code32(c, &v.ID)
			c.bool(&v.Deleted)
		})
	})
}

// restore returns false if a key is there twice, or a version lacks its schema.
func (b *registryBody) restore(r *Registry) bool {
	r.lastID, r.revision = b.lastID, b.revision
	uses := map[int32][]string{}
	for _, s := range b.subjects {
		r.putSubject(s)
		for _, v := range s.Versions {
			uses[v.ID] = append(uses[v.ID], s.Name)
		}
	}
	for _, s := range b.schemas {
		s.Subjects = uses[s.ID]
		r.putSchema(&s)
		delete(uses, s.ID)
	}
	return len(uses) == 0 && tableSize(r.schemas) == len(b.schemas) && tableSize(r.subjects) == len(b.subjects)
}
