package failover

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/rpccode"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
)

const (
	// pollTimeout is how long a poll waits for a peer after another one has responded. A peer that
	// does not respond has no opinion.
	pollTimeout = 250 * time.Millisecond
	// busyPollTimeout bounds a poll while no peer has responded. Hundreds of elections
	// delay every message, and nothing can be decided without a response. Giving up sooner would
	// discard the response, and the next poll would be just as slow.
	busyPollTimeout = time.Second
)

// A groupPoll is one group's part of a poll.
type groupPoll struct {
	candidate           Candidate
	raftutil.VoterState                       // of the candidate, before the poll
	suspect             raft.ServerID         // the suspected leader; empty for a leaderless group
	agreements          []raftgroup.Agreement // the local replica first, then the voters that agree
}

func newGroupPoll(c Candidate, st raftutil.VoterState, leader raft.ServerID) *groupPoll {
	return &groupPoll{candidate: c, VoterState: st, suspect: leader, agreements: []raftgroup.Agreement{agreement(st)}}
}

func agreement(st raftutil.VoterState) raftgroup.Agreement {
	return raftgroup.Agreement{Group: st.Group, Replica: st.Replica, LastTerm: st.LastTerm, LastIndex: st.LastIndex}
}

// poll asks the other voters of the groups, all nodes concurrently, and adds their agreements to
// polls. It returns the nodes that agreed on some group.
func (d *Detector) poll(ctx context.Context, polls map[transport.GroupID]*groupPoll, method transport.Method) map[metadata.NodeID]bool {
	// A peer takes the groups on in the order in which it is asked about them.
	groups := slices.SortedFunc(maps.Keys(polls), raftutil.CompareGroups)
	d.order.Sort(groups)

	questions := map[metadata.NodeID][]raftgroup.Suspicion{}
	for _, group := range groups {
		s := polls[group]
		for _, voter := range s.Voters {
			if node, _, err := raftgroup.ParseServerID(voter); err == nil && voter != s.Replica && voter != s.suspect {
				questions[node] = append(questions[node], raftgroup.Suspicion{Group: s.Group, Leader: s.suspect})
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, busyPollTimeout)
	defer cancel()
	var stragglers *time.Timer // started by the first call that returns
	var mu sync.Mutex
	var work sync.WaitGroup
	agreed := map[metadata.NodeID]bool{}
	for node, suspicions := range questions {
		if d.peers.Liveness(node) != transport.Present {
			continue // it would not respond, and the poll would wait for it
		}
		for part := range slices.Chunk(suspicions, raftgroup.MaxSuspicions) {
			work.Go(func() {
				agreements := d.pollNode(ctx, node, method, part)
				mu.Lock()
				defer mu.Unlock()
				if stragglers == nil {
					stragglers = time.AfterFunc(pollTimeout, cancel)
				}
				for _, a := range agreements {
					if s := polls[a.Group]; s != nil && s.counts(node, a) {
						s.agreements = append(s.agreements, a)
						agreed[node] = true
					}
				}
			})
		}
	}
	work.Wait()
	if stragglers != nil {
		stragglers.Stop()
	}
	return agreed
}

// pollNode sends one message to one peer, and returns its agreements.
func (d *Detector) pollNode(ctx context.Context, node metadata.NodeID, method transport.Method, suspicions []raftgroup.Suspicion) []raftgroup.Agreement {
	reply, err := d.peers.Call(ctx, node, transport.Control, method, raftgroup.EncodeSuspicions(suspicions))
	if err != nil {
		d.logger.Debug("no opinion of a leader", "peer", int32(node), "groups", len(suspicions), "err", err)
		return nil
	}
	agreements, err := raftgroup.DecodeAgreements(reply)
	if err != nil {
		d.logger.Warn("a peer's opinion of a leader is malformed", "peer", int32(node), "err", err)
		return nil
	}
	return agreements
}

// counts reports whether an agreement is the first from a voter, and comes from that voter's node.
// A replica that has lost its disk does not count as the voter that it was.
func (s *groupPoll) counts(from metadata.NodeID, a raftgroup.Agreement) bool {
	node, _, err := raftgroup.ParseServerID(a.Replica)
	counted := slices.ContainsFunc(s.agreements, func(c raftgroup.Agreement) bool { return c.Replica == a.Replica })
	return err == nil && node == from && slices.Contains(s.Voters, a.Replica) && !counted
}

func (s *groupPoll) hasMajority() bool { return len(s.agreements) > len(s.Voters)/2 }

// isSplit reports whether the voters that agree are divided in this term: those with a refusal are no
// majority, and neither are the rest. Where more than a bare majority can vote, a late vote may still
// decide the election. A campaign then costs one more change of leader, which is less than the slack.
func (s *groupPoll) isSplit() bool {
	opposed := 0
	for _, a := range s.agreements {
		if slices.Contains(s.Refusals, a.Replica) {
			opposed++
		}
	}

	largerSide := max(opposed, len(s.agreements)-opposed)
	return largerSide <= len(s.Voters)/2
}

// place returns the local replica's place among the voters that agree, 0 for the first choice. Equal
// logs go by their brokers' ranks, and then by the order of the voters.
func (s *groupPoll) place(rank raftutil.Rank) (place int) {
	order := slices.Clone(s.Voters)
	rank.Sort(order)

	own := s.agreements[0]
	for _, other := range s.agreements[1:] {
		winsTie := slices.Index(order, other.Replica) < slices.Index(order, own.Replica)
		if ahead(other, own) || !ahead(own, other) && winsTie {
			place++
		}
	}
	return place
}

// ahead reports whether a's log is longer than b's, in raft's order.
func ahead(a, b raftgroup.Agreement) bool {
	return raftutil.Longer(raftgroup.GroupUp{LastTerm: a.LastTerm, LastIndex: a.LastIndex}, raftgroup.GroupUp{LastTerm: b.LastTerm, LastIndex: b.LastIndex})
}

// respond sends a peer the agreements of the local voters for which agrees is true. It rejects a
// peer that is not a known broker of this cluster. Such a peer has no replica in any group, and
// rejecting it bounds the record of who has polled by the size of the cluster.
func (d *Detector) respond(r *transport.Request, agrees func(from metadata.NodeID, s raftgroup.Suspicion, st raftutil.VoterState) bool) {
	if _, known := d.peers.Status(r.Peer.Node); !known || r.Peer.Cluster == "" {
		r.ReplyError(&transport.RemoteError{Code: rpccode.UnknownBroker, Message: fmt.Sprintf("node %d is no broker that is known here", r.Peer.Node)})
		return
	}
	suspicions, err := raftgroup.DecodeSuspicions(r.Body)
	if err != nil {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
		return
	}
	agreed := make([]raftgroup.Agreement, 0, len(suspicions))
	for _, s := range suspicions {
		for _, e := range d.candidates(&s.Group) {
			st, isVoter := e.VoterState()
			if (isVoter || st.GrantsVotes) && agrees(r.Peer.Node, s, st) {
				agreed = append(agreed, agreement(st))
			}
		}
	}
	r.Reply(raftgroup.EncodeAgreements(agreed))
}
