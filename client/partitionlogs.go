package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
)

// leaderPauses are the pauses before partitions are asked for again. They cover a leader that
// hands over or has just been elected, not an election after a crash.
var leaderPauses = []time.Duration{25 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond}

// partitionLog is where a partition is led and the ends of its log, or why these are not known.
type partitionLog struct {
	topicPartition
	bounds
	topicID [16]byte
	leader  int32
	err     error
}

// partitionLogs finds out what it can about these partitions, and leaves out those that do not
// exist. Unlike listBounds it does not wait for a partition that has no leader.
func (a *Admin) partitionLogs(ctx context.Context, wanted map[topicPartition]bool) map[topicPartition]*partitionLog {
	ctx, cancel := patient(ctx, 2*brokerPatience) // metadata, then offsets
	defer cancel()
	all, open := map[topicPartition]*partitionLog{}, maps.Clone(wanted)
	for try := 0; len(open) > 0; try++ {
		logs, err := a.locate(ctx, open)
		if err != nil {
			for tp := range open {
				if all[tp] == nil { // otherwise the earlier error says more
					all[tp] = &partitionLog{topicPartition: tp, err: fmt.Errorf("find the leader of topic %q: %w", tp.topic, err)}
				}
			}
			break
		}
		a.askLeaders(ctx, logs)
		clear(open)
		for _, log := range logs {
			all[log.topicPartition] = log
			if transient(log.err) && !errors.Is(log.err, context.DeadlineExceeded) {
				open[log.topicPartition] = true
			}
		}
		if len(open) == 0 || try == len(leaderPauses) {
			break
		}
		select {
		case <-time.After(leaderPauses[try]):
		case <-ctx.Done():
			return all
		}
	}
	return all
}

// locate finds the leaders of those partitions that exist.
func (a *Admin) locate(ctx context.Context, wanted map[topicPartition]bool) ([]*partitionLog, error) {
	byTopic := map[string][]int32{}
	for tp := range wanted {
		byTopic[tp.topic] = append(byTopic[tp.topic], tp.partition)
	}
	cluster, err := a.metadata(ctx, slices.Collect(maps.Keys(byTopic)))
	if err != nil {
		return nil, err
	}
	var logs []*partitionLog
	for _, t := range cluster.Topics {
		if t.Topic == nil || t.ErrorCode == kerr.UnknownTopicOrPartition.Code {
			continue
		}
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			for _, partition := range byTopic[*t.Topic] {
				logs = append(logs, &partitionLog{topicPartition: topicPartition{*t.Topic, partition}, err: convert(err, *t.Topic, -1)})
			}
			continue
		}
		for _, p := range t.Partitions {
			if tp := (topicPartition{*t.Topic, p.Partition}); wanted[tp] {
				log := &partitionLog{topicPartition: tp, topicID: t.TopicID, leader: p.Leader}
				if p.Leader < 0 {
					log.err = &KafkaError{
						Code: kerr.LeaderNotAvailable.Code, Name: kerr.LeaderNotAvailable.Message,
						Message: "it has no leader", Topic: tp.topic, Partition: tp.partition,
					}
				}
				logs = append(logs, log)
			}
		}
	}
	return logs, nil
}

// askLeaders fills in the bounds, with three requests to each leader.
func (a *Admin) askLeaders(ctx context.Context, logs []*partitionLog) {
	ctx, cancel := context.WithTimeout(ctx, brokerPatience)
	defer cancel()
	byLeader := map[int32][]*partitionLog{}
	for _, log := range logs {
		if log.err == nil {
			byLeader[log.leader] = append(byLeader[log.leader], log)
		}
	}
	var asking sync.WaitGroup
	for leader, led := range byLeader {
		asking.Go(func() {
			list := func(lookup ops.Lookup, set func(*partitionLog, int64)) {
				a.listOffsets(ctx, leader, led, lookup, set)
				led = slices.DeleteFunc(led, func(log *partitionLog) bool { return log.err != nil })
			}
			list(ops.LogStart, func(log *partitionLog, offset int64) { log.start = offset })
			// In the other order, records that arrive in between would look like an open transaction.
			list(ops.HighWatermark, func(log *partitionLog, high int64) { log.end = high })
			list(ops.StableEnd, func(log *partitionLog, stable int64) {
				log.unstable = max(log.end-stable, 0)
				log.end = stable
			})
		})
	}
	asking.Wait()
}

// listOffsets calls set for each log, or gives it an error.
func (a *Admin) listOffsets(ctx context.Context, leader int32, logs []*partitionLog, lookup ops.Lookup, set func(*partitionLog, int64)) {
	if len(logs) == 0 {
		return
	}
	query := ops.OffsetsQuery{Lookup: lookup}
	open := make(map[topicPartition]*partitionLog, len(logs))
	for _, log := range logs {
		query.Partitions = append(query.Partitions, ops.Partition{Topic: log.topic, Index: log.partition})
		open[log.topicPartition] = log
	}
	answer, err := askBroker[*kmsg.ListOffsetsResponse](ctx, a, leader, query.Request())
	if err == nil {
		err = errLeftOut
		for _, t := range answer.Topics {
			for _, p := range t.Partitions {
				if log := open[topicPartition{t.Topic, p.Partition}]; log != nil {
					log.err = convert(kerr.ErrorForCode(p.ErrorCode), t.Topic, p.Partition)
					set(log, p.Offset)
					delete(open, log.topicPartition)
				}
			}
		}
	}
	for _, log := range open {
		log.err = log.unanswered(err)
	}
}

// unanswered is the error of a request to the leader that failed as a whole.
func (l *partitionLog) unanswered(err error) error {
	return fmt.Errorf("topic %q partition %d: no answer from its leader, node %d: %w", l.topic, l.partition, l.leader, err)
}
