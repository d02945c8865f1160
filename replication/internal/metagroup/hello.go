package metagroup

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// peerHello is what two nodes exchange whenever one of them starts: both the request and the
// response of transport.MethodFounding. Node id, incarnation and cluster are in the handshake. The
// rest is here, as JSON, because it is sent rarely and newer versions add fields.
type peerHello struct {
	// Address is the sender's RPC address; empty while the sender does not know it.
	Address string `json:"address"`
	// Version is the sender's release and the levels that it supports, as it registers them.
	// Release 0.1.0 sends none.
	Version string `json:"version,omitempty"`
	// List is the sender's --join list, sorted; empty for none.
	List []string `json:"list,omitempty"`
	// Member is set if the sender has its stores of its cluster's metadata group.
	Member bool `json:"member,omitempty"`
	// Receiver is what the sender knows of the receiver's registration.
	Receiver *knownRegistration `json:"you,omitempty"`
	// Up is the state of the sender's replica of the metadata group; nil while that does not run.
	Up *replicaUp `json:"up,omitempty"`
}

// knownRegistration is a broker's registration as a peer knows it.
type knownRegistration struct {
	Incarnation datadir.HexNumber `json:"incarnation"` // the broker's current one
	Starts      uint64            `json:"starts"`      // its start counter
	// it replaced the receiver's incarnation
	Replaced bool `json:"replaced,omitempty"`
	// of the process that registered; 0 if unknown
	Session datadir.HexNumber `json:"session,omitempty"`
}

// replicaUp is transport.GroupUp for the metadata group, as JSON.
type replicaUp struct {
	Replica   string `json:"replica"`
	LastTerm  uint64 `json:"last_term"`
	LastIndex uint64 `json:"last_index"`
	Leader    string `json:"leader,omitempty"` // Raft id of the leader that the replica knows
}

const (
	// maxHelloSize bounds a hello in bytes.
	maxHelloSize = 256 << 10
	// helloTimeout bounds one exchange of hellos.
	helloTimeout = time.Second
	// upInterval is how often a replica repeats its hello while it has no leader or is not a member
	// yet, and how often the leader does to a broker that is not a member yet.
	upInterval = 250 * time.Millisecond
)

func decodeHello(b []byte) (peerHello, error) {
	var i peerHello
	if len(b) > maxHelloSize {
		return i, fmt.Errorf("introduction of %d bytes, at most %d", len(b), maxHelloSize)
	}
	if err := json.Unmarshal(b, &i); err != nil {
		return peerHello{}, fmt.Errorf("decode introduction: %w", err)
	}
	return i, nil
}

// encodeHello returns this node's hello for a peer. to is raftutil.NoLeader if the peer is unknown.
func (m *Group) encodeHello(to metadata.NodeID, incarnation metadata.Incarnation) ([]byte, error) {
	address, _ := m.advertised()
	own := peerHello{Address: address, Version: m.config.Version, List: m.config.Join, Member: m.node.IsMember(), Receiver: m.registrationOf(to, incarnation)}
	if in := m.current(); in != nil {
		if up, err := in.groupUp(); err == nil {
			own.Up = &replicaUp{string(up.Replica), uint64(up.LastTerm), uint64(up.LastIndex), string(up.Leader)}
		}
	}
	return json.Marshal(own)
}

// registrationOf returns what this node knows of a broker's registration, from its view and from
// node.json. It needs both because the view is stale just after a start.
func (m *Group) registrationOf(node metadata.NodeID, incarnation metadata.Incarnation) *knownRegistration {
	view := m.View()
	var known *knownRegistration
	if b, ok := view.Broker(node); ok {
		known = &knownRegistration{datadir.HexNumber(b.Incarnation), b.Start, slices.Contains(b.Retired, incarnation) || view.Retired(incarnation), datadir.HexNumber(b.Session)}
	} else if view.Retired(incarnation) {
		return &knownRegistration{Replaced: true}
	}
	for _, p := range m.node.KnownPeers() {
		switch {
		case p.Node != node:
		case known == nil:
			known = &knownRegistration{Incarnation: datadir.HexNumber(p.Incarnation), Starts: p.Starts, Session: datadir.HexNumber(p.Session)}
		case known.Incarnation == datadir.HexNumber(p.Incarnation) && known.Starts < p.Starts:
			known.Starts, known.Session = p.Starts, datadir.HexNumber(p.Session)
		}
	}
	return known
}

// handleHello responds to a peer's hello with this node's own.
func (m *Group) handleHello(r *transport.Request) {
	theirs, err := decodeHello(r.Body)
	if err != nil {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
		return
	}
	if err := m.checkPeerVersion(r.Peer, theirs.Version); err != nil {
		r.ReplyError(err)
		return
	}
	m.learnFromHello(r.Peer, theirs)
	if !m.node.IsMember() && r.Peer.Node != m.node.ID() {
		m.newcomers.record(r.Peer)
	}
	own, err := m.encodeHello(r.Peer.Node, r.Peer.Incarnation)
	if err != nil {
		r.ReplyError(err)
		return
	}
	r.Reply(own)
}

// learnFromHello records a broker's current address, which may differ from the registered one, and
// the end of its log. It also checks whether the hello shows this disk to be an old copy.
func (m *Group) learnFromHello(peer transport.Peer, theirs peerHello) {
	own := m.node.Identity()
	if peer.Cluster == "" || peer.Cluster != own.Cluster || peer.Node == own.Node {
		return
	}
	if theirs.Address != "" && m.mayDial(peer) {
		m.dialAt(peer.Node, theirs.Address)
	}
	m.detectRollback(peer, theirs)
	if theirs.Up == nil || theirs.Up.Replica != string(transport.ServerID(peer.Node, uint64(peer.Incarnation))) {
		return
	}
	news := m.peers.Record(transport.GroupUp{Replica: raft.ServerID(theirs.Up.Replica), LastTerm: segment.Term(theirs.Up.LastTerm),
		LastIndex: segment.Index(theirs.Up.LastIndex), Leader: raft.ServerID(theirs.Up.Leader)})
	if in := m.current(); in != nil && news {
		in.wakeAnnouncer()
	}
}
