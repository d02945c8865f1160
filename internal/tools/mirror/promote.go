package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/internal/tools/copier"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// Promotion is the copies that become writable.
type Promotion struct {
	Topics []*Topic         `json:"topics"`
	Groups []transfer.Group `json:"groups"`
	// Gaps are those that nobody has accepted.
	Gaps []Gap `json:"gaps,omitempty"`
	// Access is nil unless ACLs and quotas are made equal.
	Access *Access `json:"access,omitempty"`

	survey *survey // nil without a source
	rest   rest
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
	if err := m.eraseBeforePromotion(ctx, p); err != nil {
		return err
	}
	return m.makeWritable(ctx, p)
}

// complete gives the copies their last settings, records and offsets. It leaves the log starts alone:
// the user may have forgotten the -c of the run.
func (m *Mirror) complete(ctx context.Context, p *Promotion, verify bool, work *transfer.Work) error {
	if err := m.copyLastTopics(ctx, p); err != nil {
		return err
	}
	if err := m.schemas.Do(ctx); err != nil {
		return err
	}
	if err := m.copyRest(ctx, p, work); err != nil {
		return err
	}

	if verify {
		// A record that only the source has erased would be a difference.
		if err := m.eraseBeforePromotion(ctx, p); err != nil {
			return err
		}
		if err := m.compareCompacted(ctx, p.Topics, work); err != nil {
			return err
		}
	}

	if err := m.checkRest(ctx, p); err != nil {
		return err
	}
	return m.copyLastState(ctx, p)
}

// copyLastState copies all but the records. It comes last, since those may have taken long.
func (m *Mirror) copyLastState(ctx context.Context, p *Promotion) error {
	if err := m.copyLastTopics(ctx, p); err != nil {
		return err
	}
	if err := m.copyLastSchemas(ctx, p.survey); err != nil {
		return err
	}
	if err := m.copyLastOffsets(ctx, p); err != nil {
		return err
	}

	for _, g := range p.Groups {
		if g.State != transfer.Same {
			// The group has moved, so its settings are the operator's.
			continue
		}
		if err := m.copyGroupSettings(ctx, g.Name, g.Share); err != nil {
			return transfer.AsError(err).Advise("allow the user DescribeConfigs on the group, or name only the other groups with --groups; nothing was promoted")
		}
	}

	if err := m.listGaps(ctx, p); err != nil {
		return err
	}
	return m.copyLastAccess(ctx, p)
}

// compareCompacted fails if a compacted topic differs, as it does after a missed tombstone.
func (m *Mirror) compareCompacted(ctx context.Context, topics []*Topic, work *transfer.Work) error {
	compacted := slices.DeleteFunc(slices.Clone(topics), func(t *Topic) bool { return !t.compacted() })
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
	return nil
}

// copyLastOffsets writes the groups' offsets, and reads them back into p.Groups.
func (m *Mirror) copyLastOffsets(ctx context.Context, p *Promotion) error {
	plan, err := m.planOffsets(ctx, p.Topics, p.rest.groups, p.rest.ends)
	if err != nil {
		return err
	}
	if err := m.writeOffsets(ctx, plan); err != nil {
		return err
	}

	if err := m.planGroups(ctx, p); err != nil {
		return err
	}
	for _, g := range p.Groups {
		if g.IsBehind() || g.Stale {
			// A mirror that runs may have written older ones.
			return transfer.Problemf("group %q has changed on the target meanwhile", g.Name).Advise("repeat the command; nothing was promoted")
		}
	}
	return nil
}

// copyRest copies the records up to the source's ends. It gives up when nothing has been copied for
// three times the timeout.
func (m *Mirror) copyRest(ctx context.Context, p *Promotion, work *transfer.Work) error {
	config := m.copierConfig()
	config.BeforeGap = func(ctx context.Context, at partition, targetEnd, sourceStart int64) error {
		return m.recordGap(ctx, p.survey, at, targetEnd, sourceStart)
	}
	c := copier.New(config)
	c.Set(p.survey.copies(false))
	stopCopier := start(ctx, c)
	defer stopCopier()

	advanced := time.Now()
	for timeutil.Sleep(ctx, m.tick) {
		progress := c.Progress()
		left, slowest, fault := p.rest.leftToCopy(progress)
		if fault != nil {
			return fault.Advise("see: millrace mirror status")
		}

		before := work.Copy.Swap(left)
		switch {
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

// leftToCopy counts the offsets that the target lacks, and names an unfinished partition: one that
// waits, if there is one. The fault is for a partition that will never finish.
func (r rest) leftToCopy(progress map[partition]copier.Progress) (left int64, slowest partition, _ *transfer.Error) {
	for p, end := range r.ends {
		now := progress[p]
		if fault := blocked(p, now); fault != nil {
			return 0, p, fault
		}
		if now.End >= end && !now.CaughtUp.IsZero() {
			continue
		}

		left += max(end-max(now.End, now.SourceStart), 1)
		if progress[slowest].Waiting == nil {
			slowest = p
		}
	}
	return left, slowest, nil
}

// makeWritable deletes the keys. Nothing fences the source's producers, so it then looks for one.
func (m *Mirror) makeWritable(ctx context.Context, p *Promotion) error {
	for i, t := range transfer.SchedulesFirst(p.Topics, (*Topic).isSchedule) {
		if err := m.target.Promote(ctx, t.Name, t.staysPaused); err != nil {
			e := transfer.AsError(err)
			return e.Advise(fmt.Sprintf("%s; then repeat the command: %d of %d topics are promoted", e.Remedy, i, len(p.Topics)))
		}

		t.State = Writable
		t.Lag = min(t.Lag, 0) // -1 stays: without a source it is not known
		if t.isSchedule() {
			m.notef("the source's schedule of %s must be paused whenever the source runs, or both clusters deliver its records", t.deliversTo())
		}
	}

	if p.survey != nil {
		m.deletePosition(ctx, p.survey, p.Topics)
	}
	if err := m.endAccessCopy(ctx, p.Topics); err != nil {
		m.notef("%v; give the promotions of other topics --acls=false", err)
	}

	ends, err := m.source.Offsets(ctx, ops.HighWatermark, transfer.SortedPartitions(p.rest.ends)...)
	if err != nil {
		return transfer.AsError(err).Advise("the topics are promoted; see whether the source has got records since with: millrace mirror status")
	}
	if written := p.rest.written(ends); len(written) > 0 {
		return transfer.Problemf("the topics are promoted, but a producer has just written to the source: %s", transfer.Some(written)).
			Advise("millrace mirror status names the records that the target lacks; " + stopLateProducer)
	}
	return nil
}
