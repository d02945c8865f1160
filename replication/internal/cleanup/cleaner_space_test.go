package cleanup_test

import (
	"encoding/binary"
	"errors"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/storage/diskspace"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// smallTable is a compacted partition on small volumes, with Kafka's default settings.
type smallTable struct {
	*smallVolumes
	// want is the version of each key that is set. A version is the number of its write.
	want   map[uint16]uint64
	writes uint64
}

func compactedPolicy(*metadata.Topic) policies.Topic {
	compaction := &log.Compaction{DirtyRatio: 0.5, DeleteRetention: 24 * time.Hour, MergeBytes: 1 << 30}
	return policies.Topic{SegmentBytes: 1 << 30, Compaction: compaction}
}

// onSmallTable runs a test in virtual time, with one node for each size in MiB. Node 1 leads.
func onSmallTable(t *testing.T, sizes []int64, test func(*smallTable)) {
	onVolumesWith(t, sizes, func(c *smallVolumes) { c.Policy = compactedPolicy }, func(c *smallVolumes) {
		test(&smallTable{smallVolumes: c, want: map[uint16]uint64{}})
	})
}

func (c *smallTable) propose(key uint16, value []byte) error {
	record := segment.Record{Key: binary.BigEndian.AppendUint16(nil, key), Value: value}
	frame := segment.Build([]segment.Record{record}, segment.BuildOptions{})
	_, err := testutil.Await(c.BoundedContext(), c.Leader(c.topic, 0).Propose(c.Context(), frame, replica.Guard{}))
	return err
}

// set gives a key a new value of 64 KiB.
func (c *smallTable) set(key uint16) error {
	c.writes++
	value := make([]byte, mib/batchesPerMiB)
	binary.BigEndian.PutUint64(value, c.writes)

	err := c.propose(key, value)
	if err == nil {
		c.want[key] = c.writes
	}
	return err
}

// addKeys writes so many MiB of keys that overwrite never touches.
func (c *smallTable) addKeys(size int) {
	c.Helper()
	for n := range size * batchesPerMiB {
		testutil.Must(c, c.set(uint16(1000+n)))
	}
}

// overwrite writes so many MiB to five keys, at one a second. No batch may be rejected.
func (c *smallTable) overwrite(size int) {
	c.Helper()
	for n := range size * batchesPerMiB {
		testutil.Must(c, c.set(uint16(n%5)))
		time.Sleep(time.Second / batchesPerMiB) // virtual
	}
}

// awaitState waits until a node is at the end of the log, and compares the keys that it has.
func (c *smallTable) awaitState(n *hosttest.Node) {
	c.Helper()
	end := c.Leader(c.topic, 0).Log().HighWatermark()
	testutil.Eventually(c.T, "the replica to catch up", func() bool {
		p, runs := n.Host.Partition(c.topic.ID, 0)
		return runs && p.Log().HighWatermark() == end
	})
	synctest.Wait()

	got := map[uint16]uint64{}
	for at := segment.Offset(0); at < end; {
		slice, err := c.logOn(n).Read(at, end, 1, true)
		testutil.Must(c, err)
		records, err := segment.Records(frameOf(c.T, slice), mib)
		testutil.Must(c, err)

		for _, r := range records {
			key := binary.BigEndian.Uint16(r.Key)
			delete(got, key)
			if r.Value != nil {
				got[key] = binary.BigEndian.Uint64(r.Value)
			}
		}
		at = slice.Next
	}
	if !maps.Equal(got, c.want) {
		c.Errorf("node %d has the versions %v, want %v", n.ID, got, c.want)
	}
}

// frameOf returns the bytes of a slice, and releases it.
func frameOf(t *testing.T, slice log.Slice) []byte {
	defer slice.Release()
	frame := make([]byte, slice.Length)
	if slice.File == nil {
		copy(frame, slice.Bytes)
		return frame
	}

	_, err := slice.File.ReadAt(frame, slice.Position)
	testutil.Must(t, err)
	return frame
}

// The absent replica has a key that is deleted while it is away.
func TestCompactionGoesOnWithoutAReplica(t *testing.T) {
	for name, sizes := range map[string][]int64{
		"equal volumes":    {16, 16, 16},
		"a small follower": {1000, 16, 1000},
	} {
		t.Run(name, func(t *testing.T) {
			onSmallTable(t, sizes, func(c *smallTable) {
				const deleted = 1000
				absent := c.Nodes[2]
				c.addKeys(1)
				c.awaitState(absent)
				absent.Stop()

				testutil.Must(c, c.propose(deleted, nil))
				delete(c.want, deleted)
				c.overwrite(16)

				absent.Start()
				for _, n := range c.Nodes {
					c.awaitState(n)
				}
			})
		})
	}
}

func TestFollowersCompactWhatTheLeaderHas(t *testing.T) {
	onSmallTable(t, []int64{16, 1000, 1000}, func(c *smallTable) {
		c.Nodes[2].Stop()
		c.overwrite(16)

		progress := c.logOn(c.Nodes[1]).CompactionProgress()
		if progress.End == 0 && progress.Horizon == 0 {
			c.Error("the follower still waits for the absent replica")
		}
	})
}

// More than half of the volume is live, and lies at the front of the log. A snapshot transfer
// holds compaction back until the volume is full.
func TestCompactionFreesAFullVolume(t *testing.T) {
	onSmallTable(t, []int64{48}, func(c *smallTable) {
		n := c.Nodes[0]
		c.addKeys(28)
		time.Sleep(2 * time.Minute) // virtual

		source, err := c.logOn(n).OpenSeed(0)
		testutil.Must(c, err)
		_, err = source.ReadAt(1, make([]byte, 1), 0)
		testutil.Must(c, err)
		for err == nil {
			err = c.set(0)
		}
		if !errors.Is(err, vfs.ErrNoSpace) {
			c.Fatalf("the volume did not fill up: %v", err)
		}

		time.Sleep(3 * diskspace.Interval) // virtual
		keepsFree(n, 14*mib)
		c.overwrite(1)
		c.awaitState(n)
	})
}
