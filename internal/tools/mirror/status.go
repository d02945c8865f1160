package mirror

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/tools/copier"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// Status says how far the copies are.
type Status struct {
	Topics     []*Topic          `json:"topics"`
	Partitions []PartitionStatus `json:"partitions"`
	Groups     []transfer.Group  `json:"groups"`
	// OffsetsWaitFor is the partition that holds back the offsets of the groups that are behind.
	OffsetsWaitFor string `json:"offsets_wait_for,omitempty"`
	// Gaps are among the Problems too.
	Gaps []Gap `json:"gaps,omitempty"`
	// Problems are what does not pass until somebody acts.
	Problems []*transfer.Error `json:"problems"`
}

// PartitionStatus is one partition of a copy. An offset is -1 if it is not known.
type PartitionStatus struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	SourceEnd int64  `json:"source_end"`
	TargetEnd int64  `json:"target_end"`
	Lag       int64  `json:"lag"`
	Waiting   string `json:"waiting,omitempty"`
}

// Status asks the two clusters, so it needs no mirror that runs. It writes nothing.
func (m *Mirror) Status(ctx context.Context) (*Status, error) {
	s, err := m.firstSurvey(ctx)
	if err != nil {
		return nil, err
	}
	m.noteUnknownCopies(s)
	m.journal.stopAsTheRunHas(s)
	m.tryCreating(ctx, s)

	gaps, err := m.findGaps(ctx, s)
	if err != nil {
		return nil, err
	}
	progress, err := m.check(ctx, s)
	if err != nil {
		return nil, err
	}
	if err := m.measure(ctx, s.in(Missing)); err != nil {
		return nil, err
	}
	late, err := m.leftBehind(ctx, s)
	if err != nil {
		return nil, err
	}

	status := &Status{Topics: s.topics, Partitions: []PartitionStatus{}, Gaps: gapsOf(gaps), Problems: late}
	for _, t := range s.in(Stopped) {
		status.Problems = append(status.Problems, t.Problem)
	}
	for _, gap := range gaps {
		status.Problems = append(status.Problems, gap.problem())
	}
	if m.runKeepsAccess(s) && len(m.asTheRunsSee(s).in(Writable)) == 0 {
		status.Problems = append(status.Problems, m.revocationProblems(ctx)...)
		status.Problems = append(status.Problems, m.userProblems(ctx, s)...)
	}

	copies := s.in(Copy)
	m.journal.waitAsTheRunHas(copies, progress)
	status.Problems = append(status.Problems, refusals(progress)...)
	for _, t := range copies {
		status.addPartitions(t, progress)
		if err := m.addNewPartitions(ctx, status, t); err != nil {
			return nil, err
		}
	}
	if err := m.addErasures(ctx, status, copies); err != nil {
		return nil, err
	}
	if err := m.addGroups(ctx, status, copies, progress); err != nil {
		return nil, err
	}
	return status, nil
}

// addGroups compares the groups' offsets in the partitions that have not stopped.
func (m *Mirror) addGroups(ctx context.Context, status *Status, copies []*Topic, progress map[partition]copier.Progress) error {
	groups, err := m.sourceGroups(ctx, copies)
	if err != nil {
		return err
	}

	// Hidden groups, or a mistyped name, would look like groups that are up to date.
	if err := m.checkGroupsVisible(ctx); err != nil {
		status.Problems = append(status.Problems, transfer.AsError(err))
	}
	if len(copies) > 0 {
		if err := m.checkGroupPatterns(groups); err != nil {
			status.Problems = append(status.Problems, transfer.AsError(err))
		}
	}

	ends := map[partition]int64{}
	for _, row := range status.Partitions {
		p := partition{Topic: row.Topic, Index: row.Partition}
		if progress[p].Stopped == nil {
			ends[p] = row.SourceEnd
		}
	}
	plan, err := m.planOffsets(ctx, copies, groups, ends)
	if err != nil {
		return err
	}
	status.Groups = plan.states()
	status.Problems = append(status.Problems, plan.conflicts()...)
	status.Problems = append(status.Problems, m.journal.heldOffsetsProblems(copies, status.Groups)...)

	if slices.ContainsFunc(status.Groups, transfer.Group.IsBehind) {
		status.OffsetsWaitFor = slowest(status.Partitions, ends)
	}
	return nil
}

// check returns what a copier would find now.
func (m *Mirror) check(ctx context.Context, s *survey) (map[partition]copier.Progress, error) {
	const perTimeout = 100 // partitions, of which it reads a batch on each side
	ctx, cancel := context.WithTimeout(ctx, m.config.Timeout*time.Duration(1+len(partitionsOf(s.topics, (*Topic).shared))/perTimeout))
	defer cancel()
	progress, err := copier.Check(ctx, m.copierConfig(), s.copies(false))
	if err != nil {
		return nil, transfer.Problemf("read the partitions' ends on both sides: %w", err).Advise("check that all brokers are up, or give a longer --timeout")
	}
	return progress, nil
}

// blocked returns what keeps a partition from being copied until somebody acts, or nil.
func blocked(p partition, now copier.Progress) *transfer.Error {
	switch {
	case now.Stopped != nil:
		return transfer.Problemf("%s: %w", p, now.Stopped)
	case errors.Is(now.Waiting, copier.ErrCorrupt):
		return transfer.Problemf("%s: %w", p, now.Waiting)
	}
	return nil
}

// addPartitions adds the rows of a copy, and stops it if one of its partitions is blocked.
func (status *Status) addPartitions(t *Topic, progress map[partition]copier.Progress) {
	for _, p := range partitionsOf([]*Topic{t}, (*Topic).shared) {
		now := progress[p]
		row := PartitionStatus{Topic: p.Topic, Partition: p.Index, SourceEnd: now.SourceEnd, TargetEnd: now.End, Lag: lagOf(now)}
		if now.Waiting != nil {
			row.Waiting = now.Waiting.Error()
		}
		status.Partitions = append(status.Partitions, row)
		t.Lag += row.Lag

		if fault := blocked(p, now); fault != nil {
			t.stop(fault)
			status.Problems = append(status.Problems, fault)
		}
		if errors.Is(now.Waiting, kerr.LeaderNotAvailable) {
			status.Problems = append(status.Problems, leaderless(p, now))
		}
	}
}

// leaderless returns the problem of a partition whose brokers are down on one side.
func leaderless(p partition, now copier.Progress) *transfer.Error {
	return transfer.Problemf("%s has no leader, and all groups' offsets wait for it: %w", p, now.Waiting).
		Advise("unless an election ends that in seconds, start its brokers, or restart the mirror with --exclude " + p.Topic)
}

// addNewPartitions adds the rows of the partitions that a copy does not have yet.
func (m *Mirror) addNewPartitions(ctx context.Context, status *Status, t *Topic) error {
	added := partitionsOf([]*Topic{t}, (*Topic).all)[t.shared():]
	spans, err := m.source.Spans(ctx, added...)
	if err != nil {
		return err
	}

	for _, p := range added {
		row := PartitionStatus{Topic: p.Topic, Partition: p.Index, SourceEnd: spans[p].End, TargetEnd: -1, Lag: spans[p].End - spans[p].Start}
		row.Waiting = "the target does not have the partition; millrace mirror run adds it"
		status.Partitions = append(status.Partitions, row)
		t.Lag += row.Lag
	}
	return nil
}

// slowest names the running partition that waits, or else lags most. It is empty if none does either.
func slowest(rows []PartitionStatus, running map[partition]int64) (name string) {
	var worst PartitionStatus
	for _, row := range rows {
		p := partition{Topic: row.Topic, Index: row.Partition}
		_, runs := running[p]
		if runs && row.slowerThan(worst) {
			worst = row
			name = p.String()
		}
	}
	return name
}

func (p PartitionStatus) slowerThan(other PartitionStatus) bool {
	waits, otherWaits := p.Waiting != "", other.Waiting != ""
	if waits != otherWaits {
		return waits
	}
	return p.Lag > other.Lag
}

// leftBehind finds records on the source that the writable topics lack, and will never get.
func (m *Mirror) leftBehind(ctx context.Context, s *survey) ([]*transfer.Error, error) {
	all, err := m.compareAll(ctx, s.in(Writable), nil, (*comparison).lastRecords)
	problems := []*transfer.Error{}
	for _, c := range all {
		if c.difference == "" {
			continue
		}

		lacking := transfer.Span{Start: c.at, End: c.source.End}
		problem := transfer.Problemf("%s is writable on the target, and lacks the source's records at %s", c.partition, lacking)
		problems = append(problems, problem.Advise(leftBehindRemedy(c.topic.Name)))
	}
	return problems, err
}

// leftBehindRemedy tells what to do about records that a writable topic lacks.
func leftBehindRemedy(topic string) string {
	owner, isSchedule := protocol.ScheduleTarget(topic)
	if isSchedule {
		// Its records are also claims and notes of deliveries, which nobody can produce.
		return "to copy the schedule anew, delete " + topic + " on the target; if the target has taken over, pause the source's schedule, " +
			"and compare what is pending on both with: millrace schedule list " + owner
	}
	return stopLateProducer + "; if the target's topic never was a copy, delete it or add --exclude " + topic
}

const stopLateProducer = "stop what still writes to the source, and produce those records to the target"
