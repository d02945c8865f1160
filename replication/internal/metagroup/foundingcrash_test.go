package metagroup

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// crashing starts the node so that its nth change of the disk is the last one
// before a power cut, and ends what is left. False: it made fewer changes before
// it served.
func (n *testNode) crashing(nth int) bool {
	cut := make(chan struct{})
	disk := n.fs
	fault := disk.Inject(crashfs.Fault{Op: crashfs.OpChange, Nth: nth, Do: func() {
		disk.Crash(crashfs.CrashOptions{})
		close(cut)
	}})
	defer fault.Remove()
	if err := n.tryStart(); err != nil {
		return true // cut within the synchronous part
	}
	served := make(chan struct{})
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	group := n.group
	go func() {
		defer close(served)
		_ = group.WaitView(ctx, group.registeredIn)
	}()
	select {
	case <-cut:
		n.stop()
		<-served
		return true
	case <-served:
		n.stop()
		return false
	}
}

// TestCrashWhileFounding cuts the power at each change that founding makes on the
// disk. The next start must serve, and an acknowledged change must stay.
func TestCrashWhileFounding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for nth := 1; ; nth++ {
			net := newTestCluster(t)
			n := net.add(1)
			crashed := n.crashing(nth)
			n.start().serves()
			n.create("kept")
			n.kill().start().serves()
			if _, ok := n.group.View().TopicNamed("kept"); !ok {
				t.Fatalf("crash at change %d: a topic was lost", nth)
			}
			n.stop()
			if !crashed {
				t.Logf("%d changes", nth-1)
				return
			}
		}
	})
}

// TestCrashWhileJoining cuts the power at changes that a joining node makes on its
// disk; it must come to serve in the cluster that it joined, as one voter.
func TestCrashWhileJoining(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for nth, crashed := 1, true; crashed; nth += 2 {
			net := newTestCluster(t)
			first := net.add(1).start()
			first.serves()
			second := net.add(2, "host1:1")
			crashed = second.crashing(nth)
			second.start()
			net.settled()
			second.create("kept")
			if second.node.ClusterID() != first.node.ClusterID() || first.group.View().BrokerCount() != 2 {
				t.Fatalf("crash at change %d: cluster %s", nth, second.node.ClusterID())
			}
			net.sameState()
			first.stop()
			second.stop()
		}
	})
}
