package cleanup_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/storage/diskspace"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment/vfs"
)

const (
	mib           = 1 << 20
	batchesPerMiB = 16 // of pour
	noLimit       = -1
)

// smallVolumes is a cluster with a topic of one partition, which has the default segment size.
type smallVolumes struct {
	*hosttest.Cluster
	topic     *metadata.Topic
	retention atomic.Pointer[log.Retention]
}

// onVolumes runs a test in virtual time, with one node for each size in MiB. Node 1 leads.
func onVolumes(t *testing.T, retention log.Retention, sizes []int64, test func(*smallVolumes)) {
	retain := func(c *smallVolumes) {
		c.retention.Store(&retention)
		c.Policy = func(*metadata.Topic) policies.Topic {
			return policies.Topic{SegmentBytes: 1 << 30, Delete: true, Retention: *c.retention.Load()}
		}
	}
	onVolumesWith(t, sizes, retain, test)
}

// onVolumesWith is onVolumes with any policy, which configure sets before the nodes start.
func onVolumesWith(t *testing.T, sizes []int64, configure, test func(*smallVolumes)) {
	synctest.Test(t, func(t *testing.T) {
		var disks []*crashfs.FS
		for i, size := range sizes {
			disk := crashfs.New(int64(i + 1))
			disk.SetFree(size * mib)
			disks = append(disks, disk)
		}

		c := &smallVolumes{Cluster: hosttest.NewOnVolumes(t, 0, disks...)}
		configure(c)
		for _, n := range c.Nodes {
			n.Start()
		}
		c.AwaitReady()

		c.topic = c.Create("events", 1)
		ledOn(c.Cluster, c.topic, c.Nodes[0])
		<-time.After(2 * diskspace.Interval) // virtual
		test(c)
	})
}

func bySize(bytes int64) log.Retention { return log.Retention{Age: noLimit, Bytes: bytes} }

// write writes so many MiB, at four a second. No batch may be rejected.
func (c *smallVolumes) write(size int) {
	c.Helper()
	for range size {
		mustPour(c.Cluster, c.topic, batchesPerMiB)
		<-time.After(time.Second / 4) // virtual
	}
}

// fill writes until the leader rejects a batch for lack of space, and returns that error.
func (c *smallVolumes) fill() error {
	c.Helper()
	_, err := pour(c.Cluster, c.Leader(c.topic, 0), 10_000)
	if !errors.Is(err, vfs.ErrNoSpace) {
		c.Fatalf("the volume did not fill up: %v", err)
	}
	<-time.After(2 * diskspace.Interval) // virtual
	return err
}

func (c *smallVolumes) logOn(n *hosttest.Node) *log.Log {
	return hosttest.PartitionOn(c.T, n, c.topic).Log()
}

// awaitCaughtUp waits until a node has the same records as the leader.
func (c *smallVolumes) awaitCaughtUp(n *hosttest.Node) {
	c.Helper()
	leader := c.Leader(c.topic, 0).Log()
	testutil.Eventually(c.T, "the follower to catch up", func() bool {
		p, runs := n.Host.Partition(c.topic.ID, 0)
		return runs && p.Log().HighWatermark() == leader.HighWatermark() && p.Log().StartOffset() == leader.StartOffset()
	})

	got := len(testutil.Values(c.T, c.logOn(n)))
	want := len(testutil.Values(c.T, leader))
	if got != want || want == 0 {
		c.Errorf("node %d has %d records of %d", n.ID, got, want)
	}
}

func TestWritesGoOnWithoutAReplica(t *testing.T) {
	for name, tt := range map[string]struct {
		retention log.Retention
		sizes     []int64
	}{
		"retention by size":        {bySize(4 * mib), []int64{24, 24, 24}},
		"retention by time":        {log.Retention{Age: time.Second, Bytes: noLimit}, []int64{32, 32, 32}},
		"small followers, by size": {bySize(4 * mib), []int64{1000, 20, 20}},
		"small followers, by time": {log.Retention{Age: time.Second, Bytes: noLimit}, []int64{1000, 32, 32}},
	} {
		t.Run(name, func(t *testing.T) {
			onVolumes(t, tt.retention, tt.sizes, func(c *smallVolumes) {
				absent := c.Nodes[2]
				c.write(2)
				absent.Stop()

				c.write(48)

				c.retention.Store(new(bySize(4 * mib))) // nothing expires while the logs are compared
				absent.Start()
				c.awaitCaughtUp(absent)
			})
		})
	}
}

func TestAbsentReplicaNeedsNoSnapshotWhileThereIsRoom(t *testing.T) {
	onVolumes(t, bySize(2*mib), []int64{100, 100, 100}, func(c *smallVolumes) {
		absent := c.Nodes[2]
		absent.Stop()
		c.write(8)
		absent.Start()

		c.awaitCaughtUp(absent)
		if absent.Logs.Has("replica is being seeded") {
			c.Error("the replica got a snapshot")
		}
	})
}

// The survivors keep more for the absent replica than fits on its volume.
func TestSnapshotHasNoTrimmedSegments(t *testing.T) {
	onVolumes(t, bySize(2*mib), []int64{32, 32, 12}, func(c *smallVolumes) {
		absent, leader := c.Nodes[2], c.logOn(c.Nodes[0])
		absent.Stop()
		for leader.FirstIndex() < 10*batchesPerMiB || leader.Size() < 16*mib {
			c.write(1)
		}

		absent.Start()
		c.awaitCaughtUp(absent)
		if !absent.Logs.Has("replica was seeded") || absent.Logs.Has("could not be seeded") {
			c.Error("the first snapshot did not fit")
		}
	})
}

// The follower keeps acknowledging, so the leader never takes it for absent.
func TestWritesGoOnWithASlowReplica(t *testing.T) {
	onVolumes(t, bySize(4*mib), []int64{24, 24, 24}, func(c *smallVolumes) {
		slow := c.Nodes[2]
		var recovered atomic.Bool
		slow.FS.Inject(crashfs.Fault{Op: crashfs.OpWrite, PathEnds: ".log", PathContains: "/topics/", Repeat: true, Do: func() {
			if !recovered.Load() {
				<-time.After(3 * time.Second) // virtual
			}
		}})

		c.write(48)

		recovered.Store(true)
		c.awaitCaughtUp(slow)
	})
}

func TestTrimFreesSpaceWithoutAReplica(t *testing.T) {
	onVolumes(t, bySize(noLimit), []int64{24, 24, 24}, func(c *smallVolumes) {
		c.Nodes[2].Stop()
		_ = c.fill()

		trimBut(c.Cluster, c.topic, 2*batchesPerMiB)
		for _, n := range c.Nodes[:2] {
			keepsFree(n, 12*mib)
		}
	})
}

// What the leader has given up is of no use on a follower, however much room that has.
func TestFollowersDeleteWhatTheLeaderGivesUp(t *testing.T) {
	onVolumes(t, bySize(noLimit), []int64{24, 1000, 1000}, func(c *smallVolumes) {
		c.Nodes[2].Stop()
		c.write(16)
		trimBut(c.Cluster, c.topic, 0)
		if size := c.logOn(c.Nodes[1]).Size(); size < 16*mib {
			c.Fatalf("only %d bytes are kept for the absent replica", size)
		}

		c.Nodes[0].FS.SetFree(hosttest.DiskReserve + mib)
		testutil.Eventually(c.T, "the follower to delete the segments", func() bool { return c.logOn(c.Nodes[1]).Size() < mib })
	})
}

func TestRetentionBytesBoundsAPartition(t *testing.T) {
	const limit = 8 * mib
	onVolumes(t, bySize(limit), []int64{1000, 1000, 1000}, func(c *smallVolumes) {
		before := map[*hosttest.Node]int64{}
		for _, n := range c.Nodes {
			before[n] = n.FS.Used()
		}

		for range 24 * batchesPerMiB {
			mustPour(c.Cluster, c.topic, 1)
			<-time.After(10 * time.Millisecond) // virtual
			for _, n := range c.Nodes {
				if taken := n.FS.Used() - before[n]; taken > limit*3/2 {
					c.Fatalf("the partition takes %d bytes on node %d", taken, n.ID)
				}
			}
		}

		if kept := len(testutil.Values(c.T, c.logOn(c.Nodes[0]))); kept < limit/mib*batchesPerMiB-1 {
			c.Errorf("only %d records are left", kept)
		}
	})
}

func TestWaysOutOfAFullVolume(t *testing.T) {
	for name, free := range map[string]func(*smallVolumes){
		"a lower retention.bytes": func(c *smallVolumes) { c.retention.Store(new(bySize(4 * mib))) },
		"a lower retention.ms":    func(c *smallVolumes) { c.retention.Store(&log.Retention{Age: time.Minute, Bytes: noLimit}) },
		"a trim of the older half": func(c *smallVolumes) {
			trimBut(c.Cluster, c.topic, c.logOn(c.Nodes[0]).HighWatermark()/2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onVolumes(t, bySize(noLimit), []int64{32}, func(c *smallVolumes) {
				c.write(14)
				<-time.After(2 * time.Minute) // virtual
				_ = c.fill()

				free(c)
				<-time.After(3 * diskspace.Interval) // virtual
				c.write(8)
			})
		})
	}
}

func TestAdviceForAFullVolumeWorksAfterANightOff(t *testing.T) {
	onVolumes(t, bySize(noLimit), []int64{32}, func(c *smallVolumes) {
		n := c.Nodes[0]
		testutil.Must(c, n.Host.Node.RecordClock(time.Now(), 0))
		n.Stop()
		testutil.Must(c, n.TryStart(monthAhead))
		c.AwaitReady()
		<-time.After(2 * diskspace.Interval) // The node fits its segments to the volume meanwhile.

		_ = c.fill()
		advice := n.Host.Space.Last().Advice
		if !strings.Contains(advice, string(diskspace.LimitTopicSize)) || strings.Contains(advice, string(diskspace.ShortenTopic)) {
			c.Errorf("while nothing expires by age, the advice is: %s", advice)
		}

		c.retention.Store(new(bySize(4 * mib)))
		<-time.After(3 * diskspace.Interval) // virtual
		c.write(8)
	})
}

func TestAdviceNamesTheQuarantine(t *testing.T) {
	onVolumes(t, bySize(noLimit), []int64{32}, func(c *smallVolumes) {
		n := c.Nodes[0]
		disk := n.FS.Mount()
		testutil.Must(c, disk.MkdirAll("/data/quarantine/events-0"))
		file, err := disk.Create("/data/quarantine/events-0/old.log")
		testutil.Must(c, err)
		_, err = file.WriteAt(make([]byte, 20*mib), 0)
		testutil.Must(c, errors.Join(err, file.Close()))

		_ = c.fill()

		const want = "/data/quarantine takes 20.0 MiB"
		if !n.Logs.Has(want) || !n.Logs.Has("topic events") {
			c.Error("the log does not say what takes the room")
		}
		rejection := c.fill().Error()
		if !strings.Contains(rejection, want) || strings.Contains(rejection, "events") {
			c.Errorf("a producer, who may not know other topics, is told: %s", rejection)
		}
		if n.Quarantined() != 1 {
			c.Error("the broker has deleted from the quarantine")
		}
	})
}
