package registry

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// candidate is a schema that a client has sent, with its references resolved.
type candidate struct {
	schemas.Version
	// Copied is set by call.parse.
	schemacodec.Copied
	// flaw is why only an import may add it. It is still found where it is registered.
	flaw error
}

// identity returns the identity that the candidate gets as a new schema.
func (s *candidate) identity() [32]byte { return s.IdentityFor(nil) }

// readCandidate reads the request's body. It does not parse the schema yet.
func (c *call) readCandidate() (*candidate, error) {
	var v schemas.Version
	if err := c.decode(&v); err != nil {
		return nil, err
	}
	return c.newCandidate(v)
}

func (c *call) newCandidate(v schemas.Version) (*candidate, error) {
	if v.Schema == "" {
		return nil, schemas.Errorf(schemas.InvalidSchema, `the schema is empty; its text goes into a string: {"schema": "..."}`)
	}
	if err := v.Check(); err != nil {
		return nil, err
	}

	s := &candidate{Version: v}
	return s, c.resolve(s)
}

// resolve checks the references, and replaces the version -1 by the latest.
func (c *call) resolve(s *candidate) error {
	readable := sync.OnceValue(func() map[place]bool { return imported(c.state, c.granted) })
	for i, r := range s.References {
		r.Subject = strings.TrimPrefix(r.Subject, schemas.DefaultContext)
		err := schemas.CheckSubject(r.Subject)
		if err == nil && !c.granted(r.Subject) && !readable()[place{r.Subject, r.Version}] {
			err = c.need(acl.Describe, r.Subject)
		}
		if err != nil {
			return err
		}

		v, err := c.version(r.Subject, fmt.Sprint(r.Version), r.Version > 0)
		if err != nil {
			return schemas.Errorf(schemas.InvalidSchema, "reference %.80q: subject %q has no version %d; register that first", r.Name, r.Subject, r.Version)
		}
		if v.Deleted {
			s.flaw = schemas.Errorf(schemas.InvalidSchema, "reference %.80q: version %d of subject %q is soft-deleted; refer to a live one", r.Name, r.Version, r.Subject)
		}
		if other := c.state.Schema(v.ID).Type; other != s.Type() {
			return schemas.Errorf(schemas.InvalidSchema, "reference %.80q is %s, and the schema is %.20s", r.Name, other, s.Type())
		}
		s.References[i].Subject, s.References[i].Version = r.Subject, v.Number
	}
	return nil
}

// parse parses a candidate, unless that has been done. A text that the strict parser refuses gets a
// flaw, and fails only if not even an import could store it.
func (c *call) parse(s *candidate) error {
	if s.Text != "" {
		return nil
	}
	identityOf := func(r schemas.Reference) [32]byte { return target(c.state, r).Identity }

	return c.work(func() error {
		copied, refusal, err := schemacodec.ParseSent(s.Version, finder(c.state), identityOf)
		s.Copied = copied
		if refusal != nil {
			s.flaw = refusal
		}
		return err
	})
}

// find returns the one of some versions that equals a candidate, or the zero value. If there are
// several, it prefers the same text, then the same identity, and then the newest.
func (c *call) find(s *candidate, versions []metadata.SchemaVersion) (metadata.SchemaVersion, error) {
	var none metadata.SchemaVersion
	versions = slices.DeleteFunc(slices.Clone(versions), func(v metadata.SchemaVersion) bool { return s.ID > 0 && v.ID != s.ID })

	// A producer that starts need not wait for the workers.
	if v := c.withText(s, versions); v != none {
		return v, nil
	}

	if err := c.parse(s); err != nil {
		return none, err
	}
	if v := c.withIdentity(s, versions); v != none {
		return v, nil
	}
	return c.withLookupKey(s, versions)
}

// withText returns the newest version with the candidate's type, text and references.
func (c *call) withText(s *candidate, versions []metadata.SchemaVersion) metadata.SchemaVersion {
	for _, v := range slices.Backward(versions) {
		stored := c.state.Schema(v.ID)
		if stored.Text == s.Schema && stored.Type == s.Type() && slices.Equal(referencesOf(stored), s.References) {
			return v
		}
	}
	return metadata.SchemaVersion{}
}

// withIdentity returns a version with the identity of a parsed candidate. An import can bring several.
func (c *call) withIdentity(s *candidate, versions []metadata.SchemaVersion) (newest metadata.SchemaVersion) {
	for _, v := range slices.Backward(versions) {
		stored := c.state.Schema(v.ID)
		switch {
		case stored.Identity != s.identity():
		case stored.Text == s.Text:
			return v
		case newest.ID == 0:
			newest = v
		}
	}
	return newest
}

// withLookupKey returns the newest version that Confluent's registry takes for a parsed candidate,
// although its identity differs.
func (c *call) withLookupKey(s *candidate, versions []metadata.SchemaVersion) (found metadata.SchemaVersion, err error) {
	if s.Parsed == nil || len(versions) == 0 {
		return found, nil
	}

	err = c.work(func() error {
		key := s.Parsed.LookupKey()
		for _, v := range slices.Backward(versions) {
			if err := c.ctx.Err(); err != nil {
				return err
			}
			stored := c.state.Schema(v.ID)
			if stored.Type == s.Type() && mayStandFor(s.References, referencesOf(stored)) && c.lookupKey(c.state, v.ID) == key {
				found = v
				return nil
			}
		}
		return nil
	})
	return found, err
}

// mayStandFor reports whether a schema with the sent references can equal one with the stored: it has
// them all written out, or it names the same ones.
func mayStandFor(sent, stored []schemas.Reference) bool {
	if len(sent) == 0 {
		return true
	}
	if len(sent) != len(stored) {
		return false
	}

	for i := range sent {
		if !slices.Contains(stored, sent[i]) || !slices.Contains(sent, stored[i]) {
			return false
		}
	}
	return true
}

// lookupKey returns that of a stored schema, or zero if it does not parse. It keeps the keys, since a
// subject can have more versions than the cache of parsed schemas holds.
func (r *Registry) lookupKey(state *metadata.Registry, id int32) [32]byte {
	if key, known := r.lookupKeys.Load(id); known {
		return key.([32]byte)
	}

	var key [32]byte
	if parsed, err := r.parsed(state, id); err == nil {
		key = parsed.LookupKey()
	}
	r.lookupKeys.Store(id, key)
	return key
}
