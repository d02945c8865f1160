package datadir

import (
	"slices"

	"github.com/millrace/millrace/replication/internal/network/history"
	"github.com/millrace/millrace/replication/metadata"
)

// restoreLeap is how far AcceptRestore raises the start counter. A broker would need more than a
// century to count that far.
const restoreLeap = 1 << 32

// History returns the saved runs of all brokers' disks. Before metadata.IdentityLevel, those are
// only the peers' last registrations.
func (n *Node) History() history.History {
	f := n.State()
	seen := f.History
	for _, p := range f.Peers {
		if p.Session != 0 {
			disk := history.Disk{Node: p.Node, Incarnation: p.Incarnation}
			seen = seen.With(history.Run{Disk: disk, Session: p.Session, First: p.Starts, Last: p.Starts})
		}
	}
	return seen
}

// Roster returns the saved brokers and this one, or nil unless the metadata has had this disk.
func (n *Node) Roster() history.Roster {
	f := n.State()
	if f.Address == "" {
		return nil
	}

	roster := history.Roster{{Disk: history.Disk{Node: f.Node, Incarnation: f.Incarnation}}}
	for _, p := range f.Peers {
		disk := history.Disk{Node: p.Node, Incarnation: p.Incarnation}
		roster = append(roster, history.Registration{Disk: disk, Session: p.Session})
	}
	return roster
}

// SaveCluster saves what the node knows of its cluster, if that has changed: the other brokers, its
// own registered address, and the history. The last two wait for metadata.IdentityLevel, since a broker
// below the floor must leave a file that its old release reads.
func (n *Node) SaveCluster(peers []Peer, address string, seen history.History) error {
	if n.Level() < metadata.IdentityLevel {
		return n.SetPeers(peers)
	}

	f := n.State()
	if slices.Equal(peers, f.Peers) && address == f.Address && slices.Equal(seen, f.History) {
		return nil
	}
	return n.update(func(f *NodeFile) { f.Peers, f.Address, f.History = peers, address, seen })
}

// AcceptRestore records an operator's decision to go on from this disk, although brokers may remember
// it at a later point. The start counter leaps beyond all that they can have seen, and the next start
// waits for all voters of the metadata group.
func (n *Node) AcceptRestore() error {
	return n.update(func(f *NodeFile) {
		f.Starts += restoreLeap
		f.Restored = true
	})
}

// EndRestore records that the node has caught up with the metadata since AcceptRestore, and has created
// the replicas that it lacked.
func (n *Node) EndRestore() error {
	if !n.State().Restored {
		return nil
	}
	return n.update(func(f *NodeFile) { f.Restored = false })
}

// BeginHistory makes this disk the one that the cluster goes on from, whatever other brokers remember
// of it and it of them. It is for the forced recovery of the metadata.
func (n *Node) BeginHistory() error {
	return n.update(func(f *NodeFile) {
		f.Starts += restoreLeap
		f.Restored = false
		f.forgetHistory()
	})
}

// forgetHistory drops what the file remembers of registrations, and keeps the peers' addresses.
func (f *NodeFile) forgetHistory() {
	f.History, f.Address = nil, ""
	for i := range f.Peers {
		f.Peers[i].Starts, f.Peers[i].Session = 0, 0
	}
}
