package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/erasure"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// This file repeats the source's erasures in the copies. erasureplan.go says how.

// orderList is one side's orders for some topics. It reads only those that are new.
type orderList struct {
	topics map[[16]byte]bool
	orders []tags.ErasureOrder
}

// update makes the list that of some topics, as it is now.
func (l *orderList) update(ctx context.Context, side *transfer.Cluster, topics []*Topic, idOf func(*Topic) [16]byte) error {
	ids := map[[16]byte]bool{}
	for _, t := range topics {
		ids[idOf(t)] = true
	}
	if !maps.Equal(ids, l.topics) {
		*l = orderList{topics: ids}
	}
	if len(ids) == 0 {
		return nil
	}

	asked := tags.ErasureRead{Topics: slices.Collect(maps.Keys(ids))}
	if len(l.orders) > 0 {
		asked.After = l.orders[len(l.orders)-1].ID
	}
	added, err := side.Orders(ctx, asked)

	if len(added) > 0 && len(l.orders) > 0 && added[0].ID == l.orders[0].ID {
		// A recovery of the metadata has lost the last order, so the answer has them all.
		l.orders = nil
	}
	l.orders = append(l.orders, added...)
	return err
}

// erasureFollower repeats the source's orders in some copies. One goroutine at a time may use it.
type erasureFollower struct {
	m              *Mirror
	source, target orderList
	// progress is how far the target has come with each of its orders, by their ids.
	progress map[uint64]erasure.Progress
}

func (m *Mirror) newErasureFollower() *erasureFollower {
	return &erasureFollower{m: m, progress: map[uint64]erasure.Progress{}}
}

func (m *Mirror) targetEraser() *erasure.Eraser {
	return &erasure.Eraser{Cluster: ops.KgoTransport(m.config.Target.Kgo()), Timeout: m.config.Timeout}
}

// stoppedCopies returns the source's copies that get no more records. They still have those that it erases.
func (s *survey) stoppedCopies() []*Topic {
	return slices.DeleteFunc(s.in(Stopped), func(t *Topic) bool {
		if t.target == nil {
			return true
		}

		cluster, _ := t.target.Origin()
		return cluster != s.source.ID || rules.IsBeingRestored(t.target.Values)
	})
}

// readDebts returns what some copies lack of the source's orders now.
func (f *erasureFollower) readDebts(ctx context.Context, copies []*Topic) ([]debt, error) {
	if err := f.source.update(ctx, f.m.source, copies, (*Topic).sourceID); err != nil || len(f.source.orders) == 0 {
		return nil, err
	}
	if err := f.readTarget(ctx, copies); err != nil {
		return nil, err
	}
	return debtsOf(copies, f.source.orders, repeatsIn(f.target.orders)), nil
}

func (f *erasureFollower) readTarget(ctx context.Context, copies []*Topic) error {
	return f.target.update(ctx, f.m.target, copies, func(t *Topic) [16]byte { return t.target.ID })
}

// follow gives some copies the orders that are due.
func (f *erasureFollower) follow(ctx context.Context, copies []*Topic) error {
	debts, err := f.readDebts(ctx, copies)
	if err != nil || len(debts) == 0 {
		return err
	}

	owing := slices.DeleteFunc(slices.Clone(copies), func(t *Topic) bool {
		return !slices.ContainsFunc(debts, func(d debt) bool { return d.copy == t })
	})
	ends, err := f.m.copyEnds(ctx, owing)
	if err != nil {
		return err
	}

	var due []tags.ErasureOrder
	for _, d := range debts {
		termEnds, err := f.m.termEnds(ctx, d)
		if err != nil {
			return err
		}

		part := d.partFor(ends, termEnds)
		if len(part.Partitions) > 0 && !(d.isBegun && isUnfinished(part)) {
			due = withPart(due, d.order, d.order.ID, part)
		}
	}
	return f.give(ctx, copies, due)
}

// copyEnds returns the high watermarks of all partitions that some copies have.
func (m *Mirror) copyEnds(ctx context.Context, copies []*Topic) (map[partition]int64, error) {
	return m.target.Offsets(ctx, ops.HighWatermark, partitionsOf(copies, func(t *Topic) int32 { return t.target.Partitions })...)
}

// termEnds returns where the source's logs have left the terms of an order by keys. One by offsets has stamps instead.
// A stopped copy's source may be gone, or another log by now.
func (m *Mirror) termEnds(ctx context.Context, d debt) (map[partition]int64, error) {
	ends := map[partition]int64{}
	if len(d.order.Keys) == 0 || d.copy.State != Copy {
		return ends, nil
	}

	var request kadm.OffsetForLeaderEpochRequest
	for _, p := range d.part.Partitions {
		request.Add(d.copy.Name, p.Partition, p.Term)
	}

	err := m.source.Do(ctx, "read the leader epochs of topic "+d.copy.Name, func(ctx context.Context) error {
		answers, err := m.source.Admin().Kadm().OffsetForLeaderEpoch(ctx, request)
		for index, answer := range answers[d.copy.Name] {
			err = cmp.Or(err, answer.Err)
			if answer.Err == nil && answer.EndOffset >= 0 {
				ends[partition{Topic: d.copy.Name, Index: index}] = answer.EndOffset
			}
		}
		return err
	})
	return ends, err
}

// give gives some orders, and then reads the target's list again.
func (f *erasureFollower) give(ctx context.Context, copies []*Topic, orders []tags.ErasureOrder) error {
	if len(orders) == 0 {
		return nil
	}
	if err := f.m.targetEraser().Repeat(ctx, orders); err != nil {
		return erasureRefusal(err)
	}
	return f.readTarget(ctx, copies)
}

// erasureRefusal returns the error of a target that has not taken an order.
func erasureRefusal(err error) *transfer.Error {
	return transfer.Target.Failed("erase from the copies what the source has erased", err)
}

// marks returns how far each copy has carried out the source's orders, by name. It goes by the lists that follow has
// read. Unless again is set, it does not ask about orders whose records only have to expire.
func (f *erasureFollower) marks(ctx context.Context, copies []*Topic, again bool) map[string]erasure.CopyMark {
	repeats := repeatsIn(f.target.orders)
	f.askProgress(ctx, repeats, again)

	marks := map[string]erasure.CopyMark{}
	for _, t := range copies {
		marks[t.Name] = f.markOf(t, repeats)
	}
	return marks
}

// askProgress asks the target about the finished orders that were not clean yet.
func (f *erasureFollower) askProgress(ctx context.Context, repeats map[repeat]repeated, again bool) {
	byNumber := map[uint64]erasure.Progress{}
	for _, r := range repeats {
		known := f.progress[r.order.ID]
		if isUnfinished(r.part) || known == erasure.Clean || known == erasure.Expiring && !again {
			continue
		}

		number := r.order.Erasure
		if byNumber[number] == "" {
			byNumber[number] = progressOf(f.m.targetEraser().Status(ctx, number))
		}
		f.progress[r.order.ID] = byNumber[number]
	}
}

func progressOf(status erasure.Status, err error) erasure.Progress {
	switch {
	case err != nil, !status.IsSettled():
		return erasure.Pending
	case !status.IsClean():
		return erasure.Expiring
	}
	return erasure.Clean
}

// markOf returns up to which of the source's orders a copy has carried out all.
func (f *erasureFollower) markOf(t *Topic, repeats map[repeat]repeated) (mark erasure.CopyMark) {
	id := t.sourceID()
	for _, order := range f.source.orders {
		if !slices.ContainsFunc(order.Topics, func(part tags.ErasureTopic) bool { return part.ID == id }) {
			continue
		}

		given, isGiven := repeats[repeat{order.ID, t.target.ID}]
		progress := cmp.Or(f.progress[given.order.ID], erasure.Pending)
		if !isGiven || isUnfinished(given.part) || progress == erasure.Pending {
			break
		}

		if progress == erasure.Clean && mark.Clean == mark.Settled {
			mark.Clean = order.ID
		}
		mark.Settled = order.ID
	}
	return mark
}

// syncErasures gives the copies the orders that are due, and tells the source once that changes their marks.
func (r *Runner) syncErasures(ctx context.Context) {
	copies := r.survey.in(Copy)

	// The source may deny a stopped topic, which must not hold up the others.
	err := r.erasures.follow(ctx, copies)
	r.report(ctx, "erasures", cmp.Or(err, r.stoppedErasures.follow(ctx, r.survey.stoppedCopies())))
	if err != nil {
		return
	}

	again := !r.marked.Equal(r.surveyed)
	r.marked = r.surveyed

	r.marks = r.erasures.marks(ctx, copies, again)
	maps.DeleteFunc(r.marks, func(_ string, mark erasure.CopyMark) bool { return mark == erasure.CopyMark{} })
	if !maps.Equal(r.marks, r.committedMarks) {
		r.syncPosition(ctx)
	}
}

// eraseBeforePromotion returns once the leaders of the copies have carried out all orders that can be known. The other
// replicas follow by themselves, and a failover must not wait for a broker that is away.
func (m *Mirror) eraseBeforePromotion(ctx context.Context, p *Promotion) error {
	f := m.newErasureFollower()
	if p.survey != nil {
		if err := f.follow(ctx, p.Topics); err != nil {
			return nothingPromoted(transfer.AsError(err))
		}
	}

	if err := f.finish(ctx, p.Topics); err != nil {
		return nothingPromoted(transfer.AsError(err))
	}
	return f.awaitLeaders(ctx)
}

// finish finishes the unfinished orders of some copies where those end now.
func (f *erasureFollower) finish(ctx context.Context, copies []*Topic) error {
	if err := f.readTarget(ctx, copies); err != nil {
		return err
	}

	unfinished := slices.DeleteFunc(slices.Collect(maps.Values(repeatsIn(f.target.orders))), func(r repeated) bool { return !isUnfinished(r.part) })
	if len(unfinished) == 0 {
		return nil
	}
	slices.SortFunc(unfinished, func(a, b repeated) int { return cmp.Compare(a.order.Repeats, b.order.Repeats) })

	ends, err := f.m.copyEnds(ctx, copies)
	if err != nil {
		return err
	}

	var due []tags.ErasureOrder
	for _, r := range unfinished {
		due = withPart(due, r.order, r.order.Repeats, finishedAt(r.part, ends))
	}
	return f.give(ctx, copies, due)
}

// awaitLeaders waits for the last order of each partition, since a replica carries them out in turn. It gives
// up after three times the timeout.
func (f *erasureFollower) awaitLeaders(ctx context.Context) error {
	last := map[ops.Partition]uint64{}
	for _, order := range f.target.orders {
		for _, part := range order.Topics {
			for _, p := range part.Partitions {
				last[ops.Partition{Topic: part.Name, Index: p.Partition}] = order.Erasure
			}
		}
	}
	byNumber := map[uint64][]ops.Partition{}
	for p, number := range last {
		byNumber[number] = append(byNumber[number], p)
	}

	limited, cancel := context.WithTimeout(ctx, 3*f.m.config.Timeout)
	defer cancel()
	for number, partitions := range byNumber {
		var reason string
		err := f.m.targetEraser().AwaitLeaders(limited, number, partitions, func(why string) { reason = why })

		switch {
		case errors.Is(err, context.DeadlineExceeded) && reason != "" && ctx.Err() == nil:
			return transfer.Problemf("the copies still have erased records: %s", reason).
				Advise(fmt.Sprintf("wait on the target with millrace erase status %d --wait, and repeat the command; nothing was promoted", number))
		case err != nil:
			return nothingPromoted(erasureRefusal(err))
		}
	}
	return nil
}

// addErasures says which copies lack erasures of the source, and adds a problem if the target would not take them.
func (m *Mirror) addErasures(ctx context.Context, status *Status, copies []*Topic) error {
	debts, err := m.newErasureFollower().readDebts(ctx, copies)
	if err != nil || len(debts) == 0 {
		return err
	}

	names := map[[16]byte]string{}
	for _, d := range debts {
		if names[d.copy.target.ID] == "" {
			names[d.copy.target.ID] = d.copy.Name
			d.copy.Remarks = append(d.copy.Remarks, fmt.Sprintf("it may still have records of the source's erasure %d; millrace mirror run erases them", d.order.Erasure))
		}
	}

	if err := m.targetEraser().CheckCopies(ctx, names); err != nil {
		status.Problems = append(status.Problems, erasureRefusal(err))
	}
	return nil
}
