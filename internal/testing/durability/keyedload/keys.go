package keyedload

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/rawclient"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	absent = protocol.NoVersion
	// The rivals share liveKeys keys, and give one up for a new one every keyTicks of the clock:
	// porcupine's memory is quadratic in the length of a history.
	liveKeys, keyTicks = 3, 500
	// callHeader names the append that a record comes from, also in a tombstone.
	callHeader = "call"
)

type outcome string

const (
	got      outcome = "get"
	passed   outcome = "append"
	conflict outcome = "conflict"
	unknown  outcome = "append of unknown outcome"
)

// operation is a call for one key. Those that have definitely failed are left out.
type operation struct {
	outcome    outcome
	call, back int64  // by Load.clock
	version    int64  // that a get or a conflict found, or that an append expected
	value      string // that was read or written; empty for none
	offset     int64  // of an append that passed
}

// compete is the loop of a rival. All wake at nearly the same time, so that their appends meet in one
// round of Raft, and their reads meet appends in flight.
func (l *Load) compete(ctx context.Context, c *client) {
	topic := keyed.NewTopic(c, keyedTopic)
	for timeutil.Sleep(ctx, time.Until(time.Now().Truncate(l.pause).Add(l.pause))) && c.Pause(ctx, 3*time.Millisecond) {
		key := l.liveKey(c)
		version, err := int64(absent), error(nil)
		if !c.OneIn(5) { // a deposed leader would fail the read, and so never get an append
			version, err = l.get(ctx, topic, key)
		}
		if err == nil && !c.OneIn(3) {
			err = l.append(ctx, topic, key, version, c.OneIn(5))
		}
		l.expect(ctx, err)
	}
}

// liveKey draws one of the keys that the rivals share now.
func (l *Load) liveKey(c *client) string {
	return fmt.Sprint("key-", l.clock.Load()/keyTicks+c.Rand.Int64N(liveKeys))
}

func (l *Load) get(ctx context.Context, topic *keyed.Topic, key string) (version int64, _ error) {
	op := operation{outcome: got, call: l.clock.Add(1), version: absent}
	r, err := topic.Get(ctx, []byte(key))
	if r != nil {
		op.version, op.value = r.Offset, string(r.Value)
	}
	if err == nil {
		l.record(key, op)
	}
	return op.version, err
}

func (l *Load) append(ctx context.Context, topic *keyed.Topic, key string, expected int64, tombstone bool) error {
	op := operation{outcome: unknown, call: l.clock.Add(1), version: expected}
	name := fmt.Append(nil, op.call)
	r := &kgo.Record{Key: []byte(key), Headers: []kgo.RecordHeader{{Key: callHeader, Value: name}}}
	if !tombstone {
		r.Value, op.value = name, string(name)
	}
	_, err := topic.Append(ctx, expected, r)
	if other, ok := errors.AsType[*keyed.ConflictError](err); ok {
		if op.outcome, op.version = conflict, other.Found; other.Found == expected {
			l.cluster.Faults.Add(durability.KY, "%s: %v", key, err)
		}
		l.note(conflicted)
	} else if err == nil {
		op.outcome, op.offset = passed, r.Offset
		l.note(appended)
	} else if !errors.Is(err, keyed.ErrUnknownOutcome) {
		return err
	}
	l.record(key, op)
	return nil
}

func (l *Load) record(key string, op operation) {
	op.back = l.clock.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keys[key] = append(l.keys[key], op)
	if op.outcome == passed {
		l.acknowledged[key] = append(l.acknowledged[key], acknowledgement{offset: op.offset, at: time.Now()})
	}
}

// verifyKeys reads every key once more. It reads the log after that, so that the log has any late
// append that those reads saw.
func (l *Load) verifyKeys(ctx context.Context, c *client) error {
	topic, logs := keyed.NewTopic(c, keyedTopic), map[string][]stored{}
	for key := range l.keys {
		if err := rawclient.Retry(ctx, func() error { _, err := l.get(ctx, topic, key); return err }); err != nil {
			return fmt.Errorf("get %s: %w", key, err)
		}
		logs[key] = nil
	}
	if err := (cursor{}).read(ctx, c, keyedTopic, partitions, func(r *kgo.Record) {
		if call, err := strconv.ParseInt(header(r, callHeader), 10, 64); err == nil {
			logs[string(r.Key)] = append(logs[string(r.Key)], stored{call, r.Offset})
		}
	}); err != nil {
		return err
	}
	l.counts[storedUnknown] = -l.counts[appended]
	for key, log := range logs {
		l.counts[storedUnknown] += len(log)
		if err := judgeKey(l.keys[key], log); err != nil {
			l.cluster.Faults.Add(durability.KY, "%s: %v", key, err)
		}
	}

	for key, reads := range l.staleReads {
		if err := judgeStaleReads(reads, l.keys[key], logs[key]); err != nil {
			l.cluster.Faults.Add(durability.KY, "%s: %v", key, err)
		}
	}
	return nil
}

func header(r *kgo.Record, name string) string {
	for _, h := range r.Headers {
		if h.Key == name {
			return string(h.Value)
		}
	}
	return ""
}

// stored is an append as the log has it.
type stored struct{ call, offset int64 }

// judgeKey checks the history of a key. The log says which appends took effect, and in which order.
// So porcupine only has to place the few reads that overlap, and needs no time limit.
func judgeKey(ops []operation, log []stored) error {
	unclaimed := map[int64]int64{}
	for _, s := range log {
		if first, twice := unclaimed[s.call]; twice {
			return fmt.Errorf("one append is at the offsets %d and %d", first, s.offset)
		}
		unclaimed[s.call] = s.offset
	}
	var history []porcupine.Operation
	for _, op := range ops {
		switch offset, found := unclaimed[op.call]; {
		case op.outcome == passed && (!found || offset != op.offset):
			return fmt.Errorf("the log lacks %+v", op)
		case op.outcome == unknown && !found:
			continue
		case op.outcome == unknown:
			op.offset, op.back = offset, math.MaxInt64
			fallthrough
		case op.outcome == passed:
			delete(unclaimed, op.call)
		}
		history = append(history, porcupine.Operation{Input: op, Call: op.call, Return: op.back})
	}
	if len(unclaimed) > 0 {
		return fmt.Errorf("rejected appends are stored; their offsets, by call: %v", unclaimed)
	}
	furthest := state{version: absent}
	if porcupine.CheckOperations(porcupine.Model{
		Init: func() any { return state{version: absent} },
		Step: func(before, op, _ any) (bool, any) {
			legal, after := before.(state).step(op.(operation), log)
			if legal && after.appends > furthest.appends {
				furthest = after
			}
			return legal, after
		},
	}, history) {
		return nil
	}
	return fmt.Errorf("not linearizable: no order of its %d operations gets beyond %+v", len(history), furthest)
}

// state is a key after some appends.
type state struct {
	appends int
	version int64
	value   string
}

func (s state) step(op operation, log []stored) (legal bool, after state) {
	if op.outcome == got || op.outcome == conflict {
		return op.version == s.version && (op.outcome == conflict || op.value == s.value), s
	}
	if after = (state{s.appends + 1, op.offset, op.value}); op.value == "" {
		after.version = absent
	}
	return op.version == s.version && log[s.appends].call == op.call, after
}
