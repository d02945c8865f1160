package mirror

import (
	"context"
	"errors"
	"slices"
	"time"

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
	progress, err := m.check(ctx, s)
	if err != nil {
		return nil, err
	}
	if err := m.measure(ctx, s.in(Missing)); err != nil {
		return nil, err
	}
	status := &Status{Topics: s.topics, Partitions: []PartitionStatus{}}
	if status.Problems, err = m.leftBehind(ctx, s); err != nil {
		return nil, err
	}
	for _, t := range s.in(Stopped) {
		status.Problems = append(status.Problems, t.Problem)
	}
	groups, err := m.sourceGroups(ctx, s.in(Copy))
	if err != nil {
		return nil, err
	}
	ends, slowest := status.addPartitions(s, progress)
	status.Groups, err = m.target.CompareGroups(ctx, groups, ends)
	if slices.ContainsFunc(status.Groups, transfer.Group.IsBehind) {
		status.OffsetsWaitFor = slowest
	}
	return status, err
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

// addPartitions returns the source's ends of those that have not stopped, and the one that waits or
// else lags most.
func (status *Status) addPartitions(s *survey, progress map[partition]copier.Progress) (ends map[partition]int64, slowest string) {
	ends = map[partition]int64{}
	var worst PartitionStatus
	for _, t := range s.in(Copy) {
		for _, p := range partitionsOf([]*Topic{t}, (*Topic).shared) {
			now := progress[p]
			row := PartitionStatus{Topic: p.Topic, Partition: p.Index, SourceEnd: now.SourceEnd, TargetEnd: now.End, Lag: lagOf(now)}
			if now.Waiting != nil {
				row.Waiting = now.Waiting.Error()
			}
			t.Lag, status.Partitions = t.Lag+row.Lag, append(status.Partitions, row)
			if fault := blocked(p, now); fault != nil {
				t.stop(fault)
				status.Problems = append(status.Problems, fault)
			}
			if now.Stopped != nil {
				continue
			}
			ends[p] = now.SourceEnd
			if waits, waited := row.Waiting != "", worst.Waiting != ""; waits && !waited || waits == waited && row.Lag > worst.Lag {
				worst, slowest = row, p.String()
			}
		}
	}
	return ends, slowest
}

// leftBehind finds records on the source that the writable topics lack, and will never get.
func (m *Mirror) leftBehind(ctx context.Context, s *survey) ([]*transfer.Error, error) {
	all, err := m.compareAll(ctx, s.in(Writable), nil, (*comparison).lastRecords)
	problems := []*transfer.Error{}
	for _, c := range all {
		if c.difference != "" {
			problems = append(problems, transfer.Problemf("%s is writable on the target, and lacks the source's records at %s", c.partition, transfer.Span{Start: c.at, End: c.source.End}).
				Advise(stopLateProducer+"; if the target's topic never was a copy, delete it or add --exclude "+c.topic.Name))
		}
	}
	return problems, err
}

const stopLateProducer = "stop what still writes to the source, and produce those records to the target"
