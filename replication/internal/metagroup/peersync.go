package metagroup

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/history"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/replication/metadata"
)

// peerSyncer keeps the mux and node.json in step with the brokers that the metadata lists. Only
// its own goroutine uses it.
type peerSyncer struct {
	node      *datadir.Node
	mux       *transport.Mux
	addresses *addressBook
	seen      map[metadata.NodeID]uint64 // index of each broker's registration that the mux was given
}

func newPeerSyncer(addresses *addressBook) *peerSyncer {
	return &peerSyncer{node: addresses.node, mux: addresses.mux, addresses: addresses, seen: map[metadata.NodeID]uint64{}}
}

// syncPeers follows each new view, and saves what the peers tell of their disks, until the group closes.
func (m *Group) syncPeers() {
	syncer := newPeerSyncer(&m.addresses)
	changed := make(chan struct{}, 1)
	defer m.Watch(changed)()

	failed := false
	for {
		var again <-chan time.Time
		view := m.View()
		switch err := syncer.follow(view, m.registeredIn(view), m.guard.Report().Seen); {
		case err == nil:
			failed = false
		case diskerr.Transient(err): // node.json is no older than a crash just now would leave it
			if !failed {
				m.logger.Warn("the brokers' addresses are not saved yet", "err", err)
			}
			failed = true
			again = time.After(checkInterval)
		default:
			m.config.Fatal(fmt.Errorf("metadata group: save the brokers' addresses: %w", err))
			return
		}

		select {
		case <-m.guard.Told():
			select {
			case <-time.After(counterGathering):
			case <-changed:
			case <-m.ctx.Done():
				return
			}
		case <-changed:
		case <-again:
		case <-m.ctx.Done():
			return
		}
	}
}

// counterGathering is how long a peer's start counter waits for those of others, to share their write.
const counterGathering = 100 * time.Millisecond

// follow passes the brokers of a view to the mux, and saves them in node.json with the history.
// registered says whether the view has this process.
func (s *peerSyncer) follow(view *metadata.View, registered bool, seen history.History) error {
	saved := s.forgetUnregistered(view)
	var peers []datadir.Peer
	if !registered { // the view may be an old snapshot, or a prefix of the log
		peers = newerThanView(saved, view)
	}
	for b := range view.Brokers() {
		if b.Node == s.node.ID() {
			continue
		}
		if slices.ContainsFunc(peers, func(p datadir.Peer) bool { return p.Node == b.Node }) {
			s.mux.SetIncarnation(b.Node, b.Incarnation, b.Retired...)
			continue
		}
		if s.seen[b.Node] != b.Index {
			s.seen[b.Node] = b.Index
			s.addresses.dialRegistered(b)
			s.mux.SetIncarnation(b.Node, b.Incarnation, b.Retired...)
		}
		peers = append(peers, datadir.Peer{Node: b.Node, Incarnation: b.Incarnation, Address: b.RPCAddress, Starts: b.Start, Session: b.Session})
	}
	if len(peers) == 0 { // the view is still empty; keep what is saved
		peers = saved
	}
	slices.SortFunc(peers, func(a, b datadir.Peer) int { return cmp.Compare(a.Node, b.Node) })
	if view.Index() == 0 { // a start that has not been checked yet changes nothing
		return nil
	}
	return s.node.SaveCluster(peers, s.addressToSave(view, registered), seen)
}

// addressToSave returns the address at which a copy of this disk looks for the original. The copy of a
// single broker harms nobody, and looks nowhere.
func (s *peerSyncer) addressToSave(view *metadata.View, registered bool) string {
	if !registered {
		return s.node.State().Address
	}
	if view.BrokerCount() == 1 {
		return ""
	}

	own, _ := view.Broker(s.node.ID())
	return own.RPCAddress
}

// newerThanView returns the saved brokers whose entries are newer than the view's.
func newerThanView(saved []datadir.Peer, view *metadata.View) []datadir.Peer {
	return slices.DeleteFunc(slices.Clone(saved), func(p datadir.Peer) bool {
		b, ok := view.Broker(p.Node)
		return ok && (b.Incarnation == p.Incarnation && b.Start >= p.Starts || slices.Contains(b.Retired, p.Incarnation) || view.Retired(p.Incarnation))
	})
}

// forgetUnregistered disconnects the mux from saved brokers that were unregistered, perhaps while
// this node was down. It returns the remaining saved brokers.
func (s *peerSyncer) forgetUnregistered(view *metadata.View) []datadir.Peer {
	return slices.DeleteFunc(slices.Clone(s.node.KnownPeers()), func(p datadir.Peer) bool {
		_, registered := view.Broker(p.Node)
		gone := !registered && view.Retired(p.Incarnation)
		if gone {
			s.mux.SetAddress(p.Node, "")

			// A broker that nobody could dial may still run. It learns of its removal from its next handshake.
			s.mux.SetIncarnation(p.Node, 0, p.Incarnation)
		}
		return gone
	})
}
