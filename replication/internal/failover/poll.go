package failover

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/rpccode"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
)

// groupPoll is a group in a round of questions.
type groupPoll struct {
	candidate Candidate
	raftutil.VoterState
	leader     raft.ServerID         // that is missed
	agreements []transport.Agreement // this replica, and those that agree
}

// poll asks the other voters of the groups, each node at the same time, and gathers who
// agrees. It returns the nodes that did.
func (d *Detector) poll(ctx context.Context, asked map[transport.GroupID]*groupPoll, method transport.Method) map[metadata.NodeID]bool {
	questions := map[metadata.NodeID][]transport.Suspicion{}
	for _, s := range asked {
		for _, voter := range s.Voters {
			if node, _, err := transport.ParseServerID(voter); err == nil && voter != s.Replica {
				questions[node] = append(questions[node], transport.Suspicion{Group: s.Group, Leader: s.leader})
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	var mu sync.Mutex
	var work sync.WaitGroup
	agreed := map[metadata.NodeID]bool{}
	for node, suspicions := range questions {
		if d.peers.Liveness(node) != transport.Present {
			continue // no answer would come, and the round would wait for it
		}
		for part := range slices.Chunk(suspicions, transport.MaxSuspicions) {
			work.Go(func() {
				agreements := d.pollNode(ctx, node, method, part)
				mu.Lock()
				defer mu.Unlock()
				for _, a := range agreements {
					if s := asked[a.Group]; s != nil && s.counts(node, a) {
						s.agreements = append(s.agreements, a)
						agreed[node] = true
					}
				}
			})
		}
	}
	work.Wait()
	return agreed
}

// pollNode asks one peer.
func (d *Detector) pollNode(ctx context.Context, node metadata.NodeID, method transport.Method, suspicions []transport.Suspicion) []transport.Agreement {
	reply, err := d.peers.Call(ctx, node, transport.Control, method, transport.EncodeSuspicions(suspicions))
	if err != nil {
		d.logger.Debug("no opinion of a leader", "peer", int32(node), "groups", len(suspicions), "err", err)
		return nil
	}
	agreements, err := transport.DecodeAgreements(reply)
	if err != nil {
		d.logger.Warn("a peer's opinion of a leader is malformed", "peer", int32(node), "err", err)
		return nil
	}
	return agreements
}

// counts reports whether an agreement is one voter's own, and its first: a replica
// that lost its disk does not speak for the voter it was.
func (s *groupPoll) counts(from metadata.NodeID, a transport.Agreement) bool {
	node, _, err := transport.ParseServerID(a.Replica)
	said := slices.ContainsFunc(s.agreements, func(c transport.Agreement) bool { return c.Replica == a.Replica })
	return err == nil && node == from && slices.Contains(s.Voters, a.Replica) && !said
}

// rank is this replica's place among those that agree, 0 for the first choice, and
// whether they are a majority of the voters.
func (s *groupPoll) rank() (rank int, majority bool) {
	own := s.agreements[0]
	place := func(id raft.ServerID) int { return slices.Index(s.Voters, id) }
	for _, other := range s.agreements[1:] {
		if ahead(other, own) || !ahead(own, other) && place(other.Replica) < place(own.Replica) {
			rank++
		}
	}
	return rank, len(s.agreements) > len(s.Voters)/2
}

// ahead reports whether a's log is longer than b's, as longer does.
func ahead(a, b transport.Agreement) bool {
	return raftutil.Longer(transport.GroupUp{LastTerm: a.LastTerm, LastIndex: a.LastIndex}, transport.GroupUp{LastTerm: b.LastTerm, LastIndex: b.LastIndex})
}

// respond gives a peer the agreements of this node's replicas with a vote. One that is
// no broker of this cluster, as far as is known here, has no replica that could follow
// anybody; and what is remembered of who asked stays as small as the cluster.
func (d *Detector) respond(r *transport.Request, agrees func(from metadata.NodeID, s transport.Suspicion, st raftutil.VoterState) bool) {
	if _, known := d.peers.Status(r.Peer.Node); !known || r.Peer.Cluster == "" {
		r.ReplyError(&transport.RemoteError{Code: rpccode.UnknownBroker, Message: fmt.Sprintf("node %d is no broker that is known here", r.Peer.Node)})
		return
	}
	suspicions, err := transport.DecodeSuspicions(r.Body)
	if err != nil {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
		return
	}
	agreed := make([]transport.Agreement, 0, len(suspicions))
	for _, s := range suspicions {
		for _, e := range d.candidates(&s.Group) {
			if st, ok := e.VoterState(); ok && agrees(r.Peer.Node, s, st) {
				agreed = append(agreed, transport.Agreement{Group: s.Group, Replica: st.Replica, LastTerm: st.LastTerm, LastIndex: st.LastIndex})
			}
		}
	}
	r.Reply(transport.EncodeAgreements(agreed))
}
