package host

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestCrashInNodeReset checks that a power cut leaves either the old node with all that it had, or
// a new one, and loses no file. In the end its only copy of a partition can be recovered.
func TestCrashInNodeReset(t *testing.T) {
	ran := 0
	synctest.Test(t, func(t *testing.T) {
		n, topic := stoppedNode(t)
		testutil.Must(t, vfs.WriteFile(n.fs, "/data/votes.log", []byte("damage")), vfs.WriteFile(n.fs, "/data/votes.log.spare", nil))
		before := filesIn(t, n.fs, "/data")
		for seed := range int64(24 / everyNth(4)) {
			for nth, done := 1, false; !done; nth++ {
				ran++
				disk := n.fs.Clone(seed*100 + int64(nth))
				fault := disk.Inject(crashfs.Fault{Op: crashfs.OpChange, Nth: nth, Do: func() { disk.Crash(crashfs.CrashOptions{}) }})
				done = resetNode(disk.Mount(), "/data", -1) == nil
				fault.Remove()
				disk.Crash(crashfs.CrashOptions{})
				left := filesIn(t, disk, "/data")
				requireKept(t, before, left)
				node, err := datadir.ReadNodeFile(disk, "/data")
				testutil.Must(t, err)
				old, stores := left["/data/node.json"] == before["/data/node.json"], left["/data/metadata/raft.model"] != ""
				if old && (!stores || left["/data/votes.log"] == "") || !node.Member && stores || done && node.Member {
					t.Fatalf("seed %d, change %d: %+v, with its metadata: %v", seed, nth, node, stores)
				}
				testutil.Must(t, resetNode(disk.Mount(), "/data", -1))
				requireKept(t, before, filesIn(t, disk, "/data"))
			}
		}
		testutil.Must(t, resetNode(n.fs, "/data", -1))
		n.startsWithout(topic)
		n.cluster.recovered(n, topic, n.id, n.id)
		n.cluster.equal(topic, 0, 5, n.id)
	})
	t.Attr("cases", fmt.Sprint(ran, " crash: node reset"))
}
