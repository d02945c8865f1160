// Package keyedload puts a cluster under conditional appends, reads by key and scheduled records,
// through package keyed as every front end does. The simulator and the stories share it.
//
//	load := keyedload.Start(cluster, pause) // the topics of keyedload.Topics exist
//	defer load.Close()
//	// Inject faults, and call load.AwaitAppends whenever they are healed.
//	err = load.Drain(ctx)
//	// Look at cluster.Faults.Err.
//
// Rival clients read, write and delete a few keys, and porcupine judges what they saw (property KY).
// One more reads them stale, and must get only committed records, and miss only the last second's.
// Others schedule records for that topic and for an ordinary one, and replace or cancel them, often
// just as they are due. The deliveries are counted at the end (property SC).
package keyedload

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/testing/checker"
	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/rawclient"
	"github.com/millrace/millrace/internal/timeutil"
)

// OrdinaryTopic is the topic that gets only scheduled records.
const OrdinaryTopic = "keyed-reminders"

const (
	keyedTopic = "keyed-accounts"

	partitions, rivals, plannersEach = 2, 4, 2
)

var (
	targets         = []string{keyedTopic, OrdinaryTopic}
	scheduleConfigs = map[string]string{protocol.ScheduleKey: "true", "max.compaction.lag.ms": "1000", "delete.retention.ms": "1000"}
)

// Topics must exist before Start.
var Topics = []struct {
	Name       string
	Partitions int32
	Configs    map[string]string
}{
	{keyedTopic, partitions, map[string]string{protocol.KeyedKey: "true"}},
	{OrdinaryTopic, partitions, map[string]string{}},
	{protocol.SchedulePrefix + keyedTopic, 1, scheduleConfigs},
	{protocol.SchedulePrefix + OrdinaryTopic, 1, scheduleConfigs},
}

// CreateTopics creates the topics.
func CreateTopics(ctx context.Context, admin *kadm.Client, replicas int16) error {
	for _, t := range Topics {
		configs := map[string]*string{}
		for key, value := range t.Configs {
			configs[key] = &value
		}
		if _, err := admin.CreateTopic(ctx, t.Partitions, replicas, configs, t.Name); err != nil {
			return fmt.Errorf("create topic %s: %w", t.Name, err)
		}
	}
	return nil
}

// Event is something that the oracles need to have seen for a pass to mean anything.
type Event string

const (
	appended      Event = "a conditional append passes"
	conflicted    Event = "a conditional append conflicts"
	storedUnknown Event = "an append of unknown outcome is stored"
	readStale     Event = "a stale read returns a record"
	delivered     Event = "a scheduled record is delivered"
	replaced      Event = "a scheduled record is replaced"
	canceled      Event = "a scheduled record is canceled"
	tooLate       Event = "a replacement or cancel comes too late"
	compacted     Event = "a schedule's record is compacted away"
)

// Events lists them all.
var Events = []Event{appended, conflicted, storedUnknown, readStale, delivered, replaced, canceled, tooLate, compacted}

// Load is the clients that work on a cluster, and their history.
type Load struct {
	cluster *rawclient.Cluster
	pause   time.Duration
	clock   atomic.Int64 // orders the calls and returns of operations
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu     sync.Mutex
	keys   map[string][]operation
	plans  map[string]plan // by id
	counts map[Event]int

	// These are by key too.
	acknowledged map[string][]acknowledgement
	staleReads   map[string][]staleRead
}

// Start starts the clients. Each rests for about pause between two calls.
func Start(cluster *rawclient.Cluster, pause time.Duration) *Load {
	ctx, cancel := context.WithCancel(context.Background())
	l := &Load{
		cluster: cluster, pause: pause, cancel: cancel,
		keys: map[string][]operation{}, plans: map[string]plan{}, counts: map[Event]int{},
		acknowledged: map[string][]acknowledgement{}, staleReads: map[string][]staleRead{},
	}

	for range rivals {
		c := l.newClient()
		l.running.Go(func() { defer c.Disconnect(); l.compete(ctx, c) })
	}
	for i := range plannersEach * len(targets) {
		c := l.newClient()
		l.running.Go(func() { defer c.Disconnect(); l.schedule(ctx, c, i, targets[i%len(targets)]) })
	}

	reader := l.newClient()
	l.running.Go(func() {
		defer reader.Disconnect()
		l.readStale(ctx, reader)
	})
	return l
}

// Close stops all clients at once, and joins them.
func (l *Load) Close() {
	l.cancel()
	l.running.Wait()
}

// Count returns how often an event has happened. Drain counts those that only the logs show.
func (l *Load) Count(e Event) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts[e]
}

func (l *Load) note(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.counts[e]++
}

// String sums up the history.
func (l *Load) String() string {
	return fmt.Sprintf("%d appends, %d conflicts, %d stale reads; %d scheduled records delivered, %d replaced, %d canceled",
		l.Count(appended), l.Count(conflicted), l.Count(readStale), l.Count(delivered), l.Count(replaced), l.Count(canceled))
}

// AwaitAppends waits until another conditional append has passed.
func (l *Load) AwaitAppends(ctx context.Context) error {
	for before := l.Count(appended); l.Count(appended) == before; {
		if !timeutil.Sleep(ctx, rawclient.PollInterval) {
			return errors.New(keyedTopic + " takes no conditional append")
		}
	}
	return nil
}

// Drain ends the load, waits for the deliveries and judges the history. A record that is pending
// when ctx ends is a violation. A second call, after a restart, judges the rebuilt indexes, and
// shows whether anything is delivered again. No other call may run beside it.
func (l *Load) Drain(ctx context.Context) error {
	l.Close()
	c := l.newClient()
	defer c.Disconnect()
	if err := l.verifyKeys(ctx, c); err != nil {
		return err
	}
	return l.verifyDeliveries(ctx, c)
}

// expect records an error that no client should get. A broker that has just started may not know a
// topic yet.
func (l *Load) expect(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && !errors.Is(err, keyed.ErrUnknownOutcome) && !rawclient.Retriable(err) &&
		!errors.As(err, new(*keyed.ConflictError)) && !errors.As(err, new(*keyed.NoScheduleError)) {
		l.cluster.Faults.Add(durability.CE, "a call for a keyed topic: %v", err)
	}
}

// cursor has the next offset of each partition that it has read.
type cursor map[checker.Partition]int64

// read goes on to the end of a topic.
func (at cursor) read(ctx context.Context, c *client, topic string, partitions int32, visit func(*kgo.Record)) error {
	for number := range partitions {
		p := checker.Partition{Topic: topic, Number: number}
		if err := rawclient.Retry(ctx, func() error {
			end, err := c.LogEnd(ctx, p, rawclient.ReadCommitted)
			for err == nil && at[p] < end {
				var read kgo.FetchPartition
				read, at[p], err = c.Fetch(ctx, p, at[p], 1<<20, rawclient.PollInterval)
				read.EachRecord(visit)
			}
			return err
		}); err != nil {
			return fmt.Errorf("read %s: %w", p, err)
		}
	}
	return nil
}
