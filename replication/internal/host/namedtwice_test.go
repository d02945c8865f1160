package host

import (
	"sync"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/replicaset"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/votes"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestFolderAndVotesNameTheReplica (docs/internals/repair.md#replica-identity): both are there and
// whole, and one is of another replica, put back by somebody from before or after. What this one
// voted for or acknowledged is not known then, and it must not speak.
func TestFolderAndVotesNameTheReplica(t *testing.T) {
	const other = 77
	for what, exchange := range map[string]func(n *hostNode, topic *metadata.Topic) error{
		"votes": func(n *hostNode, topic *metadata.Topic) error {
			stored, err := votes.Open(n.fs, "/data/votes.log")
			testutil.Must(t, err)
			testutil.Must(t, stored.Register(transport.GroupID{Topic: topic.ID}, other))
			return stored.Close()
		},
		"folder": func(n *hostNode, topic *metadata.Topic) error {
			identity, err := log.ReadIdentity(n.fs, n.folder(topic, 0))
			testutil.Must(t, err)
			return log.Adopt(log.Options{FS: n.fs, Dir: n.folder(topic, 0), Identity: identity}, other)
		},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newHosts(t, 1)
				topic := c.create("orders", 1)
				c.produce(topic, 0, 1)
				n := c.nodes[0]
				n.stop()
				testutil.Must(t, exchange(n, topic))
				n.start()
				n.failedWith(topic, 0, replicaset.ErrLostReplica)
			})
		})
	}
}

// TestNothingIsSaidBeforeTheReplicaIsRecorded (docs/internals/repair.md#replica-identity): the
// metadata index M, which says that this replica exists, hangs on its way to the disk. A vote or an
// acknowledgement given before would be forgotten with a crash: the replica would be made anew.
func TestNothingIsSaidBeforeTheReplicaIsRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		n, release := c.nodes[2], make(chan struct{})
		goOn := sync.OnceFunc(func() { close(release) })
		t.Cleanup(goOn)
		// The peers' addresses may still be on their way into node.json. Were that write the one to
		// stall, the index would wait for its mutex, and virtual time would stand still for ever.
		synctest.Wait()
		stall := n.fs.Inject(crashfs.Fault{Op: crashfs.OpRename, PathContains: "node.json", Repeat: true, Stall: release})
		topic := c.create("orders", 1)
		testutil.Eventually(t, "the index on its way", func() bool { return stall.Fired() > 0 })
		c.produce(topic, 0, 1) // the others go on
		group := transport.GroupID{Topic: topic.ID}
		testutil.Eventually(t, "folder and votes of the replica", func() bool { _, made := n.host.votes.Incarnation(group); return made })
		if _, runs := n.host.Partition(topic.ID, 0); runs {
			t.Error("the replica runs before it is recorded that it exists")
		}
		if candidate, err := n.host.votes.Group(group).Get([]byte("LastVoteCand")); err == nil {
			t.Errorf("it has voted for %s", candidate)
		}
		stall.Remove()
		goOn()
		n.hasReplica(topic, 0)
	})
}
