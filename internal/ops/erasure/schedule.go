package erasure

import (
	"crypto/sha256"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules"
)

// This file decides about the records of a schedule. A scheduled record has up to three copies: under its id, in a
// claim, and in the topic that it is delivered to. All are erased if one is chosen.

// delivery identifies the copies of a scheduled record.
type delivery struct {
	id      string
	content [sha256.Size]byte
}

// deliveryOf takes a record in the form in which its topic gets it, and reports false if it was never scheduled.
func deliveryOf(r *kgo.Record) (_ delivery, wasScheduled bool) {
	id := rules.LetterHeader(r, protocol.HeaderScheduleID)
	if id == "" {
		return delivery{}, false
	}

	// A record without a key gets its id as one, unless the topic validates keys.
	key := r.Key
	if key == nil {
		key = []byte(id)
	}
	return delivery{id, tags.ContentHash(key, r.Value)}, true
}

// scheduleState follows the log of a schedule.
type scheduleState struct {
	*topic
	target *topic

	// deliveries are the scheduled records that are chosen, here or in the target.
	deliveries map[delivery]bool
	// chosenIDs are the ids that have a chosen record.
	chosenIDs map[string]bool
	// pending has the version of each id whose last record is chosen.
	pending map[string]int64
	// lookalikes has the last record of an id if that only equals a chosen one. While it is pending it is a later
	// record, which stays. Once another follows it, it is a copy.
	lookalikes map[string]*kgo.Record
	// openClaims has the claims with a chosen record that no tombstone has ended.
	openClaims map[claimKey]bool
}

type claimKey struct {
	partition int32
	key       string
}

func newScheduleState(t, target *topic) *scheduleState {
	return &scheduleState{
		topic: t, target: target, deliveries: map[delivery]bool{}, chosenIDs: map[string]bool{},
		pending: map[string]int64{}, lookalikes: map[string]*kgo.Record{}, openClaims: map[claimKey]bool{},
	}
}

// matcher reports whether the request chooses a record by itself. An error means that the search cannot go on.
type matcher func(*kgo.Record) (bool, error)

func matchNothing(*kgo.Record) (bool, error) { return false, nil }

// noteDelivered takes a chosen record of the target.
func (s *scheduleState) noteDelivered(r *kgo.Record) {
	if d, wasScheduled := deliveryOf(r); wasScheduled {
		s.deliveries[d] = true
	}
}

// isCopy reports whether a record, as its topic gets it, equals a scheduled one that is chosen.
func (s *scheduleState) isCopy(r *kgo.Record) bool {
	d, wasScheduled := deliveryOf(r)
	return wasScheduled && s.deliveries[d]
}

// take decides about the schedule's next record. It chooses no tombstone, or an id could be pending again.
func (s *scheduleState) take(r *kgo.Record, matches matcher) error {
	if protocol.IsClaim(r.Key) {
		return s.takeClaim(r, matches)
	}

	id := string(r.Key)
	delete(s.pending, id)
	if earlier := s.lookalikes[id]; earlier != nil && earlier.Offset < r.Offset {
		s.chooseRecord(earlier)
		s.chosenIDs[id] = true
		delete(s.lookalikes, id)
	}
	if r.Value == nil {
		return nil
	}

	delivered := keyed.WithDeliveredKey(r)
	isMatch, err := matches(delivered)
	if err != nil {
		return err
	}

	isCopy := s.isCopy(delivered)
	repeats := rules.LetterHeader(r, protocol.HeaderDeliverNext) != ""
	switch {
	case isMatch, isCopy && repeats:
		s.chooseRecord(r)
		s.noteDelivered(delivered)
		s.chosenIDs[id] = true
		s.pending[id] = r.Offset
	case isCopy:
		s.lookalikes[id] = ops.CloneRecord(r)
	}
	return nil
}

// takeClaim chooses a claim that holds a chosen record. The others in its batch are lost unless the claim has ended.
func (s *scheduleState) takeClaim(claim *kgo.Record, matches matcher) error {
	key := claimKey{claim.Partition, string(claim.Key)}
	delete(s.openClaims, key)
	if claim.Value == nil {
		return nil
	}

	records, _, err := keyed.Claimed(claim)
	if err != nil {
		return err
	}

	for _, r := range records {
		isMatch, err := matches(r)
		if err != nil {
			return err
		}

		if isMatch || s.isCopy(r) {
			s.chooseRecord(claim)
			s.noteDelivered(r)
			s.openClaims[key] = true
		}
	}
	return nil
}
