package recovery

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/partition/replicaset"
	"github.com/millrace/millrace/replication/internal/partition/replicastore"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// noManifest is the Failure of a replica whose records a recovery cannot use as they are.
const noManifest = "its segments have no manifest, and count only after millrace debug repair"

// ReplicaState is what is known of one replica. Its JSON travels between brokers and to the
// operator, so fields may be added but never renamed.
type ReplicaState struct {
	// Node is the broker that has the replica.
	Node metadata.NodeID `json:"node"`
	// Up is set if the broker responds.
	Up bool `json:"up"`
	// OtherDisk is set if the broker no longer has the disk that held the replica.
	OtherDisk bool `json:"other_disk"`
	// OldLog is set if the broker's data directory was given up or reset, or is an old copy, and
	// still has a log of the partition. It is also set if the broker is up, but has not said whether
	// it has one. A recovery compares that log like any other.
	OldLog bool `json:"old_log,omitempty"`
	// Failure is why the replica is out of its group. It is empty if the replica runs.
	Failure string `json:"failure,omitempty"`
	// Lost is the replica's id if the failure is ErrLostReplica and its directory holds no record.
	Lost raft.ServerID `json:"lost_replica,omitempty"`
	// Leads is set if the replica is the ready leader.
	Leads bool `json:"leads"`
	// Confirmed is set if it leads, and a majority has confirmed that since the request arrived.
	Confirmed bool `json:"confirmed,omitempty"`
	// Members are the members of its group if Confirmed is set and no change is in flight.
	Members []raft.ServerID `json:"members,omitempty"`
	// Missing is set if nothing is left of its log that could be opened.
	Missing bool `json:"missing,omitempty"`
	// Known is set if the fields below are valid. A log whose end is not known is read once the
	// recovery has begun.
	Known bool `json:"known"`
	// LastTerm and LastIndex identify the last entry of its log.
	LastTerm  segment.Term  `json:"last_term"`
	LastIndex segment.Index `json:"last_index"`
	// Start is the log start offset, End the log end offset, and HighWatermark the end of what the
	// replica knows to be committed.
	Start         segment.Offset `json:"log_start_offset"`
	End           segment.Offset `json:"log_end_offset"`
	HighWatermark segment.Offset `json:"high_watermark"`
}

// stopsItself reports whether the replica's broker will stop it and report that. Any other broker
// does not respond, or has another disk, so a process may still run somewhere on the old one.
func (r ReplicaState) stopsItself() bool { return r.Up && !r.OtherDisk }

// mayHaveLog reports whether a running broker has a log that a recovery could continue with, as
// far as is known.
func (r ReplicaState) mayHaveLog() bool {
	if r.Known && r.LastIndex == 0 {
		return false
	}
	return r.OldLog || r.stopsItself() && !r.Missing
}

// Peers is the connection to the other brokers. *transport.Mux implements it.
type Peers interface {
	Call(ctx context.Context, node metadata.NodeID, class transport.Class, method transport.Method, body ...[]byte) ([]byte, error)
	CallAddress(ctx context.Context, address string, method transport.Method, body ...[]byte) (transport.Peer, []byte, error)
}

// StateConfig holds the dependencies of a StateService. All fields are required.
type StateConfig struct {
	Node     metadata.NodeID
	Replicas *replicaset.Set
	Store    *replicastore.Store
	Metadata Metadata
	Leaders  Leaders
	Peers    Peers
}

// StateService is both ends of transport.MethodReplicaState. It is safe for concurrent use.
type StateService struct {
	config  StateConfig
	started time.Time
}

// NewStateService returns a StateService.
func NewStateService(config StateConfig) *StateService {
	return &StateService{config: config, started: time.Now()}
}

// Local returns the state of this node's replica of a group.
func (s *StateService) Local(group transport.GroupID) ReplicaState {
	c := &s.config
	state := ReplicaState{Node: c.Node, Up: true}
	if err := c.Replicas.Err(group); err != nil {
		state.Failure = err.Error()
	}
	p, ok := c.Replicas.Get(group)
	if !ok {
		state.Failure = cmp.Or(state.Failure, "it does not run")
		topic, exists := c.Metadata.View().Topic(group.Topic)
		if !exists {
			return state
		}
		dir := c.Store.Dir(datadir.Assignment{Topic: topic, Partition: group.Partition})
		state.Missing = !c.Store.HasManifest(dir)
		if c.Store.IsEmpty(dir) {
			state.Lost = s.lostID(group)
		} else if state.Missing { // a recovery would skip what may be the last copy of a record
			state.Failure = noManifest
		}
		return state
	}
	state.Leads = p.Leadership().Ready
	state.setEnd(p.Log().End())
	return state
}

// lostID returns the id of this node's replica of a group if it is lost, and otherwise "".
func (s *StateService) lostID(group transport.GroupID) raft.ServerID {
	failure, _ := s.config.Replicas.Failure(group)
	if _, assigned := datadir.AssignmentOf(s.config.Metadata.View(), s.config.Node, group); !assigned || !failure.Lost() {
		return ""
	}
	return raftgroup.ServerID(s.config.Node, failure.Incarnation)
}

// Handler returns the handler of transport.MethodReplicaState. A leader first has a majority
// confirm it, and stops waiting for that when ctx ends.
func (s *StateService) Handler(ctx context.Context) transport.Handler {
	return func(r *transport.Request) {
		body, readsLog := bytes.CutSuffix(r.Body, []byte(readLogSuffix))
		group, _, err := raftutil.DecodeGroupAndNode(body)
		if err != nil {
			r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
			return
		}

		describe := s.Local
		if readsLog {
			describe = s.localWithLog
		}
		state := describe(group)

		if p, ok := s.config.Replicas.Get(group); ok && state.Leads {
			members := p.CommittedIDs()
			ctx, cancel := context.WithTimeout(ctx, timing.MajorityCall)
			if state.Confirmed = p.Confirm(ctx, p.Leadership().Term) == nil; state.Confirmed {
				state.Members = members
			}
			cancel()
		}
		reply, err := json.Marshal(state)
		if err != nil {
			r.ReplyError(err)
			return
		}
		r.Reply(reply)
	}
}

// ConfirmedMembers asks the last known leader of a group for its members, and fails unless a
// majority confirms that it leads now. Gossip is not enough, because it may come from an earlier
// process: that broker may have lost its replica too, leaving the caller with the last copy.
func (s *StateService) ConfirmedMembers(ctx context.Context, group transport.GroupID) ([]raft.ServerID, error) {
	leader, ok := s.config.Leaders.Leader(group.Topic, group.Partition)
	if !ok {
		return nil, replica.ErrNotLeader
	}
	state, err := s.askPeer(ctx, leader.Node, group)
	if err == nil && !state.Confirmed {
		err = replica.ErrNotLeader
	}
	return state.Members, err
}

// ReportsLost asks the broker of another replica whether that replica is lost together with its
// log. It returns false if the broker does not respond within timing.PeerCall.
func (s *StateService) ReportsLost(ctx context.Context, group transport.GroupID, id raft.ServerID) bool {
	node, _, err := raftgroup.ParseServerID(id)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, timing.PeerCall)
	defer cancel()
	state, err := s.askPeer(ctx, node, group)
	return err == nil && state.Lost == id && state.Missing
}

// askPeer requests the state of a connected broker's replica.
func (s *StateService) askPeer(ctx context.Context, node metadata.NodeID, group transport.GroupID) (state ReplicaState, err error) {
	reply, err := s.config.Peers.Call(ctx, node, transport.Control, transport.MethodReplicaState, raftutil.EncodeGroupAndNode(group, node))
	if err == nil {
		err = json.Unmarshal(reply, &state)
	}
	return state, err
}

// askReplica returns the state of one replica that the metadata lists.
func (s *StateService) askReplica(ctx context.Context, view *metadata.View, group transport.GroupID, r metadata.Replica) ReplicaState {
	broker, registered := view.Broker(r.Node)
	if !registered {
		return ReplicaState{Node: r.Node, Failure: "no such broker is registered"}
	}

	state := s.askBroker(ctx, broker, group)
	hasStoppedLog := state.Up && !state.Known && !state.Missing
	if hasStoppedLog {
		// A broker that does not answer this question is up nevertheless, and its log stays unknown.
		if read := s.askLog(ctx, broker, group); read.Known {
			state = read
		}
	}
	if broker.Incarnation == r.NodeIncarnation {
		return state
	}

	earlier := ReplicaState{Node: r.Node, Up: state.Up, OtherDisk: true, Failure: "the broker has another disk now"}
	switch {
	case hasStoppedLog:
		earlier = state
		earlier.OtherDisk, earlier.OldLog = true, true
		earlier.Failure = "the log is from before the broker's disk was given up, reset or replaced"
	case !state.Up && s.config.Leaders.Up(r.Node):
		// One late answer must not make a recovery pass over what may be the longest log.
		earlier.Up, earlier.OldLog = true, true
		earlier.Failure = state.Failure
	case !state.Up, state.Failure == noManifest:
		earlier.Failure = state.Failure
	}
	return earlier
}

// askBroker returns the state of whichever replica of a group a broker has now.
func (s *StateService) askBroker(ctx context.Context, broker *metadata.Broker, group transport.GroupID) ReplicaState {
	if broker.Node == s.config.Node {
		return s.Local(group)
	}
	return s.callBroker(ctx, broker, raftutil.EncodeGroupAndNode(group, broker.Node))
}

// callBroker sends a transport.MethodReplicaState request to another broker.
func (s *StateService) callBroker(ctx context.Context, broker *metadata.Broker, request []byte) ReplicaState {
	ctx, cancel := context.WithTimeout(ctx, timing.PeerCall)
	defer cancel()
	// Use a new connection. The persistent one may not exist yet if the broker has just started,
	// and the operator would then be asked to declare that broker gone.
	peer, reply, err := s.config.Peers.CallAddress(ctx, s.config.Metadata.AddressOf(broker), transport.MethodReplicaState, request)
	var state ReplicaState
	switch {
	case err != nil || peer.Node != broker.Node || peer.Incarnation != broker.Incarnation:
		return ReplicaState{Node: broker.Node, Failure: "the broker does not answer"}
	case json.Unmarshal(reply, &state) != nil:
		return ReplicaState{Node: broker.Node, Failure: "the broker's answer cannot be read"}
	}
	state.Node = broker.Node
	return state
}
