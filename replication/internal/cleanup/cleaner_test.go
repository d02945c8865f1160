package cleanup_test

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/cleanup"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

// compacted is a cluster, in a bubble, with a compacted partition on the first three nodes, each
// of which rolls its segments at another size.
type compacted struct {
	*hosttest.Cluster
	topic   *metadata.Topic
	history []segment.Record // by offset
}

func newCompacted(t *testing.T, nodes int, retention time.Duration) *compacted {
	c := &compacted{Cluster: hosttest.NewWithTimings(t, nodes, raftutil.Timings{})}
	for _, n := range c.Nodes {
		c.Policy = func(*metadata.Topic) policies.Topic {
			return policies.Topic{SegmentBytes: 700 * int64(n.ID), Compaction: &log.Compaction{MaxLag: time.Second, DeleteRetention: retention, MergeBytes: 4 << 10}}
		}
		n.Stop()
		n.Start()
	}
	c.AwaitReady()
	c.topic = c.CreateOn("table", 1, 2, 3)
	c.write(0, 20, true)
	c.write(0, 20, true)
	c.until("all to have it", func() bool { return c.have(40, 1, 2, 3) })
	return c
}

// write sets or deletes a range of keys.
func (c *compacted) write(from, to byte, set bool) {
	for key := from; key < to; key++ {
		r := segment.Record{Key: []byte{key}}
		if set {
			r.Value = binary.BigEndian.AppendUint64(nil, uint64(len(c.history)))
		}
		frame := segment.Build([]segment.Record{r}, segment.BuildOptions{Producer: &segment.Producer{ID: 1, Sequence: int32(len(c.history))}})
		c.history = append(c.history, r)
		testutil.Eventually(c.T, "an acknowledgement", func() bool {
			_, err := testutil.Await(c.Context(), c.Leader(c.topic, 0).Propose(c.Context(), slices.Clone(frame), replica.Guard{}))
			return err == nil
		})
	}
}

// replica is that of a node, nil if none runs.
func (c *compacted) replica(node int) *replica.Replica {
	if host := c.Nodes[node-1].Host; host != nil {
		p, _ := host.Partition(c.topic.ID, 0)
		return p
	}
	return nil
}

// read is how many records a replica has, -1 if it is behind. Wherever it stands, they must
// amount to what the history up to there does.
func (c *compacted) read(node int) int {
	synctest.Wait()
	p := c.replica(node)
	if p == nil {
		return -1
	}
	var records []segment.Record
	end := p.Log().HighWatermark()
	for at := segment.Offset(0); at < end; {
		s, err := p.Log().Read(at, end, 1, true)
		testutil.Must(c, err)
		batch, err := segment.Records(s.Bytes, 1<<20)
		testutil.Must(c, err)
		records, at = append(records, batch...), s.Next
	}
	state := func(records []segment.Record) map[byte]string {
		values := map[byte]string{}
		for _, r := range records {
			if values[r.Key[0]] = string(r.Value); r.Value == nil {
				delete(values, r.Key[0])
			}
		}
		return values
	}
	if got, want := state(records), state(c.history[:end]); !maps.Equal(got, want) {
		c.Fatalf("node %d has %x below offset %d, must have %x", node, got, end, want)
	}
	if int(end) < len(c.history) {
		return -1
	}
	return len(records)
}

// have reports whether replicas are at the end, with so many records.
func (c *compacted) have(records int, nodes ...int) bool {
	return !slices.ContainsFunc(nodes, func(node int) bool { return c.read(node) != records })
}

// until lets minutes pass, and checks all replicas as they do.
func (c *compacted) until(what string, done func() bool) {
	c.Helper()
	for begun := time.Now(); !done(); time.Sleep(time.Second) {
		var counts []int
		for n := range c.Nodes {
			counts = append(counts, c.read(n+1))
		}
		if time.Since(begun) > 5*time.Minute {
			c.Fatalf("timed out waiting for %s: the replicas have %v records", what, counts)
		}
	}
}

// deleteHalf leaves 10 keys, 10 tombstones, and behind them one more key.
func (c *compacted) deleteHalf() {
	c.write(0, 10, false)
	c.write(20, 21, true)
}

func TestCompactionSeedsNewReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCompacted(t, 4, time.Second)
		c.deleteHalf()
		c.until("the tombstones to go", func() bool { return c.have(11, 1, 2, 3) })
		c.Reassign(c.topic, 4, 2, 3)
		c.AwaitAssignment(c.topic, 4, 2, 3)
		c.write(10, 12, false)
		c.write(20, 21, true)
		c.until("the new one to compact too", func() bool { return c.have(9, 2, 3, 4) })
	})
}

// TestCompactionWaitsForReplicaHalfBehind: what it has is compacted, what it lacks is not, also
// by a leader that has never heard of it; it gets the tombstones as entries.
func TestCompactionWaitsForReplicaHalfBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCompacted(t, 3, time.Hour)
		c.until("a first compaction", func() bool { return c.have(20, 1, 2, 3) })
		c.Nodes[0].Stop()
		c.deleteHalf()
		l := c.Leader(c.topic, 0).Log()
		last := l.LastIndex()
		time.Sleep(90 * time.Second)
		if !c.have(31, 2, 3) || l.LastIndex() > last+1 {
			t.Fatalf("%d records are left, after %d horizons", c.read(2), l.LastIndex()-last)
		}
		c.Nodes[0].Start()
		c.until("the deleted records to go", func() bool { return c.have(21, 1, 2, 3) })
		if replica.Inspect(c.replica(1)).SnapshotIndex() > 0 {
			t.Error("it was seeded")
		}
	})
}

// TestCompactionSeedsReplicaThatWasAway: it has the keys, and no replica has their tombstones any
// more. Its copy is cut off, more is deleted, and it goes on with another leader's files.
func TestCompactionSeedsReplicaThatWasAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCompacted(t, 3, time.Second)
		away := c.Nodes[2]
		away.Stop()
		c.deleteHalf()
		c.until("the tombstones to go", func() bool { return c.have(11, 1, 2) })
		cut := away.FS.Inject(crashfs.Fault{Op: crashfs.OpCreate, PathContains: "seed/checkpoint", Do: func() { away.FS.Crash(crashfs.CrashOptions{}) }})
		away.Start()
		testutil.Eventually(t, "a copy", func() bool { return cut.Fired() > 0 })
		away.Stop()
		c.write(10, 12, false)
		c.write(20, 21, true)
		c.until("more tombstones to go", func() bool { return c.have(9, 1, 2) })
		if c.replica(1).Leadership().Leader {
			c.Nodes[0].Stop()
		} else {
			c.Nodes[1].Stop()
		}
		away.Start()
		c.until("the seed", func() bool { return c.have(9, 3) })
		c.write(21, 22, true) // no majority without it
	})
}

// TestBusyPartitionGetsAHorizonAMinute, also after a jump of the clock.
func TestBusyPartitionGetsAHorizonAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCompacted(t, 3, time.Second)
		p, wall, since := c.Leader(c.topic, 0), time.Now(), time.Duration(0)
		host := c.Nodes[slices.IndexFunc(c.Nodes, func(n *hosttest.Node) bool { return c.replica(int(n.ID)) == p })].Host
		cleaner := host.Cleaner.WithClock(func() (time.Time, time.Duration) { return wall.Add(since), since })
		for _, step := range []struct {
			passes, jumps time.Duration
			horizons      segment.Index
		}{{9 * time.Second, 0, 1}, {59 * time.Second, 0, 0}, {time.Second, 0, 1}, {time.Minute, 999 * time.Hour, 1}} {
			c.write(0, 1, true)
			synctest.Wait()
			last := p.Log().LastIndex()
			wall, since = wall.Add(step.jumps), since+step.passes
			cleaner.ProposeHorizons(t.Context())
			if synctest.Wait(); p.Log().LastIndex() != last+step.horizons {
				t.Fatalf("%+v: %d horizons", step, p.Log().LastIndex()-last)
			}
		}
	})
}

// TestCleanerKeepsItsRateAndSparesSeeds: a log that is copied from stays as it is, until the
// copying has ended.
func TestCleanerKeepsItsRateAndSparesSeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCompacted(t, 3, time.Second)
		node := 1
		if c.replica(node).Leadership().Leader { // that would hold the horizon as well
			node = 2
		}
		l, cleaner, begun := c.replica(node).Log(), c.Nodes[node-1].Host.Cleaner.WithClock(nil), time.Now()
		testutil.Must(t, cleaner.Pace(t.Context(), l, cleanup.DefaultCleanerRate))
		if took := time.Since(begun); took.Round(10*time.Millisecond) != time.Second {
			t.Errorf("the bytes of a second took %v", took)
		}
		source, err := l.OpenSeed(0)
		testutil.Must(t, err)
		c.until("another to compact", func() bool {
			_, err := source.ReadAt(1, make([]byte, 1), 0)
			testutil.Must(t, err)
			return c.have(20, 3) && time.Since(begun) > 2*cleanup.DefaultCleanerInterval
		})
		if err := cleaner.Pace(t.Context(), l, 0); !errors.Is(err, cleanup.ErrServesSnapshot) {
			t.Errorf("a compaction under way is told %v", err)
		}
		c.until("it to compact too", func() bool { return c.have(20, node) })
	})
}

// TestLeaderRepeatsWhatFollowerHasCompacted: an acknowledgement is lost, and the same entries come
// again when the follower has them as entries no more.
func TestLeaderRepeatsWhatFollowerHasCompacted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &compacted{Cluster: hosttest.NewWithTimings(t, 3, raftutil.Timings{})}
		c.AwaitReady()
		c.topic = c.CreateOn("table", 1, 2, 3)
		c.write(0, 1, true)
		c.until("all to have it", func() bool { return c.have(1, 1, 2, 3) })
		follower := c.Nodes[2]
		follower.Stop()
		c.write(1, 30, true)
		p := c.Leader(c.topic, 0)
		term := p.Leadership().Term
		_, err := testutil.Await(t.Context(), replica.Inspect(p).Propose(t.Context(), term, segment.EncodeHorizon(0, segment.Horizon{Through: p.Log().LastIndex()})))
		testutil.Must(t, err)

		c.Policy = func(*metadata.Topic) policies.Topic {
			return policies.Topic{SegmentBytes: 1000, Compaction: &log.Compaction{}}
		}
		follower.FS.Inject(crashfs.Fault{Op: crashfs.OpCreate, PathContains: ".idx", Do: func() { // it rolls, amid the entries
			c.Network.Drop("broker3", "broker1")
			c.Network.Drop("broker3", "broker2")
		}})
		follower.Start()
		c.until("it to compact", func() bool { // by hand: its cleaner cannot have the policy confirmed
			return c.have(30, 3) && c.replica(3).Log().Compact(log.Compaction{}, log.Cleaning{Now: time.Now(), MapBytes: 1 << 20}) == nil &&
				c.replica(3).Log().ReplayBase() > 0
		})
		if through, _ := replica.Inspect(p).Acknowledged(term); through >= c.replica(3).Log().ReplayBase() {
			t.Fatalf("the leader has heard of entry %d", through)
		}
		c.Network.Reset("broker3", "broker1")
		c.Network.Reset("broker3", "broker2")
		c.Network.RestoreAll()
		c.write(30, 31, true)
		c.until("it to follow again", func() bool { return c.have(31, 3) })
	})
}
