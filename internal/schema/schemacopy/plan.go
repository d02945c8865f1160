// Package schemacopy copies schemas into a cluster's registry with their ids, for import, restore and
// mirror. It finds every clash before it writes, and a copy that was interrupted can be repeated.
package schemacopy

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
)

// Plan is what a copy writes.
type Plan struct {
	// Added counts the versions that the target lacks, and Present those that it has.
	Added   int `json:"added"`
	Present int `json:"present"`
	// Notes say what stays different, and what may surprise.
	Notes []string `json:"notes"`
	// Unchecked and LeftOut are filled only by an import.
	Unchecked []Unchecked `json:"-"`
	LeftOut   []Omission  `json:"-"`
	// Denied says that the user may plan the copy, and not carry it out.
	Denied bool `json:"denied,omitzero"`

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

// planner compares two registries, and fills in a Plan. As it adds steps, it updates what it knows of
// the target, so that a later step counts on the earlier ones.
type planner struct {
	Plan
	Options
	source, target side

	// Of the source.
	identities  map[schemas.Place][32]byte // of the versions that are planned so far
	storedTexts map[int32]string           // by id: what the target will make of the text
	displaced   map[schemas.Place]bool     // where the target has another schema

	// Of the target.
	ids      map[int32]idState // before the copy
	guids    map[string][]byte // the identity of each
	withText map[int32]bool    // the ids whose text it has
	latest   map[string]int32  // the number of each subject's latest version, before the copy

	clashes Clashes
	growth  int64 // the bytes that the steps add to the target
}

// Options say what a copy is for.
type Options struct {
	// MirrorOf is empty, or the source's cluster id: the subjects that such a copy creates then follow
	// the source, with deletions and settings, until [Promote].
	MirrorOf string
	// ForRecords says that only the ids must stay. A version whose number is taken gets another.
	// Nothing that the target has deleted becomes current again.
	ForRecords bool
	// SameCluster says that the source is an earlier state of the target.
	SameCluster bool
	// Partial says that the copy comes with only some topics, to a target that others use. It changes
	// the latest version of no subject that the target has, and sets only the subjects that it creates.
	Partial bool
	// NewIDs says that the schemas get ids of the target. They keep their GUIDs, by which produce finds
	// them. It needs ForRecords.
	NewIDs bool
}

// New plans to add what the target lacks. It fails if the target has no room for it.
func New(ctx context.Context, source *schemas.Dump, target schemaclient.Client, o Options) (*Plan, error) {
	there, err := Read(ctx, target)
	if err != nil {
		return nil, err
	}

	if o.NewIDs {
		source, err = withTargetIDs(source, there)
		if err != nil {
			return nil, err
		}
	}

	p := newPlanner(source, there, o)
	if err := p.plan(); err != nil {
		return nil, err
	}
	if err := p.try(ctx, target); err != nil {
		return nil, err
	}
	return &p.Plan, nil
}

func newPlanner(source, target *schemas.Dump, o Options) *planner {
	p := &planner{
		Plan:        Plan{Notes: []string{}},
		source:      newSide(source),
		target:      newSide(target),
		Options:     o,
		displaced:   map[schemas.Place]bool{},
		identities:  map[schemas.Place][32]byte{},
		guids:       map[string][]byte{},
		ids:         idStates(target),
		withText:    map[int32]bool{},
		latest:      latestNumbers(target.Versions),
		storedTexts: map[int32]string{},
	}
	for id, m := range target.Meanings {
		p.guids[m.GUID] = m.Identity
		p.withText[id] = p.ids[id] == idInUse
	}
	return p
}

// plan finds the steps, without I/O. Its error is Clashes.
func (p *planner) plan() error {
	p.planRemovals()
	p.planSettings()
	p.planVersions()
	p.checkDeletedIDs()
	p.planLastID()
	if len(p.clashes) > 0 {
		return p.clashes
	}

	if p.source.Hidden > 0 {
		p.Notes = append(p.Notes, HiddenNote(p.source.Dump))
	}
	return nil
}

func (p *planner) notef(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}

func (p *planner) clashf(format string, args ...any) {
	p.clashes = append(p.clashes, fmt.Sprintf(format, args...))
}

// try has the target check the first step in a dry run, and with it the rights and the room for all.
func (p *planner) try(ctx context.Context, target schemaclient.Client) error {
	if len(p.steps) == 0 {
		return nil
	}

	// A plan with removals states no growth, since only the target knows how much room they make.
	first := p.steps[0]
	removes := slices.ContainsFunc(p.steps, func(step schemas.Entry) bool { return step.Remove })
	if !removes {
		first.Growth = p.growth
	}

	_, err := schemaclient.Call[any](ctx, target.DryRun(), http.MethodPost, schemas.DumpPath, first)
	if !schemas.Has(err, schemas.Denied) {
		return err
	}

	// Making a plan needs only the right to read.
	p.Denied = true
	p.notef("this user may not copy schemas, so the room for them is not checked: %v", err)
	return nil
}

// HiddenNote says that a dump is incomplete.
func HiddenNote(d *schemas.Dump) string {
	return fmt.Sprintf("subjects left out, since the user who read them may not describe them: %d", d.Hidden)
}

// follows reports whether a subject is this mirror's copy, or becomes one. Only then may the copy change
// or remove what the target has of it.
func (p *planner) follows(subject string) bool {
	if followed := p.target.Settings[subject][schemas.MirrorOf]; followed != "" {
		return followed == p.MirrorOf
	}

	// A mirror takes the subjects of which the target has no version yet.
	return p.MirrorOf != "" && subject != global && !p.target.has[subject]
}

// nameOf names a subject in a message.
func nameOf(subject string) string {
	if subject == global {
		return "the registry"
	}
	return fmt.Sprintf("subject %q", subject)
}

// IsEmpty reports whether the plan writes nothing. p may be nil.
func (p *Plan) IsEmpty() bool { return p == nil || len(p.steps) == 0 }

// Apply carries the plan out. p may be nil.
func (p *Plan) Apply(ctx context.Context, target schemaclient.Client) error {
	if p == nil {
		return nil
	}

	for _, step := range p.steps {
		_, err := schemaclient.Call[any](ctx, target, http.MethodPost, schemas.DumpPath, step)
		if err != nil {
			return fmt.Errorf("copy %s: %w", nameOf(step.Subject), err)
		}
	}
	return nil
}

// Promote lets clients change the mirrored subjects for which chosen holds.
func Promote(ctx context.Context, target schemaclient.Client, chosen func(subject, mirrorOf string) bool) error {
	d, err := schemaclient.Get[schemas.Dump](ctx, target, schemas.DumpPath+"?brief=true")
	if err != nil {
		return err
	}

	var p Plan
	for subject, settings := range d.Settings {
		followed := settings[schemas.MirrorOf]
		if followed != "" && chosen(subject, followed) {
			p.steps = append(p.steps, settingsEntry(subject, withMirrorOf(settings, "")))
		}
	}
	return p.Apply(ctx, target)
}
