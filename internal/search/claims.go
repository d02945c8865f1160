package search

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/protocol"
)

// claims follows the deliveries that are under way. A due record leaves its schedule before its topic
// has it. In between it is only in a claim, a record of the schedule that holds a batch for one partition
// of the topic (docs/internals/keyed.md).
type claims struct {
	open map[claimID]*kgo.Record
	// arrived has the highest epoch of the scheduled records that were read in their topics. A schedule
	// raises its epoch for each round of claims, and a claim stays open for a moment after its delivery.
	arrived map[delivery]int16
}

type claimID struct {
	schedule  string
	partition int32
	key       string
}

// delivery is a schedule's producer in one partition of its topic.
type delivery struct {
	topic     string
	partition int32
	producer  int64
}

// note takes a claim, or the tombstone that ends it.
func (c *claims) note(r *kgo.Record) {
	id := claimID{r.Topic, r.Partition, string(r.Key)}
	if r.Value == nil {
		delete(c.open, id)
		return
	}
	c.open[id] = ops.CloneRecord(r)
}

// noteArrival takes a record of a topic that has a schedule.
func (c *claims) noteArrival(r *kgo.Record) {
	wasScheduled := slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == protocol.HeaderScheduleID })
	if !wasScheduled {
		return
	}

	at := delivery{r.Topic, r.Partition, r.ProducerID}
	c.arrived[at] = max(c.arrived[at], r.ProducerEpoch)
}

// undelivered returns the records of a claim that were not read in their topic.
func (c *claims) undelivered(claim *kgo.Record) ([]*kgo.Record, error) {
	records, partition, err := keyed.Claimed(claim)
	if err != nil {
		return nil, err
	}

	target, _ := protocol.ScheduleTarget(claim.Topic)
	return slices.DeleteFunc(records, func(r *kgo.Record) bool {
		epoch, isKnown := c.arrived[delivery{target, partition, r.ProducerID}]
		return isKnown && r.ProducerEpoch <= epoch
	}), nil
}

// matchClaim returns the matches in an open claim. Its records have the timestamp that they will have in
// their topic, so the whole period applies.
func (s *Search) matchClaim(ctx context.Context, claim *kgo.Record) (matches []*kgo.Record, _ error) {
	records, err := s.claims.undelivered(claim)
	if err != nil {
		return nil, err
	}

	for _, r := range records {
		isMatch, err := s.matchInPeriod(ctx, r)
		if err != nil {
			return matches, err
		}
		if isMatch {
			matches = append(matches, r)
		}
	}
	return matches, nil
}
