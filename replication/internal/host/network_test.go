package host

import (
	"testing"

	"github.com/millrace/millrace/replication/internal/testutil"
)

// TestClusterNetworkCanBeCut: tests of faults prove nothing over a network
// that has none.
func TestClusterNetworkCanBeCut(t *testing.T) {
	c := newHosts(t, 2)
	testutil.CheckCuts(t, c.network, c.nodes[0].host.Mux, hostAddress(1), hostAddress(2), 2)
}
