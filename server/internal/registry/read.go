package registry

import (
	"cmp"
	"encoding/base64"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/internal/schema/schemaformat"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// describe returns a version in the API's form.
func describe(state *metadata.Registry, subject string, v metadata.SchemaVersion) schemas.Version {
	s := state.Schema(v.ID)
	return schemas.Version{Subject: subject, Version: v.Number, ID: v.ID, Deleted: v.Deleted,
		GUID: schemas.Name{GUID: s.GUID}.String(), SchemaType: s.Type, Schema: s.Text, References: referencesOf(s)}
}

func referencesOf(s *metadata.Schema) (references []schemas.Reference) {
	for _, r := range s.References {
		references = append(references, schemas.Reference(r))
	}
	return references
}

// target returns the schema of a reference that is stored, or was checked.
func target(state *metadata.Registry, r schemas.Reference) *metadata.Schema {
	v, _ := state.Subject(r.Subject).Version(r.Version)
	return state.Schema(v.ID)
}

// finder resolves such references for schemas.Imports.
func finder(state *metadata.Registry) func(schemas.Reference) (schemas.Version, error) {
	return func(r schemas.Reference) (schemas.Version, error) {
		return describe(state, r.Subject, metadata.SchemaVersion{Number: r.Version, ID: target(state, r).ID}), nil
	}
}

func (r *Registry) parsed(state *metadata.Registry, id int32) (*schemaformat.Schema, error) {
	return r.cache.Parsed(describe(state, "", metadata.SchemaVersion{ID: id}), finder(state))
}

// asList returns parts so that JSON has them also if there are none.
func asList(parts []string) []string { return append([]string{}, parts...) }

// show is describe in the format that the request asks for, and with what is unchecked if it asks.
func (c *call) show(subject string, v metadata.SchemaVersion) (schemas.Version, error) {
	return c.showAs(c.query.Get("format"), subject, v)
}

// formatSerialized asks for a Protobuf schema as its descriptor in base64.
const formatSerialized = "serialized"

// showAs is show in a given format.
func (c *call) showAs(format, subject string, v metadata.SchemaVersion) (schemas.Version, error) {
	out := describe(c.state, subject, v)
	serialized := out.SchemaType == schemas.Protobuf && strings.EqualFold(format, formatSerialized)
	if !serialized && !c.flag("unchecked") {
		return out, nil
	}

	parsed, err := c.parsed(c.state, v.ID)
	unparsed, isUnparsed := errors.AsType[*schemacodec.UnparsedError](err)
	if c.flag("unchecked") && isUnparsed {
		out.Unchecked = asList(unparsed.Unchecked())
	} else if c.flag("unchecked") && err == nil {
		out.Unchecked = asList(parsed.Unchecked())
	}

	switch {
	case !serialized, isUnparsed && isBase64(out.Schema):
		return out, nil
	case err != nil:
		return out, err
	}
	out.Schema = parsed.Serialized()
	return out, nil
}

func isBase64(text string) bool {
	_, err := base64.StdEncoding.DecodeString(text)
	return err == nil
}

// showSent is show for a version of the schema that the request has sent. Its sender needs only the
// id, so source that has no descriptor stays source.
func (c *call) showSent(s *candidate, v metadata.SchemaVersion) (schemas.Version, error) {
	format := c.query.Get("format")
	if format == "" && isBase64(s.Schema) {
		// A client that sends descriptors caches the response for its deserializer, which reads no source.
		format = formatSerialized
	}

	out, err := c.showAs(format, c.subject, v)
	if errors.As(err, new(*schemacodec.UnparsedError)) {
		return out, nil
	}
	return out, err
}

// versions returns those of a subject, with or without the soft-deleted ones. None is an error.
func (c *call) versions(subject string, deleted bool) ([]metadata.SchemaVersion, error) {
	all := slices.DeleteFunc(slices.Clone(c.state.Subject(subject).Versions), func(v metadata.SchemaVersion) bool { return v.Deleted && !deleted })
	if len(all) == 0 {
		return nil, schemas.Errorf(schemas.SubjectNotFound, "Subject '%s' not found.", subject) // some clients match this text
	}
	return all, nil
}

func numbers(versions []metadata.SchemaVersion) (all []int32) {
	for _, v := range versions {
		all = append(all, v.Number)
	}
	return all
}

// version finds a version by its number, or "latest".
func (c *call) version(subject, text string, deleted bool) (v metadata.SchemaVersion, err error) {
	number, ok := schemas.ParseVersion(text)
	if !ok {
		return v, schemas.Errorf(schemas.InvalidVersion, "version %.40q: want a number from 1, or latest", text)
	}
	all, err := c.versions(subject, deleted)
	if err != nil {
		return v, err
	} else if isLatest(text) {
		return all[len(all)-1], nil
	} else if v, exists := c.state.Subject(subject).Version(number); exists && (deleted || !v.Deleted) {
		return v, nil
	}
	return v, schemas.Errorf(schemas.VersionNotFound, "Version %d not found.", number)
}

func isLatest(text string) bool {
	number, _ := schemas.ParseVersion(text)
	return number == schemas.Latest
}

func (c *call) byVersion() (any, error) {
	v, err := c.version(c.subject, c.item, c.flag("deleted"))
	if !c.granted(c.subject) && (err != nil || isLatest(c.item) || !imported(c.state, c.granted)[place{c.subject, v.Number}]) {
		err = cmp.Or(c.need(acl.Describe, c.subject), err)
	}
	if err != nil {
		return nil, err
	}
	return c.show(c.subject, v)
}

// schema returns one of the schemas that the caller may read, and a subject that allows it.
func (c *call) schema(ids ...int32) (s *metadata.Schema, subject string, err error) {
	for _, id := range ids {
		if s = c.state.Schema(id); s != nil {
			if subject, err = c.needSchema(s); err == nil {
				return s, subject, nil
			}
		}
	}
	return nil, "", cmp.Or[error](err, schemas.Errorf(schemas.SchemaNotFound, "Schema %.40s not found", c.item))
}

func (c *call) id() int32 {
	if id, err := strconv.ParseInt(c.item, 10, 32); err == nil {
		return int32(id)
	}
	return 0
}

func (c *call) byID() (any, error) { return c.showOne(c.id()) }

func (c *call) byGUID() (any, error) {
	if guid, ok := schemas.ParseGUID(c.item); ok {
		return c.showOne(c.state.WithGUID(guid)...)
	}
	return c.showOne()
}

func (c *call) showOne(ids ...int32) (any, error) {
	s, subject, err := c.schema(ids...)
	if err != nil {
		return nil, err
	}
	if asked := c.query.Get("subject"); slices.Contains(s.Subjects, asked) && c.sees(asked) {
		subject = asked
	}
	var last metadata.SchemaVersion
	for _, v := range c.state.Subject(subject).Versions {
		if v.ID == s.ID {
			last = v
		}
	}
	return c.show(subject, last)
}

func (c *call) placesOfID() (all []place, err error) {
	s, _, err := c.schema(c.id())
	if err != nil {
		return nil, err
	}
	for subject, v := range c.state.Uses(s) {
		if (!v.Deleted || c.flag("deleted")) && c.sees(subject) {
			all = append(all, place{subject, v.Number})
		}
	}
	return all, nil
}

func (c *call) versionsOfID() (any, error) {
	all, err := c.placesOfID()
	return page(c, all), err
}

func (c *call) subjectsOfID() (any, error) {
	all, err := c.placesOfID()
	var subjects []string
	for _, p := range all {
		subjects = append(subjects, p.Subject)
	}
	return page(c, slices.Compact(subjects)), err
}

func (c *call) referencedBy() (any, error) {
	// A number may name a soft-deleted version. As in every read, latest does so only on request.
	v, err := c.version(c.subject, c.item, !isLatest(c.item) || c.flag("deleted"))

	var ids []int32
	for subject, by := range c.state.Referrers(c.subject, v.Number) {
		if !by.Deleted && c.sees(subject) {
			ids = append(ids, by.ID)
		}
	}
	return page(c, slices.Compact(ids)), err
}

func (c *call) listVersions() (any, error) {
	only := c.flag("deletedOnly")
	all, err := c.versions(c.subject, only || c.flag("deleted"))
	return page(c, numbers(slices.DeleteFunc(all, func(v metadata.SchemaVersion) bool { return only && !v.Deleted }))), err
}

// selects applies the parameter subjectPrefix, which may begin with all contexts, and the ACLs.
func (c *call) selects(subject string) bool {
	prefix := strings.TrimPrefix(strings.TrimPrefix(c.query.Get("subjectPrefix"), ":*:"), schemas.DefaultContext)
	return strings.HasPrefix(subject, prefix) && c.sees(subject)
}

func isLive(s metadata.Subject) bool {
	return slices.ContainsFunc(s.Versions, func(v metadata.SchemaVersion) bool { return !v.Deleted })
}

func (c *call) subjects() (names []string) {
	only, deleted := c.flag("deletedOnly"), c.flag("deleted")
	for s := range c.state.Subjects() {
		if len(s.Versions) > 0 && (isLive(s) != only || deleted && !only) && c.selects(s.Name) {
			names = append(names, s.Name)
		}
	}
	return names
}

func (c *call) listSubjects() (any, error) { return page(c, c.subjects()), nil }

// maxListBytes bounds a list of schemas, since thousands of subjects can share one large text.
const maxListBytes = 16 << 20

func (c *call) listSchemas() (any, error) {
	var places []place
	for _, subject := range c.subjects() {
		versions, _ := c.versions(subject, c.flag("deleted"))
		for i, v := range versions {
			if i == len(versions)-1 || !c.flag("latestOnly") {
				places = append(places, place{subject, v.Number})
			}
		}
	}
	all, size := []schemas.Version{}, 0
	for _, p := range page(c, places) {
		v, _ := c.state.Subject(p.Subject).Version(p.Version)
		shown := describe(c.state, p.Subject, v)
		for _, r := range shown.References {
			size += len(r.Name) + len(r.Subject) + len(`{"name":"","subject":"","version":1},`)
		}
		if all, size = append(all, shown), size+len(shown.Schema); size > maxListBytes {
			return nil, schemas.Errorf(schemas.TooLarge, "the list has more than %d MiB; ask for parts with offset and limit", maxListBytes>>20)
		}
	}
	return all, nil
}
