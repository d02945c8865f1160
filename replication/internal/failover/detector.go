package failover

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// The failure detector (docs/internals/failover.md#failure-detection). Raft's followers wait for
// their leader, each group for itself, until a time-out that must be long, because it is paid for
// with heartbeats. A node that has died is one fact about all groups it led, and the mux knows it
// within milliseconds (transport/liveness.go). But that is one node's view: a link may be broken and
// the leader be well. So peers are asked, which stands for the pre-vote that a campaign at will
// leaves out:
//
//	verdict on node 1 ──> which groups does it lead? ──> ask their other voters:
//	  "group, leader" of up to 4,096 groups a message <──> "I agree; my log ends at (term, index)"
//	──> a majority of a group's voters, this one included, agrees: of those that
//	    agree the longest log campaigns now, ties in the order of the configuration,
//	    the second 300 ms later (and 2 ms for each group that is asked about, and what
//	    an election's votes take on this disk) if the first has come to nothing, and so on
//
// Nothing is remembered of what peers said: each round asks anew, so that an old
// opinion of a link that has healed counts for nothing. Rounds go on, less and less
// often, for as long as the node is not heard and groups have no other leader; a
// node that comes to the same verdict later asks too, and is the reason to ask it
// again at once. Should an election be mistaken all the same, it costs a change of
// leader and no record: who wins it is for raft's votes to say.

const (
	// pollTimeout bounds one round of questions: a peer that does not answer has no
	// opinion.
	pollTimeout = 250 * time.Millisecond
	// minPollInterval and maxPollInterval bound the wait between two rounds; it doubles from one to
	// the other.
	minPollInterval = 50 * time.Millisecond
	maxPollInterval = 2 * time.Second
	// campaignRetry is how long a replica waits for the outcome of its election
	// before it stands again.
	campaignRetry = time.Second
	// electionCost is how much longer an election may take for each other that begins
	// with it, since their votes and first entries wait for the same disks: so much
	// later comes the second choice, which would overtake it and begin anew.
	electionCost = 2 * time.Millisecond
	// maxCampaigns bounds the campaigns of this node that were asked for and that raft
	// has not begun: it may sit in a sync.
	maxCampaigns = 256
)

// Peers is what the detector needs of the mux; *transport.Mux is one.
type Peers interface {
	Call(ctx context.Context, node metadata.NodeID, class transport.Class, method transport.Method, body ...[]byte) ([]byte, error)
	Handle(method transport.Method, handler transport.Handler)
	WatchPeers(ch chan<- struct{}) (cancel func())
	Liveness(node metadata.NodeID) transport.Liveness
	Suspects() []metadata.NodeID
	Status(node metadata.NodeID) (status transport.Status, known bool)
}

// Candidate is a replica of this node, of a partition or of the metadata group.
type Candidate interface {
	// VoterState is what the replica knows; false for one that does not run, or has
	// no vote, or whose votes are withheld: it neither campaigns nor agrees.
	VoterState() (raftutil.VoterState, bool)
	// Leaderless names the group, and says whether the replica runs and knows of no
	// leader. It is cheap.
	Leaderless() (group transport.GroupID, alone bool)
	// StartElection has the replica campaign, without waiting for raft, and calls begun once
	// raft has begun, or will not.
	StartElection(begun func())
}

// Candidates finds the replicas of a node: that of a group, or with nil all.
type Candidates func(group *transport.GroupID) []Candidate

// Config holds what a Detector depends on. All fields are required.
type Config struct {
	Peers      Peers
	Candidates Candidates
	// VoteLatency returns how long this node's disk has recently taken to make a vote durable.
	VoteLatency func() time.Duration
	Logger      *slog.Logger
}

// Detector watches the other nodes, and the groups without a leader (orphans.go). run
// joins all its goroutines: one for the groups, one for each node that is missed, and
// those of their questions.
type Detector struct {
	peers       Peers
	candidates  Candidates
	logger      *slog.Logger
	voteLatency func() time.Duration // how long a vote takes to be durable; set before run

	campaigns chan struct{} // one for each that has not begun, at most maxCampaigns

	mu               sync.Mutex
	probes           map[metadata.NodeID]*suspicionProbe
	suspectedLeaders map[transport.GroupID]raft.ServerID // the leaders that this node agreed to miss
	notLeaders       map[notLeaderReply]segment.Term     // see orphans.go
}

// New returns a Detector. It accepts NotLeader at once, and does everything else in Run.
func New(config Config) *Detector {
	return &Detector{
		peers: config.Peers, candidates: config.Candidates, voteLatency: config.VoteLatency, logger: config.Logger,
		campaigns:        make(chan struct{}, maxCampaigns),
		probes:           map[metadata.NodeID]*suspicionProbe{},
		suspectedLeaders: map[transport.GroupID]raft.ServerID{},
		notLeaders:       map[notLeaderReply]segment.Term{},
	}
}

// Run works until the context ends.
func (d *Detector) Run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	changed := make(chan struct{}, 1)
	defer d.peers.WatchPeers(changed)()
	d.peers.Handle(transport.MethodSuspect, d.handleSuspect)
	defer d.peers.Handle(transport.MethodSuspect, nil)
	workers.Go(func() { d.watchLeaderless(ctx) })
	for {
		for _, node := range d.peers.Suspects() {
			if q := d.startProbe(node); q != nil {
				workers.Go(func() { q.run(ctx) })
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// handleSuspect answers a peer that misses a leader: this node must miss it, too.
func (d *Detector) handleSuspect(r *transport.Request) {
	liveness := map[metadata.NodeID]transport.Liveness{}
	d.respond(r, func(from metadata.NodeID, s transport.Suspicion, st raftutil.VoterState) bool {
		node, _, err := transport.ParseServerID(s.Leader)
		if err != nil {
			return false
		}
		if _, known := liveness[node]; !known {
			liveness[node] = d.peers.Liveness(node)
			d.wakeProbe(node, from)
		}
		if liveness[node] == transport.Present || !st.FollowsOnly(s.Leader) {
			return false
		}
		d.rememberLeader(s.Group, s.Leader)
		return true
	})
}

// rememberLeader remembers the leader that a group misses. The first choice may campaign before
// this node's own inquiry has looked at the group, whose replica here then knows of
// no leader; it is the second choice all the same.
func (d *Detector) rememberLeader(group transport.GroupID, leader raft.ServerID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.suspectedLeaders[group] = leader
}

// lastLeader is the leader that a replica misses or follows. Raft's own time-out may
// have come before the verdict on a silent node; the replica then stands in vain for
// as long as the others follow that leader.
func (d *Detector) lastLeader(st raftutil.VoterState) raft.ServerID {
	d.mu.Lock()
	defer d.mu.Unlock()
	if st.Leader != "" {
		delete(d.suspectedLeaders, st.Group)
		return st.Leader
	}
	return cmp.Or(d.suspectedLeaders[st.Group], st.LastLeader)
}
