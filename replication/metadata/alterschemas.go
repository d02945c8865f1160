package metadata

import (
	"cmp"
	"math"
	"slices"
)

// AlterSchemas changes one subject of the registry. Its sender has parsed and compared the schemas.
// [Result.FirstID] is the id of the added version.
//
//	u64 seen | subject | configs | i32 version | u8 deleted | schema | u32 n, n x i32 delete
//	| u8 permanent | i32 last id | i64 max bytes
type AlterSchemas struct {
	// Seen is the Revision that the sender has checked. The result is ConfigsChanged if the subject, a
	// subject that Schema refers to, or the global settings have changed since.
	Seen uint64
	// Subject is empty for the global settings. Settings replace those that it has.
	Subject  string
	Settings map[string]string
	// Version, unless 0, is added with Schema. An ID of 0 asks for that of the same identity, or a
	// new one. A version that is there with that ID only takes Deleted.
	Version int32
	Deleted bool
	Schema  Schema
	// Delete has sorted numbers of versions. Unless Permanent, they stay readable.
	Delete    []int32
	Permanent bool
	// LastID raises [Registry.LastID].
	LastID int32
	// MaxBytes is the size beyond which the registry may not grow.
	MaxBytes int64
}

func (*AlterSchemas) number() number { return numberAlterSchemas }

func (a *AlterSchemas) fields(c *coder) {
	code64(c, &a.Seen)
	c.text(&a.Subject)
	c.configs(&a.Settings)
	code32(c, &a.Version)
	c.bool(&a.Deleted)
	codeSchema(c, &a.Schema)
	list(c, &a.Delete, 4, code32[int32])
	c.bool(&a.Permanent)
	code32(c, &a.LastID)
	code64(c, &a.MaxBytes)
}

// Alter returns a command for a subject that changes nothing yet.
func (r *Registry) Alter(subject string) *AlterSchemas {
	return &AlterSchemas{Seen: r.revision, Subject: subject, Settings: r.Subject(subject).Settings}
}

func (a *AlterSchemas) apply(d *draft) (result Result) {
	if d.TargetLevel() < SchemasLevel { // a snapshot of that level would lose them
		return reject(LevelTooLow, "schemas need cluster level %d", SchemasLevel)
	}
	r, before := &d.registry, d.registry.bytes
	for _, read := range append([]SchemaReference{{}, {Subject: a.Subject}}, a.Schema.References...) {
		if r.Subject(read.Subject).changed > a.Seen {
			return reject(ConfigsChanged, "the registry was changed meanwhile")
		}
	}
	s := r.Subject(a.Subject)
	s.Versions, s.Settings, s.changed = slices.Clone(s.Versions), a.Settings, d.index
	r.lastID, r.revision = max(r.lastID, a.LastID), d.index
	if a.Version != 0 {
		result = a.add(r, &s)
	} else if len(a.Delete) > 0 {
		result = a.delete(r, &s)
	}
	if r.putSubject(s); r.bytes > max(before, a.MaxBytes) {
		return reject(LimitReached, "the registry is full at %d bytes; delete versions permanently, or raise millrace.schemas.max.bytes", a.MaxBytes)
	}
	return result
}

func (a *AlterSchemas) add(r *Registry, to *Subject) Result {
	s, result := r.assignID(a.Schema)
	i, exists := to.find(a.Version)
	switch {
	case result.Code != OK:
	case exists && to.Versions[i].ID != s.ID:
		return reject(SchemaTaken, "version %d of subject %q is schema %d", a.Version, to.Name, to.Versions[i].ID)
	case exists:
		to.Versions[i].Deleted = a.Deleted
	default:
		at, _ := slices.BinarySearch(s.Subjects, to.Name)
		s.Subjects = slices.Insert(slices.Clip(s.Subjects), at, to.Name)
		to.Versions = slices.Insert(to.Versions, i, SchemaVersion{a.Version, s.ID, a.Deleted})
		r.putSchema(&s)
	}
	return result
}

// assignID returns the schema as the registry has it or will have it. The first text is kept.
func (r *Registry) assignID(s Schema) (Schema, Result) {
	chosen := s.ID != 0
	for _, hash := range s.hashes() {
		if ids := r.WithGUID(hash); len(ids) > 0 {
			if newest, _ := tableGet(r.schemas, schemaKey(ids[len(ids)-1])); newest.Identity != s.Identity {
				return s, reject(SchemaTaken, "the GUID is that of schema %d, which differs", newest.ID)
			} else if !chosen {
				s.ID = newest.ID
			}
		}
	}
	if s.ID == 0 && r.lastID == math.MaxInt32 {
		return s, reject(LimitReached, "all schema ids are used, up to %d; a new schema needs the mode IMPORT, and a free id of your choice", r.lastID)
	}
	s.ID = cmp.Or(s.ID, r.lastID+1)
	switch old, used := tableGet(r.schemas, schemaKey(s.ID)); {
	case !used:
	case old.Identity != s.Identity:
		return s, reject(SchemaTaken, "id %d is or was another schema, and an id never changes its meaning", s.ID)
	case len(old.Subjects) > 0:
		s = *old
	default:
		s.GUID = old.GUID
	}
	return s, Result{FirstID: int64(s.ID)}
}

func (a *AlterSchemas) deletes(v SchemaVersion) bool {
	_, found := slices.BinarySearch(a.Delete, v.Number)
	return found
}

func (a *AlterSchemas) delete(r *Registry, from *Subject) Result {
	for name, v := range r.Referrers(from.Name, a.Delete...) {
		if (a.Permanent || !v.Deleted) && (name != from.Name || !a.deletes(v)) {
			return reject(SchemaReferenced, "schema %d refers to subject %q; delete that first, in the same way", v.ID, from.Name)
		}
	}
	for i, v := range from.Versions {
		if !a.deletes(v) {
			continue
		}
		if from.Versions[i].Deleted = true; a.Permanent {
			s := *r.Schema(v.ID)
			at := slices.Index(s.Subjects, from.Name)
			if s.Subjects = slices.Concat(s.Subjects[:at], s.Subjects[at+1:]); len(s.Subjects) == 0 {
				s = Schema{ID: s.ID, GUID: s.GUID, Identity: s.Identity}
			}
			r.putSchema(&s)
		}
	}
	if a.Permanent {
		from.Versions = slices.DeleteFunc(from.Versions, a.deletes)
	}
	return Result{}
}
