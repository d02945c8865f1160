package mirror

import (
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// Verification is the result of Verify.
type Verification struct {
	Topics      []*VerifiedTopic  `json:"topics"`
	Groups      []transfer.Group  `json:"groups"`
	Differences []*transfer.Error `json:"differences"`
	// Gaps are among the Differences too.
	Gaps []Gap `json:"gaps,omitempty"`
}

// VerifiedTopic says how much of a topic was compared.
type VerifiedTopic struct {
	Name string `json:"name"`
	// Equal counts the records that are the same on both sides.
	Equal int64 `json:"equal_records"`
	// Lag and Expired count the source's offsets after the target's end and before its start.
	Lag     int64 `json:"lag"`
	Expired int64 `json:"expired"`
	Differs bool  `json:"differs"`
}

// Verify compares all that the mirror keeps equal. It writes nothing, and the mirror and
// the clients may go on meanwhile.
func (m *Mirror) Verify(ctx context.Context, work *transfer.Work) (*Verification, error) {
	s, err := m.firstSurvey(ctx)
	if err != nil {
		return nil, err
	}
	if err := m.checkGroupsVisible(ctx); err != nil {
		return nil, err
	}

	groups, err := m.sourceGroups(ctx, s.in(Copy))
	if err != nil {
		return nil, err
	}
	if len(s.in(Copy)) > 0 {
		if err := m.checkGroupPatterns(groups); err != nil {
			return nil, err
		}
	}
	compared, err := m.compareAll(ctx, s.in(Copy, Writable), work, (*comparison).allRecords)
	if err != nil {
		return nil, err
	}

	v := &Verification{Differences: []*transfer.Error{}}
	v.addTopics(s.topics, compared)
	m.noteRemarks(s.topics)

	ends := map[partition]int64{}
	for _, c := range compared {
		ends[c.partition] = c.target.End
	}
	if err := m.verifyGaps(ctx, v, s); err != nil {
		return nil, err
	}
	if err := m.verifyGroups(ctx, v, s.in(Copy), groups, ends); err != nil {
		return nil, err
	}
	if err := m.recountAhead(ctx, v, s.in(Copy), ends); err != nil {
		return nil, err
	}

	m.noteTargetOnlyGroups(ctx, s.in(Copy), v.Groups)
	return v, m.verifyState(ctx, v, s)
}

// noteRemarks tells what differs in the copies, and loses nothing.
func (m *Mirror) noteRemarks(topics []*Topic) {
	for _, t := range topics {
		for _, remark := range t.Remarks {
			m.notef("topic %s: %s", t.Name, remark)
		}
	}
}

// verifyGaps adds the offsets that neither side has, and that no comparison can find.
func (m *Mirror) verifyGaps(ctx context.Context, v *Verification, s *survey) error {
	gaps, err := m.findGaps(ctx, s)
	if err != nil {
		return err
	}

	v.Gaps = gapsOf(gaps)
	for _, gap := range v.Gaps {
		at := slices.IndexFunc(v.Topics, func(t *VerifiedTopic) bool { return t.Name == gap.Topic })
		v.Topics[at].Differs = true
		v.Differences = append(v.Differences, gap.problem())
	}
	return nil
}

// verifyState compares the groups' settings, the schemas, and the ACLs and quotas.
func (m *Mirror) verifyState(ctx context.Context, v *Verification, s *survey) error {
	ofGroups, err := m.groupSettingDifferences(ctx, v.Groups)
	if err != nil {
		return err
	}
	ofSchemas, err := m.schemaDifferences(ctx, s)
	if err != nil {
		return err
	}
	access, err := m.planLastAccess(ctx, s)
	if err != nil {
		return err
	}

	m.noteUnknownAccess(ctx, s)
	v.Differences = append(v.Differences, slices.Concat(ofGroups, ofSchemas, access.differences())...)
	return nil
}

// addTopics adds each topic's result, from its settings and the comparisons of its partitions.
func (v *Verification) addTopics(topics []*Topic, compared []*comparison) {
	byName := map[string]*VerifiedTopic{}
	for _, t := range topics {
		found := t.differences()
		byName[t.Name] = &VerifiedTopic{Name: t.Name, Differs: len(found) > 0}
		v.Topics = append(v.Topics, byName[t.Name])
		v.Differences = append(v.Differences, found...)
	}

	for _, c := range compared {
		t := byName[c.topic.Name]
		t.Equal += c.equal
		t.Lag += max(c.source.End-max(c.target.End, c.source.Start), 0)
		t.Expired += max(min(c.common.Start, c.source.End)-c.source.Start, 0)
		if c.difference != "" {
			t.Differs = true
			v.Differences = append(v.Differences, c.problem())
		}
	}
}

// recountAhead reads the source again: a group that runs there has committed more during the
// comparison, and the mirror has copied that.
func (m *Mirror) recountAhead(ctx context.Context, v *Verification, topics []*Topic, ends map[partition]int64) error {
	source, err := m.sourceGroups(ctx, topics)
	if err != nil {
		return err
	}
	now, err := m.target.CompareGroups(ctx, source, ends)
	ahead := map[string]int64{}
	for _, g := range now {
		ahead[g.Name] = g.Ahead
	}
	for i, g := range v.Groups {
		v.Groups[i].Ahead = min(g.Ahead, ahead[g.Name])
		if g.State == transfer.Ahead && ahead[g.Name] == 0 && !g.Stale {
			v.Groups[i].State = transfer.Same
		}
	}
	return err
}

func (t *Topic) notCopied() *transfer.Error {
	return transfer.Problemf("the target does not have topic %s", t.Name).Advise("copy it with millrace mirror run, or leave it out with --exclude")
}

// differences returns those that are not in the records.
func (t *Topic) differences() (all []*transfer.Error) {
	switch {
	case t.State == Stopped:
		all = append(all, t.Problem)
	case t.State == Missing:
		all = append(all, t.notCopied())
	case t.State == Copy && t.shared() < t.Partitions:
		all = append(all, transfer.Problemf("topic %s has %d partitions on the source, and %d on the target", t.Name, t.Partitions, t.shared()).
			Advise("millrace mirror run adds them"))
	}
	for _, c := range t.Changes {
		all = append(all, transfer.Problemf("topic %s: %s", t.Name, c).Advise("if millrace mirror run has -c, give verify the same"))
	}
	return all
}

// verifyGroups gives a mirror that runs three rounds to bring the offsets that the source had.
func (m *Mirror) verifyGroups(ctx context.Context, v *Verification, copies []*Topic, source map[string]*transfer.GroupOffsets, ends map[partition]int64) error {
	deadline := time.Now().Add(3 * m.round)
	for {
		plan, err := m.planOffsets(ctx, copies, source, ends)
		if err != nil {
			return err
		}

		v.Groups = plan.states()
		found := append(plan.conflicts(), offsetDifferences(v.Groups)...)
		if len(found) == 0 || time.Now().After(deadline) {
			v.Differences = append(v.Differences, found...)
			return nil
		}
		if !timeutil.Sleep(ctx, m.round/5) {
			return ctx.Err()
		}
	}
}

// offsetDifferences names the groups whose offsets have yet to follow the source's.
func offsetDifferences(groups []transfer.Group) (all []*transfer.Error) {
	const remedy = "they follow once millrace mirror run has caught up, unless a partition has stopped; see: millrace mirror status"
	for _, g := range groups {
		switch {
		case g.MovedTooEarly():
			all = append(all, movedTooEarly(g))
		case g.IsBehind():
			all = append(all, transfer.Problemf("the offsets of group %q are missing or lower on the target", g.Name).Advise(remedy))
		case g.Stale:
			all = append(all, transfer.Problemf("the source has lowered or deleted offsets of group %q, and the target has the old ones", g.Name).Advise(remedy))
		}
	}
	return all
}
