package schemacopy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

func (p *planner) planSettings() {
	subjects := slices.Concat(slices.Collect(maps.Keys(p.source.has)), slices.Collect(maps.Keys(p.source.Settings)), slices.Collect(maps.Keys(p.target.Settings)))
	slices.Sort(subjects)

	deleted := p.deletedSubjects()
	for _, subject := range slices.Compact(subjects) {
		if deleted[subject] {
			// Its settings went with it.
			continue
		}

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
		p.growth += int64(len(want)-len(have)) * schemas.EntryBytes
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
