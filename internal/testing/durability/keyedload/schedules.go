package keyedload

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/timeutil"
)

// longDelay, in pauses, lets a record wait through a compaction and a restart.
const longDelay = 40

// plan says what may be delivered for an id. That is at most one record, since a replacement has the
// condition that the last one is pending.
type plan struct {
	due      map[string]int64 // Unix milliseconds, by the values that may arrive
	required bool
}

// schedule is the loop of a planner.
func (l *Load) schedule(ctx context.Context, c *client, number int, target string) {
	schedule, topic := keyed.NewSchedule(c, target), keyed.NewTopic(c, protocol.SchedulePrefix+target)
	for n := 0; c.Pause(ctx, l.pause); n++ {
		id := fmt.Sprintf("id-%d-%d", number, n)
		p, err := l.play(ctx, c, schedule, topic, id)
		l.expect(ctx, err)
		l.mu.Lock()
		l.plans[id] = p
		l.mu.Unlock()
	}
}

// play schedules an id, and may replace and cancel it. It stops at the first error.
func (l *Load) play(ctx context.Context, c *client, schedule *keyed.Schedule, topic *keyed.Topic, id string) (plan, error) {
	p := plan{due: map[string]int64{}}
	for version := int64(absent); version == absent || c.OneIn(2); {
		delay := time.Duration(c.Rand.Int64N(int64(l.pause)))
		if c.OneIn(3) {
			delay *= longDelay
		}
		value, due := fmt.Sprint(id, " after ", version), time.Now().Add(delay)
		when, err := keyed.At(due)
		if c.OneIn(2) {
			when, err = keyed.After(delay)
		}
		r := kgo.StringRecord(value)
		if err = errors.Join(err, schedule.Wrap(r, id, when)); err == nil {
			version, err = topic.Append(ctx, version, r)
		}
		if errors.Is(err, keyed.ErrUnknownOutcome) {
			p.due[value] = due.UnixMilli()
		} else if errors.As(err, new(*keyed.ConflictError)) {
			l.note(tooLate)
		}
		if err != nil {
			return p, err
		} else if p.required {
			l.note(replaced)
		}
		if p = (plan{map[string]int64{value: due.UnixMilli()}, true}); c.OneIn(2) {
			return p, nil
		}
		timeutil.Sleep(ctx, min(l.pause, time.Until(due)-5*time.Millisecond)) // to race with the claim
		c.Pause(ctx, 5*time.Millisecond)
	}
	pending, err := schedule.Cancel(ctx, id)
	if pending {
		l.note(canceled)
		return plan{}, err
	} else if err == nil {
		l.note(tooLate)
	}
	p.required = !errors.Is(err, keyed.ErrUnknownOutcome)
	return p, err
}

// judge checks the deliveries of an id. Their timestamps are the leader's clock at the claim.
func (p plan) judge(arrived []*kgo.Record) error {
	if len(arrived) == 0 && p.required {
		return errors.New("lost: it was acknowledged, and is not delivered")
	}
	for i, r := range arrived {
		where := fmt.Sprintf("%q at %s/%d@%d", r.Value, r.Topic, r.Partition, r.Offset)
		switch due, allowed := p.due[string(r.Value)]; {
		case !allowed:
			return fmt.Errorf("revived: %s was canceled, replaced or rejected", where)
		case i > 0:
			return fmt.Errorf("duplicated: %s follows offset %d", where, arrived[0].Offset)
		case r.Timestamp.UnixMilli() < due:
			return fmt.Errorf("early: %s, by %d ms", where, due-r.Timestamp.UnixMilli())
		}
	}
	return nil
}

func (l *Load) verifyDeliveries(ctx context.Context, c *client) error {
	at, arrived := cursor{}, map[string][]*kgo.Record{}
	l.counts[compacted] = 0
	for _, target := range targets {
		if err := l.awaitEmpty(ctx, c, target); err != nil {
			l.cluster.Faults.Add(durability.SC, "stuck: the schedule of %s: %v", target, err)
			return err
		}
		if err := at.read(ctx, c, target, partitions, func(r *kgo.Record) {
			if id := header(r, protocol.HeaderScheduleID); header(r, callHeader) == "" {
				arrived[id] = append(arrived[id], r)
			}
		}); err != nil {
			return err
		}
	}
	l.counts[delivered] = len(arrived)
	for id, p := range l.plans {
		if err := p.judge(arrived[id]); err != nil {
			l.cluster.Faults.Add(durability.SC, "%s: %v", id, err)
		}
		delete(arrived, id)
	}
	for id := range arrived {
		l.cluster.Faults.Add(durability.SC, "nobody has scheduled the id %q", id)
	}
	return nil
}

// awaitEmpty waits until a schedule's log has a tombstone for every id and claim: then no delivery is
// still to come. Each look begins anew, since compaction may have taken a tombstone meanwhile.
func (l *Load) awaitEmpty(ctx context.Context, c *client, target string) error {
	for {
		live, next, gaps := map[string]int64{}, int64(0), 0
		err := cursor{}.read(ctx, c, protocol.SchedulePrefix+target, 1, func(r *kgo.Record) {
			if live[string(r.Key)] = r.Offset; r.Value == nil {
				delete(live, string(r.Key))
			}
			gaps, next = gaps+int(r.Offset-next), r.Offset+1
		})
		if err != nil || len(live) == 0 {
			l.counts[compacted] += gaps
			return err
		} else if !timeutil.Sleep(ctx, 5*l.pause) {
			return fmt.Errorf("these keys are left, with their offsets: %.300q", fmt.Sprint(live))
		}
	}
}
