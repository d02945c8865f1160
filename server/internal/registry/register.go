package registry

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schemacodec"
	"github.com/millrace/millrace/internal/schemaformat"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// candidate is a schema that a client has sent.
type candidate struct {
	schemas.Version
	parsed   *schemaformat.Schema
	identity [32]byte
	// flaw is why only an import may add it. It is still found where it is registered.
	flaw error
}

func (c *call) readCandidate() (*candidate, error) {
	var v schemas.Version
	if err := c.decode(&v); err != nil {
		return nil, err
	}
	return c.parse(v)
}

func (c *call) parse(v schemas.Version) (*candidate, error) {
	s := &candidate{Version: v}
	if v.Schema == "" {
		return nil, schemas.Errorf(schemas.InvalidSchema, `the schema is empty; its text goes into a string: {"schema": "..."}`)
	} else if err := cmp.Or(v.Check(), c.resolve(s)); err != nil {
		return nil, err
	}
	live, _ := c.versions(c.subject, false)
	for _, known := range live { // a producer that starts need not wait for the workers
		if stored := c.state.Schema(known.ID); stored.Text == v.Schema && stored.Type == v.Type() && slices.Equal(describe(c.state, "", known).References, s.References) {
			parsed, err := c.parsed(c.state, known.ID)
			return &candidate{Version: v, parsed: parsed, identity: stored.Identity}, err
		}
	}
	imports, err := schemas.Imports(s.References, finder(c.state))
	if err != nil {
		return nil, err
	}
	return s, c.work(func() (err error) {
		if s.parsed, err = schemacodec.Parse(v, imports, false); err != nil {
			s.flaw = err
			if s.parsed, err = schemacodec.Parse(v, imports, true); err != nil {
				return s.flaw
			}
		}
		s.identity = schemacodec.Identity(s.parsed, s.References, finder(c.state), func(r schemas.Reference) [32]byte { return target(c.state, r).Identity })
		return nil
	})
}

// resolve checks the references, and replaces the version -1 by the latest.
func (c *call) resolve(s *candidate) error {
	readable := sync.OnceValue(func() map[place]bool { return imported(c.state, c.granted) })
	for i, r := range s.References {
		r.Subject = strings.TrimPrefix(r.Subject, defaultContext)
		err := schemas.CheckSubject(r.Subject)
		if err == nil && !c.granted(r.Subject) && !readable()[place{r.Subject, r.Version}] {
			err = c.need(acl.Describe, r.Subject)
		}
		if err != nil {
			return err
		}
		v, err := c.version(r.Subject, fmt.Sprint(r.Version), r.Version > 0)
		if err != nil || v.Deleted {
			s.flaw = schemas.Errorf(schemas.InvalidSchema, "reference %.80q: subject %q has no version %d; register that first", r.Name, r.Subject, r.Version)
		}
		if err != nil {
			return s.flaw
		} else if other := c.state.Schema(v.ID).Type; other != s.Type() {
			return schemas.Errorf(schemas.InvalidSchema, "reference %.80q is %s, and the schema is %.20s", r.Name, other, s.Type())
		}
		s.References[i].Subject, s.References[i].Version = r.Subject, v.Number
	}
	return nil
}

// equal returns the version that means the same as a candidate, or the zero value. After an import
// there may be several: it prefers the same text, and then the newest.
func (c *call) equal(s *candidate, versions []metadata.SchemaVersion) (found metadata.SchemaVersion) {
	for _, v := range slices.Backward(versions) {
		if stored := c.state.Schema(v.ID); stored.Identity != s.identity || s.ID > 0 && s.ID != v.ID {
			continue
		} else if stored.Text == s.parsed.Text() {
			return v
		}
		found = cmp.Or(found, v)
	}
	return found
}

func (c *call) lookUp() (any, error) {
	versions, err := c.versions(c.subject, c.flag("deleted"))
	if err != nil {
		return nil, err
	}
	s, err := c.readCandidate()
	if err != nil {
		return nil, err
	} else if v := c.equal(s, versions); v.ID != 0 {
		return c.show(c.subject, v)
	}
	return nil, schemas.Errorf(schemas.SchemaNotFound, "Schema not found in subject '%s'", c.subject)
}

func (c *call) register() (any, error) {
	s, err := c.readCandidate()
	if err != nil {
		return nil, err
	}
	live, _ := c.versions(c.subject, false)
	asked, all, next := s.Version.Version, c.state.Subject(c.subject).Versions, int32(1)
	if v := c.equal(s, live); v.ID != 0 && (asked <= 0 || asked == v.Number) {
		return c.show(c.subject, v)
	}
	if len(all) > 0 {
		next = all[len(all)-1].Number + 1
	}
	s.Version.Version, s.Deleted = cmp.Or(max(asked, 0), next), false
	if err := c.admit(s, next, live); err != nil {
		return nil, err
	}
	if s.ID <= 0 { // a subject that had the schema keeps its id, of several that an import has brought
		s.ID = c.equal(s, all).ID
	}
	return c.add(s)
}

// admit decides by mode and compatibility whether a candidate may become a version.
func (c *call) admit(s *candidate, next int32, live []metadata.SchemaVersion) error {
	switch err, importing := c.checkWritable(), c.setting(schemas.Mode) == schemas.Import; {
	case err != nil:
		return err
	case importing && s.ID > 0:
		return c.need(acl.Alter, "")
	case importing:
		return schemas.Errorf(schemas.NotPermitted, "subject %q is in mode IMPORT, where a schema needs an id; give one, or set the mode READWRITE", c.subject)
	case s.ID > 0 || s.GUID != "":
		return schemas.Errorf(schemas.NotPermitted, "subject %q is not in mode IMPORT, which a chosen id or GUID needs", c.subject)
	case s.flaw != nil:
		return s.flaw
	case s.Version.Version != next:
		return schemas.Errorf(schemas.InvalidSchema, "the next version of subject %q is %d; leave the version out", c.subject, next)
	}
	reasons, err := c.compare(s, live)
	if len(reasons) > 0 {
		return schemas.Errorf(schemas.Incompatible, "the schema is incompatible with subject %q, whose compatibility is %s: %s",
			c.subject, c.setting(schemas.Compatibility), strings.Join(reasons, ". "))
	}
	return err
}

func (c *call) add(s *candidate) (any, error) {
	cmd := c.state.Alter(c.subject)
	if cmd.Version, cmd.Deleted = s.Version.Version, s.Deleted; cmd.Version <= 0 {
		return nil, schemas.Errorf(schemas.InvalidVersion, "version %d: want a number from 1 to %d", cmd.Version, math.MaxInt32)
	}
	cmd.Schema = metadata.Schema{ID: max(s.ID, 0), GUID: [16]byte(s.identity[:]), Identity: s.identity, Type: s.Type(), Text: s.parsed.Text()}
	if guid, chosen := schemas.ParseGUID(s.GUID); chosen {
		if old := c.state.Schema(s.ID); old != nil && !slices.Contains(c.state.WithGUID(guid), s.ID) {
			return nil, schemas.Errorf(schemas.NotPermitted, "id %d has another GUID, %s", s.ID, schemas.Name{GUID: old.GUID})
		}
		cmd.Schema.GUID = guid
	}
	for _, r := range s.References {
		cmd.Schema.References = append(cmd.Schema.References, metadata.SchemaReference(r))
	}
	id, err := c.commit(cmd, fmt.Sprint("version=", cmd.Version))
	if err != nil {
		return nil, err
	}
	if c.changes = append(c.changes, fmt.Sprint("id=", id)); c.state.Schema(id) == nil { // it is deleted already
		return schemas.Version{Subject: c.subject, Version: cmd.Version, ID: id}, nil
	}
	return c.show(c.subject, metadata.SchemaVersion{Number: cmd.Version, ID: id, Deleted: cmd.Deleted})
}

func (c *call) test() (any, error) {
	versions, _ := c.versions(c.subject, false)
	if c.item != "" && (len(versions) > 0 || !isLatest(c.item)) {
		v, err := c.version(c.subject, c.item, false)
		if schemas.Has(err, schemas.SubjectNotFound) {
			err = schemas.Errorf(schemas.VersionNotFound, "Version %s not found.", c.item)
		}
		if versions = []metadata.SchemaVersion{v}; err != nil {
			return nil, err
		}
	}
	s, err := c.readCandidate()
	var reasons []string
	if err == nil && c.equal(s, versions).ID == 0 {
		if err = s.flaw; err == nil {
			reasons, err = c.compare(s, versions)
		}
	}
	verdict := schemas.Verdict{Compatible: len(reasons) == 0}
	if c.flag("verbose") {
		verdict.Messages = append([]string{}, reasons...)
	}
	return verdict, err
}

// compare returns why a candidate breaks the subject's level with the newest version that it does.
func (c *call) compare(s *candidate, versions []metadata.SchemaVersion) (reasons []string, err error) {
	level, transitive := strings.CutSuffix(c.setting(schemas.Compatibility), "_TRANSITIVE")
	lenient := c.setting(schemas.Policy) == "LENIENT"
	check := func(reader, writer *schemaformat.Schema, readerName, writerName string) {
		names := strings.NewReplacer("the reader's schema", readerName, "the writer's schema", writerName)
		for _, reason := range schemaformat.Compare(reader, writer, lenient) {
			reasons = append(reasons, fmt.Sprintf("%s cannot read records of %s: %s", readerName, writerName, names.Replace(reason)))
		}
	}
	for i := len(versions) - 1; i >= 0 && level != "NONE"; i-- {
		err = c.work(func() error {
			old, err := c.parsed(c.state, versions[i].ID)
			name := fmt.Sprint("version ", versions[i].Number)
			if err == nil && level != "FORWARD" {
				check(s.parsed, old, "the new schema", name)
			}
			if err == nil && level != "BACKWARD" {
				check(old, s.parsed, name, "the new schema")
			}
			return cmp.Or(err, c.ctx.Err())
		})
		if err != nil || len(reasons) > 0 || !transitive {
			break
		}
	}
	return reasons, err
}
