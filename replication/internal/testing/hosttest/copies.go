package hosttest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// CopyAddress returns the address of a second process with a node id.
func CopyAddress(id metadata.NodeID) string { return fmt.Sprintf("copy%d:1", id) }

// Twin returns a stopped node with the same id, on a disk, at CopyAddress. It is not among the
// cluster's Nodes, and stops when the test ends.
func (n *Node) Twin(disk *crashfs.FS) *Node {
	twin := &Node{Cluster: n.Cluster, ID: n.ID, FS: disk, Logs: &testutil.LogBuffer{}, Address: CopyAddress(n.ID)}
	n.Cluster.Cleanup(func() {
		twin.Stop()
		if n.Cluster.Failed() {
			n.Cluster.Logf("log of the twin of node %d:\n%s", n.ID, twin.Logs.String())
		}
	})
	return twin
}

// StartWithJoin starts the node with another --join.
func (n *Node) StartWithJoin(addresses ...string) {
	n.Cluster.Helper()
	testutil.Must(n.Cluster, n.TryStart(func(c *host.Config) { c.Join = addresses }))
}

// AwaitWaiting waits until the node waits for a reason that has a text.
func (n *Node) AwaitWaiting(text string) {
	n.Cluster.Helper()
	testutil.Eventually(n.Cluster.T, fmt.Sprintf("node %d to wait for: %s", n.ID, text), func() bool {
		reason, _ := n.Host.Meta.WaitReason()
		return strings.Contains(reason, text)
	})
}

// AwaitOutsider waits until the node reports a process that it keeps out.
func (n *Node) AwaitOutsider(node metadata.NodeID, kind claim.State) {
	n.Cluster.Helper()
	testutil.Eventually(n.Cluster.T, fmt.Sprintf("node %d to report node %d as %s", n.ID, node, kind), func() bool {
		return slices.ContainsFunc(n.Host.Meta.Guard().Outsiders(), func(s claim.Outsider) bool { return s.Node == node && s.Kind == kind })
	})
}
