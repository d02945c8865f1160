package server

import (
	"context"
	"maps"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/archive/store/storetest"
	"github.com/millrace/millrace/internal/inprocess/hook"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// clockStep is far more than the retentions of these tests. It is less than the hour from which a
// jump pauses all expiry, so only the comparison of clocks protects the data.
const clockStep = 50 * time.Minute

// clockError says how far a broker's clock is ahead while it dates some data, and afterwards.
type clockError struct{ whileDating, afterwards time.Duration }

// steppedScene is three brokers. One leads everything, and its clock can be set.
type steppedScene struct {
	*oddBrokerScene
	store  storetest.Memory
	skews  [3]atomic.Int64
	leader metadata.NodeID
}

// withEachClockError runs a test with a clock that becomes fast, and with a slow one that is corrected.
func withEachClockError(t *testing.T, test func(*steppedScene, clockError)) {
	t.Parallel()
	for name, wrong := range map[string]clockError{"fast": {afterwards: clockStep}, "slow": {whileDating: -clockStep}} {
		t.Run(name, func(t *testing.T) {
			onOddBrokerScene(t, func(s *oddBrokerScene) { test(&steppedScene{oddBrokerScene: s}, wrong) })
		})
	}
}

// openWithStore starts the brokers. Those that have an archive keep it in a given store.
func (s *oddBrokerScene) openWithStore(objects store.Store) {
	for i, config := range s.configs {
		broker, err := Open(store.Substitute(s.Context(), objects), config)
		apitest.Must(s.T, err)
		s.Cleanup(func() { broker.Kill() })
		s.brokers[i] = broker
	}
	for _, broker := range s.brokers {
		apitest.Must(s.T, broker.WaitReady(s.Context()))
	}

	// The voters of a new cluster have just changed, and the brokers compare their clocks again.
	apitest.Elapse(200 * time.Millisecond)
	s.kafka = s.client()
}

// startWith starts the brokers with some settings, and creates the topic t.
func (s *steppedScene) startWith(settings map[string]string, topicConfigs ...string) {
	for i := range s.configs {
		maps.Copy(s.configs[i].Settings, settings)
		hook.Of(&s.configs[i]).OpenHost = func(ctx context.Context, host replication.Config) (*replication.Host, error) {
			host.WallClock = func() time.Time { return time.Now().Add(time.Duration(s.skews[i].Load())) }
			host.ClockPause = shortPause
			return replication.Open(ctx, host)
		}
	}
	s.openWithStore(&s.store)

	s.create("t", topicConfigs...)
	s.leader, _ = s.brokers[0].host.Meta().Leader()
	s.leadAll(s.leader)
}

func (s *steppedScene) setClock(ahead time.Duration) { s.skews[s.leader-1].Store(int64(ahead)) }

// writeOld writes a record whose timestamp has long expired, so that only the brokers' dates keep it.
func (s *steppedScene) writeOld(key string, value []byte) {
	s.Helper()
	s.write(&kgo.Record{Topic: "t", Key: []byte(key), Value: value, Timestamp: time.Now().Add(-aMonth)})
}

// syncArchive waits for a point with all records, and returns its time.
func (s *steppedScene) syncArchive() time.Time {
	s.Helper()
	status, err := ops.SyncArchive(s.Context(), s.kafka, nil)
	apitest.Must(s.T, err)
	return status.Time
}

// restorable reports whether the archive still has a point from some time or before.
func (s *steppedScene) restorable(at time.Time) bool {
	_, err := archive.Open(s.Context(), &s.store, "", at)
	return err == nil
}

// startOffset returns the first offset of t that a consumer can read.
func (s *steppedScene) startOffset() int64 {
	s.Helper()
	listed, err := kadm.NewClient(s.kafka).ListStartOffsets(s.Context(), "t")
	apitest.Must(s.T, err)
	apitest.Must(s.T, listed.Error())
	return listed["t"][0].Offset
}

// firstRecord returns the first record of t that compaction has left on the leader.
func (s *steppedScene) firstRecord() *kgo.Record {
	s.Helper()
	consumer := s.client(kgo.ConsumeTopics("t"))
	defer consumer.Close()

	fetches := consumer.PollRecords(s.Context(), 1)
	apitest.Must(s.T, fetches.Err())
	return fetches.Records()[0]
}

func TestWrongClockExpiresNothingInTheArchiveEarly(t *testing.T) {
	withEachClockError(t, func(s *steppedScene, wrong clockError) {
		for i := range s.configs {
			s.configs[i].Archive = "memory"
		}
		s.startWith(map[string]string{"millrace.archive.keep.ms": "15000", "millrace.archive.interval.ms": "1000"},
			"remote.storage.enable", "true", "local.retention.ms", "1", protocol.RetentionMsKey, "15000")
		s.setClock(wrong.whileDating)

		s.writeOld("a", []byte("only in the archive"))
		firstPoint := s.syncArchive()
		if age := time.Since(firstPoint); age.Abs() > time.Minute {
			s.Errorf("a new point is dated %v ago", age)
		}
		apitest.Elapse(4 * time.Second)

		// A newer point lets a sweep delete the earlier ones, once it is old enough itself.
		s.writeOld("b", []byte("in a newer point"))
		s.syncArchive()

		s.setClock(wrong.afterwards)
		apitest.Elapse(4 * time.Second)
		s.expectRecords("on the disks", 0)
		if start := s.startOffset(); start != 0 {
			s.Errorf("before the retention, the tiered topic starts at %d", start)
		}
		if !s.restorable(firstPoint) {
			s.Error("a point was deleted before its time")
		}

		apitest.Elapse(16 * time.Second)
		if s.startOffset() == 0 {
			s.Error("after the retention, the tiered topic still has its first record")
		}
		if s.restorable(firstPoint) {
			s.Error("a point has outlasted its time")
		}
	})
}

func TestWrongClockDropsNoTombstoneEarly(t *testing.T) {
	withEachClockError(t, func(s *steppedScene, wrong clockError) {
		s.startWith(map[string]string{"log.cleaner.backoff.ms": "250", "millrace.cleaner.horizon.interval.ms": "250"},
			"cleanup.policy", "compact", "segment.ms", "1", "delete.retention.ms", "10000")
		s.setClock(wrong.whileDating)

		const tombstone, last = 1, 2 // offsets
		s.writeOld("deleted", []byte("v"))
		s.writeOld("deleted", nil)
		apitest.Elapse(time.Second) // the next record then begins a new segment
		s.writeOld("kept", []byte("v"))
		apitest.Elapse(3 * time.Second) // the first compaction dates the tombstone

		s.setClock(wrong.afterwards)
		apitest.Elapse(3 * time.Second)
		if got := s.firstRecord().Offset; got != tombstone {
			s.Errorf("before the tombstone's time, the first offset is %d, want %d", got, tombstone)
		}

		apitest.Elapse(12 * time.Second)
		if got := s.firstRecord().Offset; got != last {
			s.Errorf("after the tombstone's time, the first offset is %d, want %d", got, last)
		}
	})
}
