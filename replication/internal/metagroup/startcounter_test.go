package metagroup

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment/vfs"
)

// TestStartCounterRisesHourly checks that a copy of the disk that is older than an hour can be
// detected, even if the process never restarted.
func TestStartCounterRisesHourly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		net.timings = testutil.LongTimings // an hour of short timeouts takes many seconds of CPU
		n := net.add(1).start()
		defer n.stop()
		n.serves()
		session := n.group.Session()
		for hour := uint64(1); hour <= 2; hour++ {
			<-time.After(claim.RegisterInterval) // virtual
			synctest.Wait()
			b, _ := n.group.View().Broker(1)
			if n.node.Starts() != 1+hour || b.Start != 1+hour || b.Session != session {
				t.Errorf("after %d hours: %d on disk, registered %+v", hour, n.node.Starts(), b)
			}
		}
	})
}

// TestFullDiskKeepsNode checks that a broker keeps running if node.json cannot be written for
// lack of space. The file is unchanged, and reads and deletions must continue.
func TestFullDiskKeepsNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		net.timings = testutil.LongTimings // an hour of short timeouts takes many seconds of CPU
		n := net.add(1).start()
		defer n.stop()
		n.serves()
		full := n.fs.Inject(crashfs.Fault{Op: crashfs.OpCreate, PathContains: "node.json", Err: vfs.ErrNoSpace, Repeat: true})
		second := net.add(2, n.address).start()
		defer second.stop()
		net.settled()
		<-time.After(claim.RegisterInterval) // virtual
		synctest.Wait()
		if n.fatalError() != nil || n.node.Starts() != 1 || len(n.node.KnownPeers()) != 0 || full.Fired() < 2 {
			t.Fatalf("%d failures: start %d, peers %v, ended by %v", full.Fired(), n.node.Starts(), n.node.KnownPeers(), n.fatalError())
		}
		full.Remove()
		<-time.After(2 * checkInterval)
		if len(n.node.KnownPeers()) != 1 {
			t.Errorf("with space again: peers %v", n.node.KnownPeers())
		}
		<-time.After(claim.RegisterInterval)
		synctest.Wait()
		if b, _ := n.group.View().Broker(1); n.node.Starts() != 2 || b.Start != 2 {
			t.Errorf("with space again: start %d, registered %d", n.node.Starts(), b.Start)
		}
	})
}
