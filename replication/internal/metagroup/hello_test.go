package metagroup

import (
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
)

func FuzzDecodeHello(f *testing.F) {
	f.Add([]byte(`{"address":"a:1","list":["a:1","b:1"],"member":true,"you":{"incarnation":"00000000000000ff","starts":3},"up":{"replica":"1/00000000000000ff","last_term":1,"last_index":2}}`))
	f.Add([]byte("null"))
	f.Fuzz(func(t *testing.T, data []byte) { _, _ = claim.DecodeHello(data) })
}

// TestHelloMakesItsSenderKnown checks that a new node knows the brokers that sent it a
// hello, before its view lists any.
func TestHelloMakesItsSenderKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestCluster(t).add(1).start()
		n.serves()

		// The announcer forgets peers that are not connected, so it must be idle first.
		synctest.Wait()
		n.group.peers.Record(raftgroup.GroupUp{Replica: raftgroup.ServerID(9, 1)})
		if !n.group.otherNodes(nil)[9] {
			t.Error("a broker that introduced itself is not told that this replica runs")
		}
	})
}
