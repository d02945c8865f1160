// Package schemacopy copies schemas into a cluster's registry with their ids, for import, restore and
// mirror. It finds every clash before it writes, and a copy that was interrupted can be repeated.
package schemacopy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schemacodec"
)

// Plan is what a copy writes.
type Plan struct {
	// Added counts the versions that the target lacks, and Present those that it has.
	Added   int `json:"added"`
	Present int `json:"present"`
	// Notes say what stays different, and what may surprise.
	Notes []string `json:"notes"`

	steps []schemas.Entry
}

// Clashes is the error of a copy that would change a meaning, or lose a part of one.
type Clashes []string

func (c Clashes) Error() string {
	text := "the schemas cannot be copied: " + c[0]
	if len(c) > 1 {
		text += fmt.Sprintf(" (and %d more)", len(c)-1)
	}
	return text
}

// side is one registry.
type side struct {
	*schemas.Dump
	at      map[schemas.Place]schemas.Version
	ordered []schemas.Version // each after what it refers to
	has     map[string]bool   // the subjects with versions
}

func newSide(d *schemas.Dump) side {
	s := side{Dump: d, at: map[schemas.Place]schemas.Version{}, has: map[string]bool{}}
	for _, v := range d.Whole() {
		s.at[v.Place()], s.has[v.Subject] = v, true
	}
	seen := map[schemas.Place]bool{}
	var visit func(schemas.Place)
	visit = func(p schemas.Place) {
		if v, exists := s.at[p]; exists && !seen[p] {
			seen[p] = true
			for _, r := range v.References {
				visit(r.Place())
			}
			s.ordered = append(s.ordered, v)
		}
	}
	for _, v := range d.Versions {
		visit(v.Place())
	}
	return s
}

type planner struct {
	Plan
	source, target side
	Options
	displaced  map[schemas.Place]bool // the target has another schema there
	identities map[schemas.Place][32]byte
	guids      map[string][]byte // the identity of each
	clashes    Clashes
}

// Options say what a copy is for.
type Options struct {
	// MirrorOf is empty, or the source's cluster id: the subjects that such a copy creates then follow
	// the source, with deletions and settings, until [Promote].
	MirrorOf string
	// ForRecords says that only the ids must stay. A version whose number is taken gets another.
	ForRecords bool
}

// New plans to add what the target lacks.
func New(ctx context.Context, source *schemas.Dump, target schemaclient.Client, o Options) (*Plan, error) {
	there, err := Read(ctx, target)
	if err != nil {
		return nil, err
	}
	p := planner{Plan: Plan{Notes: []string{}}, source: newSide(source), target: newSide(there), Options: o, displaced: map[schemas.Place]bool{},
		identities: map[schemas.Place][32]byte{}, guids: map[string][]byte{}}
	for _, m := range there.Meanings {
		p.guids[m.GUID] = m.Identity
	}
	p.planRemovals()
	p.planSettings()
	for _, v := range p.source.ordered {
		if err := p.planVersion(v); err != nil {
			p.clashes = append(p.clashes, fmt.Sprintf("%s: %v", v, err))
		}
	}
	p.planIDs()
	if len(p.clashes) > 0 {
		return nil, p.clashes
	}
	if source.Hidden > 0 {
		p.Notes = append(p.Notes, HiddenNote(source))
	}
	return &p.Plan, nil
}

// planIDs keeps the target from using an id that the source's records may name, now or later.
func (p *planner) planIDs() {
	var highest int32
	listed := map[int32]bool{}
	for _, v := range p.source.Versions {
		highest, listed[v.ID] = max(highest, v.ID), true
	}
	for _, id := range slices.Sorted(maps.Keys(p.source.Meanings)) {
		if there, used := p.target.Meanings[id]; used && !listed[id] && !bytes.Equal(there.Identity, p.source.Meanings[id].Identity) {
			p.clashes = append(p.clashes, fmt.Sprintf("id %d, which the source has deleted, is another schema in the target", id))
		}
		highest = max(highest, id)
	}
	behind := p.source.LastID > p.target.LastID
	if p.MirrorOf != "" { // by the counters, mirrors in both directions would raise each other without end
		behind = highest > p.target.LastID || p.target.LastID == 0
	}
	if last := schemas.AfterGap(max(highest, p.source.LastID)); (p.Added > 0 || behind) && p.target.LastID < last-schemas.IDGap/2 {
		p.steps = slices.Insert(p.steps, 0, schemas.Entry{LastID: last})
	}
}

// renumber returns where a version goes whose number is taken: to its id's place in the subject, or
// soft-deleted to a free number.
func (p *planner) renumber(v schemas.Version) schemas.Version {
	p.displaced[v.Place()], v.Deleted = true, true
	for _, other := range slices.Concat(p.target.Versions, p.source.Versions) {
		if other.Subject == v.Subject && p.target.at[other.Place()].ID == v.ID {
			v.Version, v.Deleted = other.Version, other.Deleted
			return v
		} else if other.Subject == v.Subject {
			v.Version = max(v.Version, other.Version+1)
		}
	}
	p.target.Versions = append(p.target.Versions, v)
	p.Notes = append(p.Notes, fmt.Sprintf("id %d becomes the soft-deleted %s, since its number is taken", v.ID, v))
	return v
}

// HiddenNote says that a dump is incomplete.
func HiddenNote(d *schemas.Dump) string {
	return fmt.Sprintf("subjects left out, since the user who read them may not describe them: %d", d.Hidden)
}

// follows reports whether the copy may change what the target has of a subject.
func (p *planner) follows(subject string) bool {
	if there := p.target.Settings[subject][schemas.MirrorOf]; there != "" {
		return there == p.MirrorOf
	}
	return p.MirrorOf != "" && subject != "" && !p.target.has[subject]
}

// planRemovals removes nothing that the source may merely be hiding.
func (p *planner) planRemovals() {
	needed := map[schemas.Place]bool{}
	for _, v := range slices.Backward(p.target.ordered) {
		now, exists := p.source.at[v.Place()]
		if p.follows(v.Subject) && now.ID != v.ID && (exists || p.source.Hidden == 0) && !needed[v.Place()] {
			p.steps = append(p.steps, schemas.Entry{Version: schemas.Version{Subject: v.Subject, Version: v.Version}, Remove: true})
			delete(p.target.at, v.Place())
			continue
		}
		for _, r := range v.References {
			needed[r.Place()] = true
		}
	}
}

func (p *planner) planSettings() {
	subjects := slices.Concat(slices.Collect(maps.Keys(p.source.has)), slices.Collect(maps.Keys(p.source.Settings)), slices.Collect(maps.Keys(p.target.Settings)))
	slices.Sort(subjects)
	for _, subject := range slices.Compact(subjects) {
		want, have := p.source.Settings[subject].With(schemas.Settings{schemas.MirrorOf: ""}), p.target.Settings[subject]
		switch inSource := p.source.has[subject] || len(want) > 0; {
		case p.follows(subject) && inSource:
			want = want.With(schemas.Settings{schemas.MirrorOf: p.MirrorOf})
		case p.follows(subject) && have[schemas.MirrorOf] != "" && p.source.Hidden == 0: // the source has removed it
		default:
			want = p.addedSettings(subject, want, have)
		}
		if maps.Equal(want, have) {
			continue
		}
		if err := cmp.Or(want.Check(), schemas.CheckSubject(cmp.Or(subject, "global"))); err != nil {
			p.clashes = append(p.clashes, fmt.Sprintf("%s: %v", nameOf(subject), err))
		}
		if mode := want[schemas.Mode]; mode != "" && mode != schemas.ReadWrite && mode != have[schemas.Mode] {
			p.Notes = append(p.Notes, fmt.Sprintf("%s gets the source's mode %s; to register there, see: millrace schema config --help", nameOf(subject), mode))
		}
		p.steps = append(p.steps, schemas.Entry{Version: schemas.Version{Subject: subject}, Settings: want})
	}
}

// addedSettings changes nothing where the target has schemas, since their owners rely on its settings.
func (p *planner) addedSettings(subject string, want, have schemas.Settings) schemas.Settings {
	all := want.With(have)
	if p.target.has[subject] || subject == "" && slices.ContainsFunc(p.target.Versions, func(v schemas.Version) bool { return !p.follows(v.Subject) }) {
		all = have
	} else if subject == "" && p.MirrorOf != "" && len(p.target.has) > 0 { // it has only copies
		all = want
	}
	for _, key := range slices.Sorted(maps.Keys(want)) {
		if all[key] != want[key] {
			p.Notes = append(p.Notes, fmt.Sprintf("%s keeps its %s; the source has %s", nameOf(subject), key, want[key]))
		}
	}
	return all
}

func nameOf(subject string) string {
	if subject == "" {
		return "the registry"
	}
	return fmt.Sprintf("subject %q", subject)
}

func (p *planner) planVersion(v schemas.Version) error {
	identity, err := p.identify(v)
	if err != nil {
		return err
	}
	guid := cmp.Or(strings.ToLower(v.GUID), schemas.Name{GUID: [16]byte(identity[:])}.String())
	meaning, used := p.target.Meanings[v.ID]
	there, exists := p.target.at[v.Place()]
	if p.identities[v.Place()] = identity; exists && there.ID != v.ID && p.ForRecords {
		v = p.renumber(v)
		there, exists = p.target.at[v.Place()]
	}
	switch {
	case used && !bytes.Equal(meaning.Identity, identity[:]):
		return fmt.Errorf("its id %d is or was another schema in the target", v.ID)
	case used && v.GUID != "" && guid != meaning.GUID:
		return fmt.Errorf("its id %d has another GUID in the target", v.ID)
	case p.guids[guid] != nil && !bytes.Equal(p.guids[guid], identity[:]):
		return errors.New("its GUID is that of another schema")
	case exists && there.ID != v.ID:
		return fmt.Errorf("it has id %d, and in the target %d", v.ID, there.ID)
	case exists:
		p.Present++
	case slices.ContainsFunc(v.References, func(r schemas.Reference) bool { return p.displaced[r.Place()] }):
		return errors.New("it refers to a version that is another schema in the target")
	default:
		p.Added++
	}
	if !used {
		p.target.Meanings[v.ID], p.guids[guid] = schemas.Meaning{GUID: guid, Identity: identity[:]}, identity[:]
	}
	if !exists || there.Deleted != v.Deleted && p.follows(v.Subject) {
		p.steps = append(p.steps, schemas.Entry{Version: v})
	}
	return nil
}

// identify parses a version as the target will, unless the source is a cluster that has done that.
func (p *planner) identify(v schemas.Version) (identity [32]byte, err error) {
	if known := p.source.Meanings[v.ID].Identity; len(known) == len(identity) {
		return [32]byte(known), nil
	} else if v.ID <= 0 || v.Version <= 0 {
		return identity, errors.New("it needs an id and a version from 1")
	}
	find := func(r schemas.Reference) (schemas.Version, error) {
		if _, ok := p.identities[r.Place()]; !ok {
			return v, fmt.Errorf("it refers to version %d of subject %q, which is missing or cannot be copied", r.Version, r.Subject)
		}
		return p.source.at[r.Place()], nil
	}
	imports, err := schemas.Imports(v.References, find)
	if err = cmp.Or(schemas.CheckSubject(v.Subject), v.Check(), err); err != nil {
		return identity, err
	}
	parsed, err := schemacodec.Parse(v, imports, true)
	if err != nil {
		return identity, err
	}
	return schemacodec.Identity(parsed, v.References, find, func(r schemas.Reference) [32]byte { return p.identities[r.Place()] }), nil
}

// Apply carries the plan out. p may be nil.
func (p *Plan) Apply(ctx context.Context, target schemaclient.Client) error {
	for i := 0; p != nil && i < len(p.steps); i++ {
		if _, err := schemaclient.Call[any](ctx, target, http.MethodPost, schemas.DumpPath, p.steps[i]); err != nil {
			return fmt.Errorf("copy %s: %w", nameOf(p.steps[i].Subject), err)
		}
	}
	return nil
}

// Promote lets clients change the mirrored subjects for which chosen holds.
func Promote(ctx context.Context, target schemaclient.Client, chosen func(subject, mirrorOf string) bool) error {
	d, err := schemaclient.Get[schemas.Dump](ctx, target, schemas.DumpPath+"?brief=true")
	var p Plan
	for subject, settings := range d.Settings {
		if source := settings[schemas.MirrorOf]; source != "" && chosen(subject, source) {
			p.steps = append(p.steps, schemas.Entry{Version: schemas.Version{Subject: subject}, Settings: settings.With(schemas.Settings{schemas.MirrorOf: ""})})
		}
	}
	return cmp.Or(err, p.Apply(ctx, target))
}
