package cleanup_test

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/storage/diskspace"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// withReserve runs a test in virtual time, on nodes that have a topic. None of them may end.
func withReserve(t *testing.T, count int, segmentBytes int64, test func(*hosttest.Cluster, *metadata.Topic)) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewOnVolumes(t, segmentBytes, []*crashfs.FS{crashfs.New(1), crashfs.New(2), crashfs.New(3)}[:count]...)
		for _, n := range c.Nodes {
			n.Start()
		}
		c.AwaitReady()
		topic := c.Create("events", 1)
		ledOn(c, topic, c.Nodes[0])
		test(c, topic)
		for _, n := range c.Nodes {
			if n.Logs.Has("storage failed") {
				t.Errorf("node %d has ended", n.ID)
			}
		}
	})
}

func ledOn(c *hosttest.Cluster, topic *metadata.Topic, n *hosttest.Node) {
	c.Helper()
	testutil.Eventually(c.T, "the leader to be in its place", func() bool { return raftutil.RunsOn(c.Leader(topic, 0).ServerID(), n.ID) })
}

// pour proposes up to so many batches of 64 KiB, and returns how many were acknowledged.
func pour(c *hosttest.Cluster, p *replica.Replica, most int) (n int, err error) {
	for ; n < most; n++ {
		if _, err := testutil.Await(c.BoundedContext(), p.Propose(c.Context(), hosttest.PaddedBatch(1, 64<<10), replica.Guard{})); err != nil {
			return n, err
		}
	}
	return n, nil
}

func mustPour(c *hosttest.Cluster, topic *metadata.Topic, count int) {
	c.Helper()
	_, err := pour(c, c.Leader(topic, 0), count)
	testutil.Must(c, err)
}

// trimBut trims all but the last records.
func trimBut(c *hosttest.Cluster, topic *metadata.Topic, keep segment.Offset) {
	c.Helper()
	p := c.Leader(topic, 0)
	_, err := p.Trim(c.BoundedContext(), p.Log().HighWatermark()-keep)
	testutil.Must(c, err)
}

func keepsFree(n *hosttest.Node, least int64) {
	n.Cluster.Helper()
	if d := n.Host.Space.Refresh(); d.Free < least {
		n.Cluster.Errorf("node %d: %v", n.ID, d)
	}
}

// TestReserveIsNotTouched: many writers at once, in no time at all, so that no timer helps.
func TestReserveIsNotTouched(t *testing.T) {
	withReserve(t, 1, 1<<30, func(c *hosttest.Cluster, _ *metadata.Topic) {
		n, wide := c.Nodes[0], c.Create("wide", 8)
		c.AwaitReady()
		n.FS.SetFree(hosttest.DiskReserve + 8<<20)
		n.Host.Space.Refresh()
		var writers sync.WaitGroup
		acknowledged := make([]int, 32)
		for i := range acknowledged {
			p := c.Leader(wide, int32(i/4))
			writers.Go(func() {
				var err error
				if acknowledged[i], err = pour(c, p, 1000); !errors.Is(err, vfs.ErrNoSpace) {
					c.Errorf("refused with %v", err)
				}
			})
		}
		writers.Wait()
		keepsFree(n, hosttest.DiskReserve)
		for i := range int32(8) {
			a, l := acknowledged[4*i:], c.Leader(wide, i).Log()
			if want := a[0] + a[1] + a[2] + a[3]; int(l.NextOffset()) != want || len(testutil.Values(c.T, l)) != want {
				c.Errorf("%d records, %d acknowledged", l.NextOffset(), want)
			}
		}
		<-time.After(3 * diskspace.Interval) // virtual
		c.Produce(c.Create("__positions", 1), 0, 1)
		c.Remove(wide)
		c.Produce(c.Create("next", 1), 0, 1)
		synctest.Wait()
		if down, up := n.Logs.Count("down to its reserve"), n.Logs.Count("has room again"); down != 1 || up != 1 {
			c.Errorf("the log says %d times that it begins, %d times that it is over", down, up)
		}
	})
}

// TestLowLeaderHandsOver: D3.
func TestLowLeaderHandsOver(t *testing.T) {
	withReserve(t, 3, 1<<30, func(c *hosttest.Cluster, topic *metadata.Topic) {
		c.Nodes[0].FS.SetFree(hosttest.DiskReserve)
		c.Nodes[0].Host.Space.Refresh()
		c.Produce(topic, 0, 1)
		p := c.Leader(topic, 0)
		role := p.Leadership()
		<-time.After(10 * time.Second) // virtual, and longer than a reported level counts
		if raftutil.RunsOn(p.ServerID(), 1) || p.Leadership() != role {
			c.Errorf("%s has led, %+v, then %+v", p.ServerID(), role, p.Leadership())
		}
		c.Nodes[0].FS.SetFree(-1)
		ledOn(c, topic, c.Nodes[0])
	})
}

// TestLowFollower: D4. It neither stops the writes nor fills up, and there are several ways out.
func TestLowFollower(t *testing.T) {
	for name, tt := range map[string]struct {
		segmentBytes int64
		behind       int
		keep         segment.Offset // by a trim; -1: the volume grows
	}{
		"space returns":                     {1 << 30, 20, -1},
		"a trim within its log":             {256 << 10, 10, 20},
		"a trim of everything":              {1 << 30, 20, 0},
		"a seed has no room beside its log": {2 << 20, 70, 45},
	} {
		t.Run(name, func(t *testing.T) {
			withReserve(t, 3, tt.segmentBytes, func(c *hosttest.Cluster, topic *metadata.Topic) {
				n := c.Nodes[2]
				n.FS.SetFree(hosttest.DiskReserve + 4<<20 + 512<<10)
				n.Host.Space.Refresh()
				mustPour(c, topic, 88+tt.behind)
				<-time.After(3 * diskspace.Interval) // virtual
				keepsFree(n, hosttest.DiskReserve/2-diskspace.MinMargin)
				if info, _ := n.Host.Leaders.Leader(topic.ID, 0); slices.Contains(info.InSync, n.ID) {
					c.Errorf("in sync: %v", info.InSync)
				}
				if tt.keep < 0 {
					n.FS.SetFree(-1)
				} else {
					trimBut(c, topic, tt.keep)
				}
				last := c.Produce(topic, 0, 7)
				p, _ := n.Host.Partition(topic.ID, 0)
				testutil.Eventually(c.T, "the follower to catch up", func() bool { return p.Log().HighWatermark() > last })
				if got, want := len(testutil.Values(c.T, p.Log())), len(testutil.Values(c.T, c.Leader(topic, 0).Log())); got != want {
					c.Errorf("it has %d records of %d", got, want)
				}
			})
		})
	}
}

// TestLowMajority: the leader has room, and a record on its way when the followers have none.
func TestLowMajority(t *testing.T) {
	withReserve(t, 3, 1<<30, func(c *hosttest.Cluster, topic *metadata.Topic) {
		mustPour(c, topic, 60)
		for _, n := range c.Nodes {
			n.FS.SetFree(diskspace.NearReserve)
			n.Host.Space.KeepSpare(n.Host.Replicas.Len())
		}
		synctest.Wait()
		p := c.Leader(topic, 0)
		gate := make(chan struct{})
		c.Nodes[0].FS.Inject(crashfs.Fault{Op: crashfs.OpWrite, PathContains: "/topics/", Stall: gate})
		underWay := p.Propose(c.Context(), hosttest.PaddedBatch(1, 64<<10), replica.Guard{})
		for _, n := range c.Nodes[1:] {
			n.FS.SetFree(0)
			n.Host.Space.Refresh()
		}
		close(gate)
		_, err := testutil.Await(c.BoundedContext(), underWay)
		testutil.Must(c, err)
		<-time.After(diskspace.Interval) // virtual
		if _, err := pour(c, p, 1); !errors.Is(err, vfs.ErrNoSpace) {
			c.Fatalf("refused with %v", err)
		}
		trimBut(c, topic, 0)
		c.Produce(topic, 0, 1)
	})
}

// TestVolumeThatOthersFill: to the last byte, and again whatever becomes free.
func TestVolumeThatOthersFill(t *testing.T) {
	for name, free := range map[string]func(*hosttest.Cluster, *metadata.Topic){
		"trim":   func(c *hosttest.Cluster, topic *metadata.Topic) { trimBut(c, topic, 0) },
		"delete": (*hosttest.Cluster).Remove,
		"retention after an election": func(c *hosttest.Cluster, topic *metadata.Topic) {
			c.Nodes[0].Stop()
			c.RetentionInterval = time.Second
			c.Policy = func(*metadata.Topic) policies.Topic {
				return policies.Topic{SegmentBytes: 1 << 30, Delete: true, Retention: log.Retention{Age: time.Second, Bytes: -1}}
			}
			c.Nodes[0].Start()
		},
		"start": func(c *hosttest.Cluster, topic *metadata.Topic) {
			c.Nodes[0].Stop()
			c.Nodes[0].FS.SetFree(0)
			c.Nodes[0].Start()
			c.AwaitReady()
			trimBut(c, topic, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withReserve(t, 1, 1<<30, func(c *hosttest.Cluster, topic *metadata.Topic) {
				other := c.Create("other", 1)
				c.Produce(other, 0, 1)
				mustPour(c, topic, 80)
				for range 3 {
					<-time.After(diskspace.Interval) // virtual
					c.Nodes[0].FS.SetFree(0)
				}
				free(c, topic)
				c.Produce(other, 0, 2)
				testutil.Eventually(c.T, "new spare space", func() bool { return c.Nodes[0].Host.Space.SpareBytes() >= diskspace.MinSpare })
			})
		})
	}
}

// A follower that is over its quota counts as full, and catches up once the quota is raised.
func TestVolumeOverItsQuotaIsFull(t *testing.T) {
	withReserve(t, 3, 1<<20, func(c *hosttest.Cluster, topic *metadata.Topic) {
		follower := c.Nodes[2]
		var quota []*crashfs.Injected
		for _, dir := range []string{"/topics/", "/probe.space/"} {
			quota = append(quota, follower.FS.Inject(crashfs.Fault{Op: crashfs.OpWrite, PathContains: dir, Repeat: true, Err: vfs.ErrNoSpace}))
		}

		mustPour(c, topic, 4)
		testutil.Eventually(c.T, "the leader to know that the follower is full", func() bool {
			return c.Nodes[0].Host.Space.LevelOf(follower.ID) == diskspace.Full
		})

		for _, fault := range quota {
			fault.Remove()
		}
		testutil.Eventually(c.T, "the follower to catch up", func() bool {
			return len(c.Leader(topic, 0).InSyncNodes(c.Nodes[0].Host.Mux.Up)) == 3 && follower.Host.Space.Level() == diskspace.Enough
		})
	})
}
