package mirror

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacopy"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// This file has what a run copies on a timer. Promote copies it once more, and verify compares it.

// runKeepsAccess reports whether the last run of one of the copies had --acls.
func (m *Mirror) runKeepsAccess(s *survey) bool {
	for _, run := range m.journal.runsOf(s.in(Copy)) {
		if run.ACLs {
			return true
		}
	}
	return false
}

// planLastAccess returns what makes the ACLs and quotas equal, or nil if they are not to be.
func (m *Mirror) planLastAccess(ctx context.Context, s *survey) (*Access, error) {
	wanted := m.config.ACLs || m.runKeepsAccess(s)
	if !wanted || m.config.NoACLs || planted.NoLastACLPass {
		return nil, nil
	}

	a, err := m.planAccess(ctx, m.asTheRunsSee(s))
	if err != nil {
		e := transfer.AsError(err)
		return nil, e.Advise(e.Remedy + "; to go on without ACLs and quotas, give --acls=false")
	}
	return a, nil
}

// asTheRunsSee leaves out the writable topics that no run selects. Those were not promoted, and so do
// not end the copy of ACLs.
func (m *Mirror) asTheRunsSee(s *survey) *survey {
	if !m.runKeepsAccess(s) {
		return s
	}

	seen := *s
	seen.topics = slices.DeleteFunc(slices.Clone(s.topics), func(t *Topic) bool {
		if t.State != Writable {
			return false
		}
		_, selected := m.runThatSelects(s, t)
		return !selected
	})
	return &seen
}

// noteUnknownAccess warns if the rights differ, and no run has recorded whether they should be equal.
func (m *Mirror) noteUnknownAccess(ctx context.Context, s *survey) {
	if m.config.ACLs || m.config.NoACLs || len(m.journal.runsOf(s.in(Copy))) > 0 {
		return
	}

	// A user who may not read them has copied none.
	a, err := m.planAccess(ctx, s)
	if err == nil && !a.isEmpty() {
		m.notef("the ACLs or quotas differ; if millrace mirror run had --acls, give this command --acls too")
	}
}

// differences names each ACL and quota that is not as on the source. a may be nil.
func (a *Access) differences() (all []*transfer.Error) {
	if a == nil {
		return nil
	}

	const remedy = "millrace mirror run --acls copies that within 30 seconds, and promote does too"
	for _, acl := range a.Create {
		all = append(all, transfer.Problemf("the target lacks the source's ACL %s", acl).Advise(remedy))
	}
	for _, acl := range a.Delete {
		all = append(all, transfer.Problemf("the target has the ACL %s, which the source lacks", acl).Advise(remedy))
	}
	for _, name := range sortedKeys(a.MemberOf) {
		all = append(all, transfer.Problemf("the groups of user %q differ", name).Advise(remedy))
	}
	for _, q := range a.Quotas {
		all = append(all, transfer.Problemf("the quotas of %s differ", q.Entity).Advise(remedy))
	}
	if a.uncompared != nil {
		all = append(all, transfer.AsError(a.uncompared))
	}
	return slices.Concat(all, a.problems(), stillAccepted(a.Revoke))
}

// copyLastAccess makes the ACLs and quotas equal, if they are to be.
func (m *Mirror) copyLastAccess(ctx context.Context, p *Promotion) (err error) {
	p.Access, err = m.planLastAccess(ctx, p.survey)
	if err != nil || p.Access == nil {
		return err
	}
	if err := m.revoke(ctx, p.Access.Revoke); err != nil {
		return nothingPromoted(transfer.AsError(err))
	}
	if err := m.applyUsers(ctx, &p.Access.UserChanges); err != nil {
		return nothingPromoted(transfer.AsError(err))
	}
	return m.applyAccess(ctx, p.Access)
}

// endAccessCopy records that the target's ACLs are its operator's, for the promotions of other topics.
func (m *Mirror) endAccessCopy(ctx context.Context, promoted []*Topic) error {
	changes := edits{}
	for key, run := range m.journal.runsOf(promoted) {
		run.ACLs = false
		changes[key] = run
	}
	return m.journal.store(ctx, changes)
}

// runThatSelects returns a run of the copies whose patterns select a topic.
func (m *Mirror) runThatSelects(s *survey, t *Topic) (_ runEntry, found bool) {
	runs := m.journal.runsOf(s.in(Copy))
	for _, key := range sortedKeys(runs) {
		if transfer.NewSelection(runs[key].Topics, runs[key].Exclude, nil).Selects(t.Name) {
			return runs[key], true
		}
	}
	return runEntry{}, false
}

// copyLastTopics creates the missing topics, and copies partitions and settings as they are now. It
// replaces the promotion's survey.
func (m *Mirror) copyLastTopics(ctx context.Context, p *Promotion) error {
	for _, t := range p.survey.in(Missing) {
		run, _ := m.runThatSelects(p.survey, t)
		if err := m.target.CreateCopy(ctx, p.survey.specOf(t, run.Replicas), false); err != nil {
			return err
		}
	}

	s, err := m.survey(ctx)
	if err != nil {
		return err
	}
	if !sameTopics(s.source, p.survey.source) || !slices.Equal(namesOf(s.in(Copy)), namesOf(p.Topics)) {
		return topicsChanged()
	}
	if err := s.checkKeepsRecords(m.config.Settings); err != nil {
		return err
	}

	for i, t := range s.in(Copy) {
		if err := m.update(ctx, t); err != nil {
			return err
		}
		if planned := p.Topics[i]; planned.applied {
			// The result names the changes of the earlier pass too.
			t.Changes = append(planned.Changes, t.Changes...)
		}
		t.applied = true
	}

	p.survey = s
	p.Topics = s.in(Copy)
	return nil
}

// schemaDifferences names what the target's registry lacks of the source's.
func (m *Mirror) schemaDifferences(ctx context.Context, s *survey) ([]*transfer.Error, error) {
	if m.config.NoSchemas || len(s.in(Copy)) == 0 {
		return nil, nil
	}

	plan := Plan{SourceCluster: s.source.ID}
	err := m.planSchemas(ctx, &plan)
	switch {
	case errors.As(err, new(schemacopy.Clashes)):
		return []*transfer.Error{transfer.AsError(err)}, nil
	case err != nil:
		return nil, err
	case !plan.Schemas.IsEmpty():
		return []*transfer.Error{transfer.Problemf("the target lacks changes of the source's schemas").
			Advise("millrace mirror run copies them, and promote does too; if the run has --no-schemas, give verify the same")}, nil
	}
	return m.latestSchemaDifferences(ctx, s)
}

// latestSchemaDifferences names the copies' subjects whose latest schema is another on the target. That
// happens if the target had the subject before the mirror came, since the mirror only adds to those.
func (m *Mirror) latestSchemaDifferences(ctx context.Context, s *survey) (all []*transfer.Error, _ error) {
	has, err := m.source.IsMillrace(ctx)
	if err != nil || !has || m.config.NoSchemas {
		return nil, err
	}
	source, err := m.source.ReadSchemas(ctx)
	if err != nil || source == nil {
		return nil, err
	}
	target, err := m.target.ReadSchemas(ctx)
	if err != nil || target == nil {
		return nil, err
	}

	want := latestIDs(source)
	have := latestIDs(target)
	copies := namesOf(s.in(Copy))
	for _, subject := range sortedKeys(want) {
		if slices.Contains(copies, schemas.TopicOf(subject)) && have[subject] != want[subject] {
			problem := transfer.Problemf("the latest schema of subject %q is id %d on the source, and not on the target", subject, want[subject])
			all = append(all, problem.Advise("on the target, delete the subject's versions that the source lacks and register that schema; or give --no-schemas"))
		}
	}
	return all, nil
}

// latestIDs returns the id of each subject's latest version.
func latestIDs(d *schemas.Dump) map[string]int32 {
	latest := map[string]int32{}
	for _, v := range d.Versions {
		if !v.Deleted {
			latest[v.Subject] = v.ID
		}
	}
	return latest
}

// copyLastSchemas copies the registry's changes, and fails if a copy's producers would meet another schema.
func (m *Mirror) copyLastSchemas(ctx context.Context, s *survey) error {
	if err := m.schemas.Do(ctx); err != nil {
		return err
	}

	differences, err := m.latestSchemaDifferences(ctx, s)
	if len(differences) > 0 {
		return nothingPromoted(differences[0])
	}
	return err
}

// groupSettingDifferences names the settings of the groups that have not moved, where they differ.
func (m *Mirror) groupSettingDifferences(ctx context.Context, groups []transfer.Group) (all []*transfer.Error, _ error) {
	for _, g := range groups {
		if g.State != transfer.Same {
			continue
		}
		changes, err := m.groupSettingChanges(ctx, g.Name, g.Share)
		if err != nil {
			return nil, err
		}

		for _, c := range changes {
			all = append(all, transfer.Problemf("group %q: %s", g.Name, c).Advise("promote copies that; to do it now, use: millrace group config"))
		}
	}
	return all, nil
}

func nothingPromoted(e *transfer.Error) *transfer.Error {
	return e.Advise(e.Remedy + "; nothing was promoted")
}

func topicsChanged() *transfer.Error {
	return transfer.Problemf("topics or partitions were created or deleted meanwhile").Advise("repeat the command; nothing was promoted")
}
