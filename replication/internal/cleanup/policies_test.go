package cleanup_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

// removing is a cluster whose third node has the only replica of a table, of which half is
// outdated. The policy holds unless keep says otherwise.
func removing(t *testing.T, policy policies.Topic, keep func(*metadata.View) bool) (c *compacted, start func()) {
	c = &compacted{Cluster: hosttest.NewWithTimings(t, 3, raftutil.Timings{})}
	start = func() {
		testutil.Must(t, c.Nodes[2].TryStart(func(config *host.Config) {
			config.RetentionInterval = time.Second
			config.Cleaner = func(*metadata.View) policies.Cleaner {
				return policies.Cleaner{Interval: time.Second, Horizons: time.Second}
			}
			config.Policy = func(view *metadata.View, _ *metadata.Topic) policies.Topic {
				if keep(view) {
					return policies.Topic{}
				}
				return policy
			}
		}))
	}
	c.Nodes[2].Stop()
	start()
	c.AwaitReady()
	c.topic = c.CreateOn("table", 3)
	c.write(0, 5, true)
	c.write(0, 5, true)
	return c, start
}

// TestNothingIsRemovedByAnOldPolicy: the cluster is told to keep everything while a node, which
// leads a partition all the time, is cut off; and then it starts with that old metadata.
func TestNothingIsRemovedByAnOldPolicy(t *testing.T) {
	const due = 20 * time.Second
	for name, policy := range map[string]policies.Topic{
		"retention":  {Delete: true, Retention: log.Retention{Age: due, Bytes: -1}},
		"compaction": {Compaction: &log.Compaction{MaxLag: due}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, start := removing(t, policy, func(v *metadata.View) bool { return v.BrokerConfigs(metadata.EveryBroker)["keep"] == "yes" })
				keep := func(value string) {
					_, _, err := c.Nodes[0].Host.Meta.Change(t.Context(),
						&metadata.AlterBrokerConfigs{Node: metadata.EveryBroker, Set: map[string]string{"keep": value}})
					testutil.Must(t, err)
				}
				removed := func() bool {
					synctest.Wait()
					return c.replica(3).Log().StartOffset() > 0 || c.read(3) < 10
				}
				c.Network.Isolate("broker3", "broker1", "broker2")
				keep("yes")
				if time.Sleep(due + 10*time.Second); removed() {
					t.Fatal("a node that is cut off has removed records")
				}
				c.Nodes[2].Stop()
				start()
				time.Sleep(3 * time.Second)
				c.Network.RestoreAll()
				c.AwaitReady()
				if time.Sleep(5 * time.Second); removed() {
					t.Fatal("a node that has started with old metadata has removed records")
				}
				keep("no")
				testutil.Eventually(t, "the records to go", removed)
			})
		})
	}
}

// TestCompactionEndsWithItsPolicy, also when it is writing the new segment already.
func TestCompactionEndsWithItsPolicy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var keep atomic.Bool
		c, _ := removing(t, policies.Topic{Compaction: &log.Compaction{MaxLag: 2 * time.Second}}, func(*metadata.View) bool { return keep.Load() })
		c.Nodes[2].FS.Inject(crashfs.Fault{Op: crashfs.OpCreate, PathContains: "00000000000000000000.log", Do: func() { keep.Store(true) }})
		c.until("a compaction", keep.Load)
		if time.Sleep(time.Second); !c.have(10, 3) {
			t.Fatalf("%d records are left", c.read(3))
		}
	})
}
