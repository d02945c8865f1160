package host

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/balancer"
	"github.com/millrace/millrace/replication/internal/diskspace"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport/transporttest"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// hostsOn are nodes on these disks, not started, with a reserve and the product's clocks.
func hostsOn(t *testing.T, segmentBytes int64, disks ...*crashfs.FS) *hosts {
	c := &hosts{T: t, network: transporttest.New(), reserve: testReserve, balance: balancer.Balance{Interval: time.Second},
		policy: func(*metadata.Topic) replica.Policy { return replica.Policy{SegmentBytes: segmentBytes} }}
	for i, disk := range disks {
		n := &hostNode{cluster: c, id: metadata.NodeID(i + 1), fs: disk, logs: &testutil.LogBuffer{}}
		c.nodes = append(c.nodes, n)
		t.Cleanup(func() {
			if n.stop(); t.Failed() {
				t.Logf("log of node %d:\n%s", n.id, n.logs.String())
			}
		})
	}
	return c
}

// withReserve runs a test in virtual time, on nodes that have a topic. None of them may end.
func withReserve(t *testing.T, count int, segmentBytes int64, test func(*hosts, *metadata.Topic)) {
	synctest.Test(t, func(t *testing.T) {
		c := hostsOn(t, segmentBytes, []*crashfs.FS{crashfs.New(1), crashfs.New(2), crashfs.New(3)}[:count]...)
		for _, n := range c.nodes {
			n.start()
		}
		c.ready()
		topic := c.create("events", 1)
		c.ledOn(topic, c.nodes[0])
		test(c, topic)
		for _, n := range c.nodes {
			if n.logs.Has("storage failed") {
				t.Errorf("node %d has ended", n.id)
			}
		}
	})
}

func (c *hosts) ledOn(topic *metadata.Topic, n *hostNode) {
	c.Helper()
	testutil.Eventually(c.T, "the leader to be in its place", func() bool { return raftutil.RunsOn(c.leader(topic, 0).ServerID(), n.id) })
}

func paddedBatch(value uint64, size int) []byte {
	return segment.Build([]segment.Record{{Value: append(binary.BigEndian.AppendUint64(nil, value), make([]byte, size)...)}}, segment.BuildOptions{})
}

// patience ends a wait that would go on for ever in virtual time.
func (c *hosts) patience() context.Context {
	ctx, cancel := context.WithTimeout(c.Context(), testutil.Timeout)
	c.Cleanup(cancel)
	return ctx
}

// pour proposes up to so many batches of 64 KiB, and returns how many were acknowledged.
func (c *hosts) pour(p *replica.Replica, most int) (n int, err error) {
	for ; n < most; n++ {
		if _, err := testutil.Await(c.patience(), p.Propose(c.Context(), paddedBatch(1, 64<<10), replica.Guard{})); err != nil {
			return n, err
		}
	}
	return n, nil
}

func (c *hosts) mustPour(topic *metadata.Topic, count int) {
	c.Helper()
	_, err := c.pour(c.leader(topic, 0), count)
	testutil.Must(c, err)
}

// trimBut trims all but the last records.
func (c *hosts) trimBut(topic *metadata.Topic, keep segment.Offset) {
	c.Helper()
	p := c.leader(topic, 0)
	_, err := p.Trim(c.patience(), p.Log().HighWatermark()-keep)
	testutil.Must(c, err)
}

func (n *hostNode) keepsFree(least int64) {
	n.cluster.Helper()
	if d := n.host.Space.Refresh(); d.Free < least {
		n.cluster.Errorf("node %d: %v", n.id, d)
	}
}

// TestReserveIsNotTouched: many writers at once, in no time at all, so that no timer helps.
func TestReserveIsNotTouched(t *testing.T) {
	withReserve(t, 1, 1<<30, func(c *hosts, _ *metadata.Topic) {
		n, wide := c.nodes[0], c.create("wide", 8)
		c.ready()
		n.fs.SetFree(testReserve + 8<<20)
		n.host.Space.Refresh()
		var writers sync.WaitGroup
		acknowledged := make([]int, 32)
		for i := range acknowledged {
			p := c.leader(wide, int32(i/4))
			writers.Go(func() {
				var err error
				if acknowledged[i], err = c.pour(p, 1000); !errors.Is(err, vfs.ErrNoSpace) {
					c.Errorf("refused with %v", err)
				}
			})
		}
		writers.Wait()
		n.keepsFree(testReserve)
		for i := range int32(8) {
			a, l := acknowledged[4*i:], c.leader(wide, i).Log()
			if want := a[0] + a[1] + a[2] + a[3]; int(l.NextOffset()) != want || len(testutil.Values(c.T, l)) != want {
				c.Errorf("%d records, %d acknowledged", l.NextOffset(), want)
			}
		}
		<-time.After(3 * diskspace.Interval) // virtual
		c.produce(c.create("__positions", 1), 0, 1)
		c.remove(wide)
		c.produce(c.create("next", 1), 0, 1)
		synctest.Wait()
		if down, up := n.logs.Count("down to its reserve"), n.logs.Count("has room again"); down != 1 || up != 1 {
			c.Errorf("the log says %d times that it begins, %d times that it is over", down, up)
		}
	})
}

// TestLowLeaderHandsOver: D3.
func TestLowLeaderHandsOver(t *testing.T) {
	withReserve(t, 3, 1<<30, func(c *hosts, topic *metadata.Topic) {
		c.nodes[0].fs.SetFree(testReserve)
		c.nodes[0].host.Space.Refresh()
		c.produce(topic, 0, 1)
		p := c.leader(topic, 0)
		role := p.Leadership()
		<-time.After(2 * diskspace.LevelTTL) // virtual
		if raftutil.RunsOn(p.ServerID(), 1) || p.Leadership() != role {
			c.Errorf("%s has led, %+v, then %+v", p.ServerID(), role, p.Leadership())
		}
		c.nodes[0].fs.SetFree(-1)
		c.ledOn(topic, c.nodes[0])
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
			withReserve(t, 3, tt.segmentBytes, func(c *hosts, topic *metadata.Topic) {
				n := c.nodes[2]
				n.fs.SetFree(testReserve + 4<<20 + 512<<10)
				n.host.Space.Refresh()
				c.mustPour(topic, 88+tt.behind)
				<-time.After(3 * diskspace.Interval) // virtual
				n.keepsFree(testReserve/2 - diskspace.MinMargin)
				if info, _ := n.host.Leaders.Leader(topic.ID, 0); slices.Contains(info.InSync, n.id) {
					c.Errorf("in sync: %v", info.InSync)
				}
				if tt.keep < 0 {
					n.fs.SetFree(-1)
				} else {
					c.trimBut(topic, tt.keep)
				}
				last := c.produce(topic, 0, 7)
				p, _ := n.host.Partition(topic.ID, 0)
				testutil.Eventually(c.T, "the follower to catch up", func() bool { return p.Log().HighWatermark() > last })
				if got, want := len(testutil.Values(c.T, p.Log())), len(testutil.Values(c.T, c.leader(topic, 0).Log())); got != want {
					c.Errorf("it has %d records of %d", got, want)
				}
			})
		})
	}
}

// TestLowMajority: the leader has room, and a record on its way when the followers have none.
func TestLowMajority(t *testing.T) {
	withReserve(t, 3, 1<<30, func(c *hosts, topic *metadata.Topic) {
		c.mustPour(topic, 60)
		for _, n := range c.nodes {
			n.fs.SetFree(diskspace.NearReserve)
			n.host.Space.KeepSpare(n.host.Replicas.Len())
		}
		synctest.Wait()
		p := c.leader(topic, 0)
		gate := make(chan struct{})
		c.nodes[0].fs.Inject(crashfs.Fault{Op: crashfs.OpWrite, PathContains: "/topics/", Stall: gate})
		underWay := p.Propose(c.Context(), paddedBatch(1, 64<<10), replica.Guard{})
		for _, n := range c.nodes[1:] {
			n.fs.SetFree(0)
			n.host.Space.Refresh()
		}
		close(gate)
		_, err := testutil.Await(c.patience(), underWay)
		testutil.Must(c, err)
		<-time.After(diskspace.Interval) // virtual
		if _, err := c.pour(p, 1); !errors.Is(err, vfs.ErrNoSpace) {
			c.Fatalf("refused with %v", err)
		}
		c.trimBut(topic, 0)
		c.produce(topic, 0, 1)
	})
}

// TestVolumeThatOthersFill: to the last byte, and again whatever becomes free.
func TestVolumeThatOthersFill(t *testing.T) {
	for name, free := range map[string]func(*hosts, *metadata.Topic){
		"trim":   func(c *hosts, topic *metadata.Topic) { c.trimBut(topic, 0) },
		"delete": (*hosts).remove,
		"retention after an election": func(c *hosts, topic *metadata.Topic) {
			c.nodes[0].stop()
			c.retentionInterval = time.Second
			c.policy = func(*metadata.Topic) replica.Policy {
				return replica.Policy{SegmentBytes: 1 << 30, Delete: true, Retention: log.Retention{Age: time.Second, Bytes: -1}}
			}
			c.nodes[0].start()
		},
		"start": func(c *hosts, topic *metadata.Topic) {
			c.nodes[0].stop()
			c.nodes[0].fs.SetFree(0)
			c.nodes[0].start()
			c.ready()
			c.trimBut(topic, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withReserve(t, 1, 1<<30, func(c *hosts, topic *metadata.Topic) {
				other := c.create("other", 1)
				c.produce(other, 0, 1)
				c.mustPour(topic, 80)
				for range 3 {
					<-time.After(diskspace.Interval) // virtual
					c.nodes[0].fs.SetFree(0)
				}
				free(c, topic)
				c.produce(other, 0, 2)
				testutil.Eventually(c.T, "new spare space", func() bool { return c.nodes[0].host.Space.SpareBytes() >= diskspace.MinSpare })
			})
		})
	}
}

const testReserve = 2 << 20
