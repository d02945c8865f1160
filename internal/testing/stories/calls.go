package stories

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/testing/stories/stage"
)

// A call is what is known of one call of a service.
type call struct {
	stage.Call
	// number is its place among the service's calls.
	number int
	began  moment
	// waitingSince is when it began, or when an earlier call to its partition was last acknowledged.
	waitingSince time.Time
	// offset is set once it is acknowledged.
	offset int64
}

// calls is what the callers of one service have reported.
type calls struct {
	// made counts the calls.
	made int
	// open has the calls without an outcome, by the names of their records.
	open         map[string]*call
	acknowledged []*call
}

func newCalls() *calls {
	return &calls{open: map[string]*call{}}
}

// begin notes a call that is about to be made.
func (s *calls) begin(made stage.Call, now moment) {
	s.made++
	s.open[made.Value] = &call{Call: made, number: s.made, began: now, waitingSince: now.at}
}

// acknowledge notes that a call's record is stored. The calls that queue behind it have then moved up.
func (s *calls) acknowledge(done *call, offset int64, now time.Time) {
	done.offset = offset
	s.acknowledged = append(s.acknowledged, done)

	for _, other := range s.open {
		if other.Partition == done.Partition && other.number > done.number {
			other.waitingSince = now
		}
	}
}

// endCall notes the outcome of a service's call, and returns what is wrong with it already.
func (w *world) endCall(c *client, made stage.Call, outcome stage.Outcome, now time.Time) []Violation {
	done, isOpen := c.calls.open[made.Value]
	if !isOpen {
		return []Violation{violation(FailureIsTrue, "%s has a second outcome: %v", made.Value, outcome.Err)}
	}
	delete(c.calls.open, made.Value)

	h := w.history(partitionID{c.Topic, done.Partition})
	switch {
	case outcome.Err == nil:
		c.calls.acknowledge(done, outcome.Offset, now)
		h.acknowledge(acknowledgement{offset: outcome.Offset, name: done.Value, key: done.Caller, at: now, sent: done.began})
	case !outcome.MayBeStored:
		h.ledger.Refused(h.eventOf(done.Value))
	}

	return done.judge(outcome, now.Sub(done.began.at), c.Grace)
}

// judge returns a violation if a call has failed for another's context, and one if it has returned late.
func (c *call) judge(outcome stage.Outcome, took, grace time.Duration) []Violation {
	var found []Violation
	if outcome.BlamesContext && !outcome.ContextEnded {
		found = append(found, violation(ReasonIsOwn, "%s fails after %v, though its context has not ended: %v", c.Value, took, outcome.Err))
	}

	// A callback may wait for the response to a record that has been sent.
	isBounded := c.Timeout > 0 && !c.IsAsync
	if isBounded && took > c.Timeout+grace {
		found = append(found, violation(DeadlineIsKept, "the call for %s returns after %v, and its time-out is %v", c.Value, took, c.Timeout))
	}
	return found
}

// stallsOfService returns a stall for each call without a deadline that has no outcome yet.
func (w *world) stallsOfService(c *client) []stall {
	allowed := c.Timeout + w.allowance()

	var all []stall
	for _, name := range slices.Sorted(maps.Keys(c.calls.open)) {
		waiting := c.calls.open[name]
		if waiting.Timeout == 0 {
			all = append(all, stall{c, partitionID{c.Topic, waiting.Partition}, waiting.waitingSince, allowed})
		}
	}
	return all
}

// judgeOrder returns a violation if a caller's acknowledged records are not in the order of its calls.
func (s *calls) judgeOrder(id partitionID) []Violation {
	inOrder := slices.SortedFunc(slices.Values(s.acknowledged), func(a, b *call) int { return cmp.Compare(a.number, b.number) })

	previous := map[string]*call{}
	for _, c := range inOrder {
		if c.Partition != id.partition {
			continue
		}

		before := previous[c.Caller]
		if before != nil && before.offset >= c.offset {
			return []Violation{violation(OrderIsKept, "%s sent %s before %s, but %s has them at the offsets %d and %d",
				c.Caller, before.Value, c.Value, id, before.offset, c.offset)}
		}
		previous[c.Caller] = c
	}
	return nil
}
