package client

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
)

// askAgainAfter is the pause before the sender repeats a question on which records wait.
const askAgainAfter = metadataMinAge

// layout is what a broker says of a topic's partitions.
type layout struct {
	id         string // in Kafka's text form; empty if the topic is missing, or brokers give none
	partitions []kmsg.MetadataResponseTopicPartition
	brokers    []kmsg.MetadataResponseBroker
	refusal    error // the broker's error for the topic
}

// locate asks for a topic's layout. An error means that no broker has answered.
func (s *sender) locate(t *topicQueue) (layout, error) {
	s.mu.Lock()
	t.asked = time.Now()
	if t.unanswered.IsZero() {
		t.unanswered = t.asked
	}
	s.mu.Unlock()

	// franz-go's pauses between tries grow, which would delay the end of an outage.
	ctx, cancel := context.WithTimeout(s.main.Context(), brokerPatience)
	defer cancel()

	response, err := ops.MetadataQuery{Topics: []string{t.name}, CreatesTopics: s.createsTopics}.Ask(ctx, s.main)
	if err != nil {
		return layout{}, err
	}
	found := layoutIn(response)

	s.mu.Lock()
	defer s.mu.Unlock()
	t.unanswered, t.refusal = time.Time{}, found.refusal
	return found, nil
}

func layoutIn(response *kmsg.MetadataResponse) layout {
	if len(response.Topics) != 1 {
		return layout{refusal: kerr.UnknownTopicOrPartition}
	}

	topic := response.Topics[0]
	found := layout{partitions: topic.Partitions, brokers: response.Brokers, refusal: kerr.ErrorForCode(topic.ErrorCode)}
	if found.refusal == nil && len(found.partitions) == 0 {
		found.refusal = kerr.LeaderNotAvailable
	}
	if found.refusal == nil && topic.TopicID != [16]byte{} {
		found.id = base64.RawURLEncoding.EncodeToString(topic.TopicID[:])
	}
	return found
}

// resolveLocked stops placing and sending the topic's records until its layout is known afresh.
func (s *sender) resolveLocked(t *topicQueue) {
	if t.resolving {
		return
	}
	t.resolving = true

	go func() {
		for !s.tryToResolve(t) {
			select {
			case <-time.After(askAgainAfter):
			case <-s.main.Context().Done(): // failHeld leaves no record to wait for
			}
		}
	}()
}

// tryToResolve asks once for the layout. It reports whether no record waits for another try.
func (s *sender) tryToResolve(t *topicQueue) bool {
	misdirected := s.collectMisdirected(t)
	found, err := s.locate(t)
	again := s.follow(t, misdirected, found.id)
	if err == nil {
		s.readRulesOnce(t)
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	if len(again) > 0 || found.refusal != nil || err == nil && found.id != t.id {
		s.unplaceLocked(t, again)
	}

	switch {
	case err != nil || found.refusal != nil:
		t.located = false
		s.countFailedTryLocked(&t.unplaced, found.refusal)
	case len(t.misdirected) > 0: // they have come back since the question, which may be outdated
	default:
		s.adoptLocked(t, found)
		t.located, t.resolving = true, false
		s.placeWaitingLocked(t)
		return true
	}

	s.sweepLocked(&t.unplaced, time.Now())
	t.resolving = len(t.unplaced.records) > 0 || len(t.misdirected) > 0
	return !t.resolving
}

// unplaceLocked makes all records that the sender holds for a topic, and some more, wait for its
// layout again. They keep the order in which they were given.
func (s *sender) unplaceLocked(t *topicQueue, more []*outgoing) {
	all := slices.Concat(more, t.unplaced.drain())
	for _, q := range t.partitions {
		all = append(all, q.drain()...)
	}
	slices.SortFunc(all, func(a, b *outgoing) int { return cmp.Compare(a.number, b.number) })

	for _, o := range all {
		o.queue.used.remove(o)
		o.queue = &t.unplaced
		o.queue.used.add(o)
		s.enqueueLocked(o)
	}
}

// placeWaitingLocked moves the records that have waited for the layout to their partitions.
func (s *sender) placeWaitingLocked(t *topicQueue) {
	for _, o := range t.unplaced.drain() {
		o.queue.used.remove(o)
		t.located = true // a wrong choice of the partitioner must not hold up the next record
		err := s.placeLocked(o)
		o.queue.used.add(o)

		if err != nil {
			s.failLocked(o, err)
		} else {
			s.enqueueLocked(o)
		}
	}
	s.wakeBlockedLocked()
}

// adoptLocked takes over the partitions and the leaders of a layout.
func (s *sender) adoptLocked(t *topicQueue, found layout) {
	if found.id != t.id {
		// The rules may be those of a topic that was missing, or that was deleted since.
		t.stale = t.stale || t.wasMissing || t.id != ""
		t.id, t.partitions, t.wasMissing = found.id, nil, false
	}

	// franz-go rejects a partition that it does not know. So once it has the topic, only it adds some.
	if len(t.partitions) == 0 || !t.acknowledged {
		for len(t.partitions) < len(found.partitions) {
			t.addPartition()
		}
	}

	for _, b := range found.brokers {
		s.leaders.get(b.NodeID).rack = textOf(b.Rack)
	}
	for _, p := range found.partitions {
		if p.Partition >= 0 && int(p.Partition) < len(t.partitions) {
			s.learnLeaderLocked(t.partitions[p.Partition], p.Leader, p.LeaderEpoch)
		}
	}
	t.reviewed = time.Time{}
}

// learnLeaderLocked notes the leader of a partition, unless the news is outdated. A leader that
// answers is given up only for a later one, since the source may be a broker that is cut off.
func (s *sender) learnLeaderLocked(q *partitionQueue, node, epoch int32) {
	answers := q.leader != nil && q.leader.state == answering
	if answers && (epoch < q.epoch || epoch == q.epoch && node < 0) {
		return
	}

	q.leader, q.epoch = nil, epoch
	if node >= 0 {
		q.leader = s.leaders.get(node)
	}
}

// learnFromKgoLocked takes over the new partitions and leaders of which the main client has heard.
func (s *sender) learnFromKgoLocked(t *topicQueue) {
	if known := t.knownIDs[s.main]; known != "" && known != t.id {
		return
	}

	for i := 0; ; i++ {
		node, epoch, err := s.main.PartitionLeader(t.name, int32(i))
		if i == len(t.partitions) {
			if !knowsPartition(s.main, t.name, int32(i)) {
				return
			}
			t.addPartition()
		}

		if node >= 0 && err == nil && epoch > t.partitions[i].epoch {
			s.learnLeaderLocked(t.partitions[i], node, epoch)
		}
	}
}

// knowsPartition reports whether a franz-go client has heard of a partition, with a leader or without.
func knowsPartition(client *kgo.Client, topic string, partition int32) bool {
	node, _, err := client.PartitionLeader(topic, partition)

	// For a partition that it does not have, franz-go returns the error of the topic.
	return node >= 0 || errors.Is(err, kerr.LeaderNotAvailable) && !topicHasError(client, topic)
}

func topicHasError(client *kgo.Client, topic string) bool {
	_, _, err := client.PartitionLeader(topic, math.MaxInt32)
	return err != nil
}

// relocateLocked asks who leads a topic's partitions now, unless that was just asked.
func (s *sender) relocateLocked(t *topicQueue, now time.Time) {
	if t.relocating || now.Sub(t.asked) < askAgainAfter {
		return
	}
	t.relocating = true
	go s.relocate(t)
}

func (s *sender) relocate(t *topicQueue) {
	found, err := s.locate(t)

	s.mu.Lock()
	defer s.mu.Unlock()

	t.relocating = false
	switch {
	case err != nil || t.resolving:
	case found.refusal != nil || found.id != t.id:
		s.resolveLocked(t)
	default:
		s.adoptLocked(t, found)
	}

	for _, q := range t.partitions {
		if q.leader == nil || q.leader.state == silent {
			s.countFailedTryLocked(q, nil)
		}
	}
	s.wakeBlockedLocked()
}

// countFailedTryLocked counts a question that has not helped the records of a queue, and gives up
// on them where franz-go would. refusal is a broker's error for the topic, or nil.
func (s *sender) countFailedTryLocked(q *partitionQueue, refusal error) {
	t := q.topic
	missing := errors.Is(refusal, kerr.UnknownTopicOrPartition)
	t.wasMissing = t.wasMissing || missing

	for _, o := range q.records {
		if o.state != held || o.begin.After(t.asked) {
			continue
		}

		o.tries++
		if missing {
			o.unknownTries++
		}

		final := refusal != nil && !kerr.IsRetriable(refusal)
		if final || missing && s.unknownRetries >= 0 && o.unknownTries > s.unknownRetries {
			o.fault = refusal
		}
	}
}
