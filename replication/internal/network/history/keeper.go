package history

import "github.com/millrace/millrace/replication/metadata"

// Keeper holds a process's history for the transport, which asks it in each handshake. Its methods
// may be called concurrently, and must not block.
type Keeper interface {
	// Report returns what the process tells its peers.
	Report() Report
	// Runs reports whether the process has taken up its node id, and is not waiting to.
	Runs() bool
	// Removed reports whether a disk is that of a broker that was decommissioned.
	Removed(metadata.Incarnation) bool
	// Met is told of each handshake whose outcome may matter beyond the connection.
	Met(Meeting)
}

// MeetingKind says what a handshake has shown.
type MeetingKind int

const (
	// Compared means that both sides have sent their reports.
	Compared MeetingKind = iota
	// SecondProcess means that the peer has the node id of another process that runs.
	SecondProcess
	// OtherCluster means that the peer is of another cluster. One of the two has dialed the other as its own.
	OtherCluster
)

// Meeting is one handshake.
type Meeting struct {
	Kind MeetingKind
	// Node and Cluster are the peer's, and Host is where its connection comes from or goes to.
	Node    metadata.NodeID
	Cluster string
	Host    string
	// Expected is set for OtherCluster if the peer has dialed this very node id.
	Expected bool
	// Report is the peer's, and Finding what Compare made of it and of the report of the disk Own. All
	// three are set only for Compared.
	Own     Disk
	Report  Report
	Finding Finding
}
