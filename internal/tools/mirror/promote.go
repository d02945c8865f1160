package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/internal/tools/copier"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// Promotion is the copies that become writable.
type Promotion struct {
	Topics []*Topic         `json:"topics"`
	Groups []transfer.Group `json:"groups"`

	survey *survey // nil without a source
	rest   rest
}

// rest is a source that nobody writes to or reads.
type rest struct {
	ends   map[partition]int64
	groups map[string]*transfer.GroupOffsets
}

// PlanPromotion fails unless the source is at rest and all of it can be copied. Without a source it
// only lists the target's copies. It writes nothing.
func (m *Mirror) PlanPromotion(ctx context.Context) (*Promotion, error) {
	if m.config.Source == nil {
		return m.planWithoutSource(ctx)
	}
	s, err := m.firstSurvey(ctx)
	if err != nil {
		return nil, err
	}
	if err := m.checkPromotable(ctx, s); err != nil {
		return nil, err
	}
	p := &Promotion{Topics: s.in(Copy), Groups: []transfer.Group{}, survey: s}
	if len(p.Topics) == 0 {
		return p, nil
	}
	if err := m.checkGroupsVisible(ctx); err != nil {
		return nil, err
	}
	if p.rest, err = m.readRest(ctx, p.Topics); err != nil {
		return nil, err
	}
	// A mistyped name would leave its group without the last offsets.
	for _, text := range m.selection.Groups.Unused(sortedKeys(p.rest.groups)) {
		if isName(text) {
			return nil, transfer.Problemf(noSuchGroup, text).Advise("correct --groups; millrace mirror status lists the groups")
		}
		m.notef(noSuchGroup, text)
	}
	m.notef("watching the source for %s, to see that no client uses these topics", m.round)
	if !timeutil.Sleep(ctx, m.round) {
		return nil, ctx.Err()
	}
	if err := cmp.Or(m.checkRest(ctx, p), m.measure(ctx, p.Topics)); err != nil {
		return nil, err
	}
	if err := m.checkClaims(ctx, p); err != nil {
		return nil, err
	}
	p.Groups, err = m.target.CompareGroups(ctx, p.rest.groups, p.rest.ends)
	for _, g := range p.Groups {
		if fault := movedTooEarly(g); fault != nil {
			return nil, fault
		}
	}
	m.noteDeniedWrites(ctx, p.Topics)
	return p, err
}

func (m *Mirror) checkPromotable(ctx context.Context, s *survey) error {
	s.checkRights()
	if unfit := s.in(Stopped, Missing); len(unfit) > 0 {
		return cmp.Or(unfit[0].Problem, unfit[0].notCopied())
	}
	for _, t := range s.in(Copy) {
		for _, c := range t.Changes {
			if _, chosen := m.config.Settings[c.Key]; !chosen && c.RemovesRecords() { // the run may have had a -c
				return transfer.Problemf("topic %s: %s, which deletes records", t.Name, c).
					Advise("if millrace mirror run has -c, give promote the same; otherwise let mirror run make the change; nothing was promoted")
			}
		}
	}
	if late, err := m.leftBehind(ctx, s); err != nil {
		return err
	} else if len(late) > 0 {
		return late[0]
	}
	progress, err := m.check(ctx, s)
	for _, p := range transfer.SortedPartitions(progress) {
		if fault := blocked(p, progress[p]); fault != nil {
			return fault.Advise("nothing was promoted; to promote the others, add --exclude " + p.Topic)
		}
	}
	return err
}

func (m *Mirror) planWithoutSource(ctx context.Context) (*Promotion, error) {
	if err := m.checkTarget(ctx); err != nil {
		return nil, err
	}
	target, err := m.target.Describe(ctx, m.selection.Selects, protocol.ImportSourceKey, protocol.ScheduleKey)
	if err != nil {
		return nil, err
	}

	names := sortedKeys(target.Topics)
	if unused := m.selection.Topics.Unused(names); len(unused) > 0 {
		return nil, transfer.Problemf("the target has no topic that matches %q", unused[0]).Advise("list topics with: millrace topic list")
	}

	p := &Promotion{Topics: []*Topic{}, Groups: []transfer.Group{}}
	for _, name := range names {
		if t := target.Topics[name]; t.Fault != nil {
			return nil, t.Fault
		} else if _, named := m.selection.Topics[name]; rules.IsBeingRestored(t.Values) && !named {
			return nil, transfer.UnfinishedRestore(name).Advise("repeat millrace restore; or, to keep only what has arrived, name the topic in --topics")
		} else if key := t.Values[protocol.ImportSourceKey]; key != "" {
			p.Topics = append(p.Topics, &Topic{Name: name, State: Copy, Partitions: t.Partitions, Lag: -1, CopyOf: key, target: t})
		}
	}
	return p, nil
}

// readRest fails if a schedule is not paused, a group has members, or a transaction is open.
func (m *Mirror) readRest(ctx context.Context, topics []*Topic) (r rest, err error) {
	if err := m.checkPaused(ctx, topics); err != nil {
		return r, err
	}
	partitions := partitionsOf(topics, (*Topic).all)
	if r.ends, err = m.source.Offsets(ctx, transfer.HighWatermark, partitions...); err != nil {
		return r, err
	}
	stable, err := m.source.Offsets(ctx, transfer.StableEnd, partitions...)
	if err != nil {
		return r, err
	}
	for _, p := range partitions {
		if stable[p] < r.ends[p] {
			return r, transfer.Problemf("the source has an open transaction in %s, from offset %d on", p, stable[p]).
				Advise("stop its producer, and wait for the transaction's timeout or abort it on the source; nothing was promoted")
		}
	}
	if r.groups, err = m.sourceGroups(kadm.RequireStable(ctx), topics); err != nil {
		return r, err
	}
	r.skipAcknowledged()
	return r, r.checkGroups(func(_ string, g *transfer.GroupOffsets) bool { return g.Active })
}

// skipAcknowledged moves the start of a share group without lag to the end, which was read before
// the lag. Kafka stores an acknowledgement with the start from before it, and reports that start. A
// run leaves the start alone, since it would seem to fall with the source's next record.
func (r rest) skipAcknowledged() {
	for _, g := range r.groups {
		for _, p := range g.Drained {
			if _, copied := g.Commits[p]; copied {
				g.Commits[p] = transfer.Commit{Offset: r.ends[p]}
			}
		}
	}
}

func (r rest) checkGroups(reads func(string, *transfer.GroupOffsets) bool) error {
	var names []string
	for _, name := range sortedKeys(r.groups) {
		if reads(name, r.groups[name]) {
			names = append(names, strconv.Quote(name))
		}
	}
	if len(names) == 0 {
		return nil
	}
	return transfer.Problemf("groups still read these topics on the source: %s", transfer.Some(names)).
		Advise("stop their consumers, or name only the groups that move with --groups; nothing was promoted")
}

// written lists the offsets that the source has got since it was at rest.
func (r rest) written(ends map[partition]int64) (all []string) {
	for _, p := range transfer.SortedPartitions(ends) {
		if ends[p] != r.ends[p] {
			all = append(all, fmt.Sprintf("%s at %s", p, transfer.Span{Start: r.ends[p], End: ends[p]}))
		}
	}
	return all
}

// checkRest fails if the source has changed since the plan.
func (m *Mirror) checkRest(ctx context.Context, p *Promotion) error {
	if now, err := m.source.List(ctx, m.selection.Selects); err != nil {
		return err
	} else if !sameTopics(now, p.survey.source) {
		return transfer.Problemf("topics or partitions were created or deleted on the source meanwhile").Advise("repeat the command; nothing was promoted")
	}
	now, err := m.readRest(ctx, p.Topics)
	if err != nil {
		return err
	}
	if written := p.rest.written(now.ends); len(written) > 0 {
		return transfer.Problemf("producers still write to the source: %s", transfer.Some(written)).Advise("stop them, or leave their topics out with --exclude; nothing was promoted")
	}
	// A consumer that assigns partitions to itself is no member, and shows only by its commits.
	return now.checkGroups(func(name string, g *transfer.GroupOffsets) bool {
		return p.rest.groups[name] == nil || !maps.Equal(g.Commits, p.rest.groups[name].Commits)
	})
}

// Promote copies the rest, with settings and offsets, and makes the topics writable. With verify it
// refuses a compacted topic that differs. It updates p, and can be repeated with a new plan.
func (m *Mirror) Promote(ctx context.Context, p *Promotion, verify bool, work *transfer.Work) error {
	if p.survey != nil && len(p.Topics) > 0 {
		if err := m.complete(ctx, p, verify, work); err != nil {
			return err
		}
	}
	if err := m.promoteSchemas(ctx, p.Topics); err != nil {
		return err
	}
	return m.makeWritable(ctx, p)
}

// complete gives the copies their last settings, records and offsets. It leaves the log starts alone:
// the user may have forgotten the -c of the run.
func (m *Mirror) complete(ctx context.Context, p *Promotion, verify bool, work *transfer.Work) error {
	for _, t := range p.Topics {
		if err := m.update(ctx, t); err != nil {
			return err
		}
	}
	if err := m.schemas.Do(ctx); err != nil {
		return err
	}
	if err := m.copyRest(ctx, p, work); err != nil {
		return err
	}

	compacted := slices.DeleteFunc(slices.Clone(p.Topics), func(t *Topic) bool { return !verify || !t.compacted() })
	compared, err := m.compareAll(ctx, compacted, work, (*comparison).allRecords)
	if err != nil {
		return err
	}
	for _, c := range compared {
		if c.difference != "" {
			e := c.problem()
			return e.Advise(e.Remedy + ", or accept the difference with --no-verify; nothing was promoted")
		}
	}

	if err := m.checkRest(ctx, p); err != nil {
		return err
	}
	if err := m.copyOffsets(ctx, p.rest.groups, p.rest.ends, nil); err != nil {
		return err
	}

	p.Groups, err = m.target.CompareGroups(ctx, p.rest.groups, p.rest.ends)
	for _, g := range p.Groups {
		if g.IsBehind() { // a mirror that runs may have written older ones, or a member has joined
			return transfer.Problemf("group %q has changed on the target meanwhile", g.Name).Advise("repeat the command; nothing was promoted")
		}
		if g.Share && g.State == transfer.Same {
			m.copyQueueSettings(ctx, g.Name)
		}
	}
	return err
}

// copyRest copies the records up to the source's ends. It gives up when nothing has been copied for
// three times the timeout.
func (m *Mirror) copyRest(ctx context.Context, p *Promotion, work *transfer.Work) error {
	c := copier.New(m.copierConfig())
	c.Set(p.survey.copies(false))
	defer start(ctx, c)()

	for advanced := time.Now(); timeutil.Sleep(ctx, m.tick); {
		var left int64
		var slowest partition
		progress := c.Progress()
		for at, end := range p.rest.ends {
			now := progress[at]
			if fault := blocked(at, now); fault != nil {
				return fault.Advise("see: millrace mirror status")
			}
			if now.End < end || now.CaughtUp.IsZero() {
				left += max(end-max(now.End, now.SourceStart), 1)
				if progress[slowest].Waiting == nil {
					slowest = at
				}
			}
		}

		switch before := work.Copy.Swap(left); {
		case left == 0:
			return nil
		case left != before:
			advanced = time.Now()
		case time.Since(advanced) > 3*m.config.Timeout:
			return transfer.Problemf("the rest of %s was not copied: %w", slowest, cmp.Or(progress[slowest].Waiting, context.DeadlineExceeded)).
				Advise("repeat the command when both clusters are well; nothing was promoted")
		}
	}
	return ctx.Err()
}

// makeWritable deletes the keys. Nothing fences the source's producers, so it then looks for one.
func (m *Mirror) makeWritable(ctx context.Context, p *Promotion) error {
	for i, t := range transfer.SchedulesFirst(p.Topics, (*Topic).isSchedule) {
		if err := m.target.Alter(ctx, t.Name, map[string]*string{protocol.ImportSourceKey: nil}); err != nil {
			e := transfer.AsError(err)
			return e.Advise(fmt.Sprintf("%s; then repeat the command: %d of %d topics are promoted", e.Remedy, i, len(p.Topics)))
		}
		if t.State, t.Lag = Writable, min(t.Lag, 0); t.isSchedule() {
			m.notef("the source's schedule of %s must be paused whenever the source runs, or both clusters deliver its records", t.deliversTo())
		}
	}
	ends, err := m.source.Offsets(ctx, transfer.HighWatermark, transfer.SortedPartitions(p.rest.ends)...)
	if err != nil {
		return transfer.AsError(err).Advise("the topics are promoted; see whether the source has got records since with: millrace mirror status")
	}
	if written := p.rest.written(ends); len(written) > 0 {
		return transfer.Problemf("the topics are promoted, but a producer has just written to the source: %s", transfer.Some(written)).
			Advise("millrace mirror status names the records that the target lacks; " + stopLateProducer)
	}
	return nil
}
