package schemacopy

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacodec"
)

// Unchecked is a version with parts that no record is checked against.
type Unchecked struct {
	Subject string   `json:"subject"`
	Version int32    `json:"version"`
	ID      int32    `json:"id"`
	Parts   []string `json:"parts"`
}

// planRemovals removes a mirror's copies of versions that the source no longer has, each before those
// that it refers to. A version stays while one that stays refers to it.
func (p *planner) planRemovals() {
	referenced := map[schemas.Place]bool{}
	for _, v := range slices.Backward(p.target.ordered) {
		if p.follows(v.Subject) && p.isGoneFromSource(v) && !referenced[v.Place()] {
			removal := schemas.Entry{Version: schemas.Version{Subject: v.Subject, Version: v.Version}, Remove: true}
			p.steps = append(p.steps, removal)
			delete(p.target.at, v.Place())
			continue
		}

		for _, r := range v.References {
			referenced[r.Place()] = true
		}
	}
}

// isGoneFromSource reports whether the source is known to have deleted a version permanently.
func (p *planner) isGoneFromSource(v schemas.Version) bool {
	if inSource, exists := p.source.at[v.Place()]; exists {
		// It may have used the number again since.
		return inSource.ID != v.ID
	}

	// A source that hides some subjects may be hiding this one.
	return p.source.Hidden == 0
}

// planVersions plans each version after those that it refers to.
func (p *planner) planVersions() {
	for _, v := range p.versionsInOrder() {
		stored, identity, err := p.identify(v)
		if err != nil && !p.ForRecords {
			// An import goes on without it. A restore or mirror would copy records that nobody can read.
			p.LeftOut = append(p.LeftOut, omit(v, wholeVersion, err.Error()))
			continue
		}
		if err == nil {
			p.identities[v.Place()] = identity
			err = p.planVersion(stored, identity)
		}
		if err != nil {
			p.clashf("%s: %v", v, err)
		}
	}
}

// versionsInOrder returns the source's versions in the order of their steps.
func (p *planner) versionsInOrder() []schemas.Version {
	if !p.Partial {
		return p.source.ordered
	}

	// A new subject gets its latest version first. If the copy is interrupted, the next one finds the
	// subject, and would keep an older version as its latest.
	latest := latestNumbers(p.source.Versions)
	var first []schemas.Version
	for _, v := range p.source.Versions {
		if !p.target.has[v.Subject] && v.Version == latest[v.Subject] {
			first = append(first, v)
		}
	}
	return p.source.inOrderOfReferences(slices.Concat(first, p.source.Versions))
}

// identify returns a version as the target will store it, and its identity. It parses the text, unless
// the source is a cluster that has done that.
func (p *planner) identify(v schemas.Version) (_ schemas.Version, identity [32]byte, _ error) {
	if known := p.source.Meanings[v.ID].Identity; len(known) == len(identity) {
		return v, [32]byte(known), nil
	}
	if v.ID <= 0 || v.Version <= 0 {
		return v, identity, errors.New("it needs an id and a version from 1")
	}
	if err := cmp.Or(schemas.CheckSubject(v.Subject), v.Check()); err != nil {
		return v, identity, err
	}
	for _, r := range v.References {
		if other, exists := p.source.at[r.Place()]; exists && other.Type() != v.Type() {
			return v, identity, fmt.Errorf("it is %.20s, and refers to %s, which is %.20s", v.Type(), other, other.Type())
		}
	}

	copied, err := schemacodec.ParseCopied(v, p.findInSource, func(r schemas.Reference) [32]byte { return p.identities[r.Place()] })
	if err != nil {
		return v, identity, err
	}
	if len(copied.Unchecked) > 0 {
		p.Unchecked = append(p.Unchecked, Unchecked{v.Subject, v.Version, v.ID, copied.Unchecked})
	}
	p.storedTexts[v.ID] = copied.Text
	return v, copied.IdentityFor(p.target.Meanings[v.ID].Identity), nil
}

func (p *planner) findInSource(r schemas.Reference) (schemas.Version, error) {
	if _, planned := p.identities[r.Place()]; !planned {
		return schemas.Version{}, fmt.Errorf("it refers to version %d of subject %q, which is missing or cannot be copied", r.Version, r.Subject)
	}
	return p.source.at[r.Place()], nil
}

// planVersion adds the step for a version, if it needs one. It fails for a clash.
func (p *planner) planVersion(v schemas.Version, identity [32]byte) error {
	if there, exists := p.target.at[v.Place()]; exists && there.ID != v.ID && p.ForRecords {
		v = p.renumber(v)
	}
	meaning := schemas.Meaning{
		GUID:     cmp.Or(strings.ToLower(v.GUID), schemas.Name{GUID: [16]byte(identity[:])}.String()),
		Identity: identity[:],
	}
	if err := p.checkMeaning(v, meaning); err != nil {
		return err
	}

	there, exists := p.target.at[v.Place()]
	switch {
	case exists && there.ID != v.ID:
		return fmt.Errorf("it has id %d, and in the target %d", v.ID, there.ID)
	case exists:
		p.keepVersion(v, there, meaning)
	case slices.ContainsFunc(v.References, func(r schemas.Reference) bool { return p.displaced[r.Place()] }):
		return errors.New("it refers to a version that is another schema in the target")
	default:
		p.addVersion(v, meaning)
	}
	return nil
}

// renumber returns a version of the source whose number is taken in the target, with the number that it
// has or gets there.
func (p *planner) renumber(v schemas.Version) schemas.Version {
	p.displaced[v.Place()] = true

	for _, there := range p.target.Versions {
		if there.Subject == v.Subject && p.target.at[there.Place()].ID == v.ID {
			// The subject has this id under another number, as after an earlier copy.
			v.Version = there.Version
			v.Deleted = there.Deleted
			return v
		}
	}

	// It is soft-deleted, so that the subject's latest version stays the same.
	v.Version = p.freeNumber(v.Subject)
	v.Deleted = true
	p.target.Versions = append(p.target.Versions, v)
	p.notef("id %d becomes the soft-deleted %s, since its number is taken", v.ID, v)
	return v
}

// freeNumber returns the number after all versions that a subject has on either side.
func (p *planner) freeNumber(subject string) int32 {
	var highest int32
	for _, v := range slices.Concat(p.target.Versions, p.source.Versions) {
		if v.Subject == subject {
			highest = max(highest, v.Version)
		}
	}
	return highest + 1
}

// checkMeaning fails if the version's id or GUID means something else in the target.
func (p *planner) checkMeaning(v schemas.Version, meaning schemas.Meaning) error {
	there, used := p.target.Meanings[v.ID]
	ofGUID := p.guids[meaning.GUID]
	switch {
	case used && !bytes.Equal(there.Identity, meaning.Identity):
		return fmt.Errorf("its id %d is or was another schema in the target", v.ID)
	case used && v.GUID != "" && meaning.GUID != there.GUID:
		return fmt.Errorf("its id %d has another GUID in the target", v.ID)
	case ofGUID != nil && !bytes.Equal(ofGUID, meaning.Identity):
		return errors.New("its GUID is that of another schema")
	}
	return nil
}

// keepVersion plans for a version that the target has, although only one side may have soft-deleted it.
func (p *planner) keepVersion(v, there schemas.Version, meaning schemas.Meaning) {
	p.Present++
	switch {
	case there.Deleted == v.Deleted:
	case p.follows(v.Subject):
		p.steps = append(p.steps, schemas.Entry{Version: v, Identity: meaning.Identity})
	case there.Deleted:
		p.notef("%s stays soft-deleted, as it is in the target; its records can be read, and for producers to find it, register it again", v)
	case !p.ForRecords:
		// Since an earlier import, the source has deleted it, or has given its subject a rule that encrypts.
		p.notef("%s stays live, although a first import would bring it soft-deleted; delete it if no producer should find it", v)
	}
}

// addVersion adds the step for a version that the target lacks.
func (p *planner) addVersion(v schemas.Version, meaning schemas.Meaning) {
	switch {
	case v.Deleted:
	case p.wasDeleted(v):
		v.Deleted = true
		p.notef("%s was deleted permanently in the target; it comes back soft-deleted, so that its records can be read", v)
	case p.Partial && p.target.has[v.Subject] && v.Version > p.latest[v.Subject]:
		v.Deleted = true
		p.notef("%s comes soft-deleted, so that its records can be read, and the subject keeps its latest version", v)
	}

	p.Added++
	p.steps = append(p.steps, schemas.Entry{Version: v, Identity: meaning.Identity})

	p.growth += schemas.EntryBytes
	if _, used := p.target.Meanings[v.ID]; !used {
		p.target.Meanings[v.ID], p.guids[meaning.GUID] = meaning, meaning.Identity
		p.growth += schemas.EntryBytes
	}
	if !p.withText[v.ID] {
		p.withText[v.ID] = true
		v.Schema = cmp.Or(p.storedTexts[v.ID], v.Schema)
		p.growth += v.TextBytes()
	}
}

// idState is what the target has done with an id before the copy.
type idState int

const (
	idUnused  idState = iota
	idInUse           // a subject has it, or may have it without the caller seeing that
	idDeleted         // its last version was deleted permanently
)

func idStates(target *schemas.Dump) map[int32]idState {
	unlisted := idDeleted
	if target.Hidden > 0 {
		unlisted = idInUse
	}

	states := map[int32]idState{}
	for id := range target.Meanings {
		states[id] = unlisted
	}
	for _, v := range target.Versions {
		states[v.ID] = idInUse
	}
	return states
}

// wasDeleted reports whether the target's owners have deleted a version permanently, so that a copy
// which is made for the sake of records must not make it current again.
func (p *planner) wasDeleted(v schemas.Version) bool {
	_, exists := p.target.at[v.Place()]
	if exists || !p.ForRecords || p.follows(v.Subject) {
		return false
	}

	switch p.ids[v.ID] {
	case idDeleted:
		return true
	case idInUse:
		// Another subject has the same schema. In another cluster, an interrupted copy may have brought that.
		return p.SameCluster && p.target.Hidden == 0
	}
	return false
}

// deletedSubjects returns the subjects of the source that the target has deleted permanently.
func (p *planner) deletedSubjects() map[string]bool {
	deleted := map[string]bool{}
	for _, v := range p.source.ordered {
		soFar, seen := deleted[v.Subject]
		deleted[v.Subject] = (soFar || !seen) && p.wasDeleted(v)
	}
	return deleted
}
