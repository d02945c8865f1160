package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace/millrace/cmd/internal/system/declared"
	"github.com/millrace/millrace/internal/protocol/schemas"
)

// Resolve returns a declared schema as a registry takes it. subjects must have those that it refers to,
// if they are declared. It is complete unless it refers to a version that is not registered yet.
func Resolve(s declared.Schema, subjects map[string]Subject) (v schemas.Version, complete bool) {
	v = schemas.Version{Subject: s.Name, SchemaType: s.Type, Schema: s.Text}
	complete = true

	for _, r := range s.References {
		target, isDeclared := subjects[r.Subject]
		r.Version = cmp.Or(r.Version, target.Declared)

		isNext := isDeclared && target.Declared == 0 && r.Version == target.Latest.Version+1
		if r.Version == 0 || isNext {
			complete = false
		}
		v.References = append(v.References, r)
	}
	return v, complete
}

func (p *planner) planSchemas(want []declared.Schema) {
	var toDelete []declared.Schema
	for _, s := range want {
		have := p.actual.Subjects[s.Name]
		if !s.Absent {
			p.updateSubject(s, have)
		} else if have.Latest.Version > 0 {
			toDelete = append(toDelete, s)
		}
	}
	p.deleteSubjects(toDelete)
}

func (p *planner) updateSubject(s declared.Schema, have Subject) {
	update := UpdateSubject{Subject: s.Name, LevelBefore: cmp.Or(have.Compatibility, have.InheritedLevel)}
	var details []Detail

	if level := s.Compatibility; level != nil && level.Value != have.Compatibility {
		if level.Absent && len(have.OtherSettings) > 0 {
			p.refusals.Add(level.At, "resetting the compatibility of %s would also remove its %s; declare a level, or run: millrace schema config %[1]s --compatibility default",
				s.Name, strings.Join(have.OtherSettings, ", "))
		}
		update.Level = level
		details = append(details, detailf("compatibility %s to %s", cmp.Or(have.Compatibility, "the default"), cmp.Or(level.Value, "the default")))
	}

	switch {
	case s.Text == "":
		// Only the level is declared.
	case have.Declared == 0:
		v, complete := Resolve(s, p.actual.Subjects)
		update.Schema = &v
		update.AwaitsReference = !complete
		details = append(details, detailf("a new version after %d", have.Latest.Version))
	case have.Declared != have.Latest.Version:
		p.notef("schema %s is version %d, and version %d stays the latest", s.Name, have.Declared, have.Latest.Version)
	}

	switch {
	case update.Schema != nil && have.Latest.Version == 0:
		p.add(schemaPhase, Create, "schema", s.Entry, update)
	case update.Schema != nil && update.Level != nil && !update.AwaitsReference:
		// A registry cannot try a schema under a level that is not set yet, so this may still be rejected.
		p.add(schemaWithLevelPhase, Alter, "schema", s.Entry, update, details...)
	case len(details) > 0:
		p.add(schemaPhase, Alter, "schema", s.Entry, update, details...)
	}
}

// deleteSubjects deletes each subject after those that refer to it, as a registry demands.
func (p *planner) deleteSubjects(toDelete []declared.Schema) {
	visited := map[string]bool{}

	var visit func(declared.Schema)
	visit = func(s declared.Schema) {
		if visited[s.Name] {
			return
		}
		visited[s.Name] = true

		deletion := DeleteSubject{Subject: s.Name}
		for _, other := range toDelete {
			references := p.actual.Subjects[other.Name].Latest.References
			if slices.ContainsFunc(references, func(r schemas.Reference) bool { return r.Subject == s.Name }) {
				deletion.AwaitsReferrer = true
				visit(other)
			}
		}
		p.add(deleteSubjectPhase, Delete, "schema", s.Entry, deletion, Detail{Warning: "soft-deletes all versions"})
	}

	for _, s := range toDelete {
		visit(s)
	}
}
