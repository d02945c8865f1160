package failover

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/election/priority"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// maxCampaigns bounds the campaigns that this node has requested and raft has not begun. Raft may
// be blocked in a sync.
const maxCampaigns = 256

// Peers is the connection to the other brokers. *transport.Mux implements it.
type Peers interface {
	Call(ctx context.Context, node metadata.NodeID, class transport.Class, method transport.Method, body ...[]byte) ([]byte, error)
	Handle(method transport.Method, handler transport.Handler)
	WatchPeers(ch chan<- struct{}) (cancel func())
	Liveness(node metadata.NodeID) transport.Liveness
	Suspects() []metadata.NodeID
	Status(node metadata.NodeID) (status transport.Status, known bool)
}

// A Candidate is a local replica of a partition or of the metadata group.
type Candidate interface {
	// VoterState returns the replica's term, log end and configuration. It returns false if the
	// replica is not running, is not a voter, or withholds its votes. Such a replica does not
	// campaign, and agrees only if the state has GrantsVotes.
	VoterState() (raftutil.VoterState, bool)
	// Leaderless returns the group, and whether the replica is running and knows no leader. It must
	// be cheap.
	Leaderless() (group transport.GroupID, leaderless bool)
	// Follows returns the group, and the leader that VoterState would report. It must be cheap.
	Follows() (transport.GroupID, raft.ServerID)
	// StartElection makes the replica campaign, without waiting for raft. It calls begun once raft
	// has begun, or will not.
	StartElection(begun func())
}

// Candidates returns the node's replica of one group, if it has one, or all its replicas if group
// is nil.
type Candidates func(group *transport.GroupID) []Candidate

// Config holds what a Detector depends on. All fields but Impaired, Order, the ranks and SyncTime are required.
type Config struct {
	Peers    Peers
	Impaired Impaired
	Order    *priority.Order
	// Rank and MetadataRank break ties between equal logs, in partitions and in the metadata group.
	Rank, MetadataRank raftutil.Rank
	Candidates         Candidates
	// Leaderless returns at least those candidates that know no leader.
	Leaderless func() []Candidate
	// VoteLatency returns how long this node's disk has recently taken to make a vote durable.
	VoteLatency func() time.Duration
	// SyncTime returns how long a sync takes if the cluster's disks are slow, and otherwise 0.
	SyncTime func() time.Duration
	Logger   *slog.Logger
}

// A Detector watches the other nodes and the local replicas, and starts elections in groups that
// have lost their leader.
type Detector struct {
	peers              Peers
	impaired           Impaired
	order              *priority.Order
	rank, metadataRank raftutil.Rank
	candidates         Candidates
	mayLackLeader      func() []Candidate
	voteLatency        func() time.Duration
	syncTime           func() time.Duration
	logger             *slog.Logger

	campaigns chan struct{} // semaphore: one slot for each campaign that raft has not begun

	mu     sync.Mutex                 // guards the maps below
	probes map[metadata.NodeID]*probe // one for each suspected node, and that of noNode
	// suspectedLeaders holds the leader that this node has agreed to replace, for each group.
	suspectedLeaders map[transport.GroupID]raft.ServerID
	// notLeaders holds the last term in which a peer is known not to lead a group.
	notLeaders map[peerReplica]segment.Term
	// elected holds the latest term with a leader that peers have reported since the last scan.
	elected map[transport.GroupID]segment.Term
}

// New returns a Detector. It accepts NotLeader and Elected at once, and does everything else in Run.
func New(config Config) *Detector {
	if config.SyncTime == nil {
		config.SyncTime = func() time.Duration { return 0 }
	}

	return &Detector{
		syncTime: config.SyncTime,
		peers:    config.Peers, candidates: config.Candidates, voteLatency: config.VoteLatency, logger: config.Logger,
		impaired:         cmp.Or[Impaired](config.Impaired, noneImpaired{}),
		order:            config.Order,
		rank:             config.Rank,
		metadataRank:     config.MetadataRank,
		mayLackLeader:    config.Leaderless,
		campaigns:        make(chan struct{}, maxCampaigns),
		probes:           map[metadata.NodeID]*probe{},
		suspectedLeaders: map[transport.GroupID]raft.ServerID{},
		notLeaders:       map[peerReplica]segment.Term{},
		elected:          map[transport.GroupID]segment.Term{},
	}
}

// rankIn returns the rank by which a group chooses its leader.
func (d *Detector) rankIn(group transport.GroupID) raftutil.Rank {
	if group == (transport.GroupID{}) {
		return d.metadataRank
	}
	return d.rank
}

// Run responds to peers' polls and starts probes until ctx ends. It joins their goroutines.
func (d *Detector) Run(ctx context.Context) {
	var probes sync.WaitGroup
	defer probes.Wait()
	start := func(node metadata.NodeID, c cause) {
		if q := d.startProbe(node, c); q != nil {
			probes.Go(func() { q.run(ctx) })
		}
	}

	suspectsChanged := make(chan struct{}, 1)
	defer d.peers.WatchPeers(suspectsChanged)()
	defer d.impaired.Watch(suspectsChanged)()
	peersChanged := make(chan struct{}, 1)
	defer d.peers.WatchPeers(peersChanged)()

	d.peers.Handle(transport.MethodSuspect, d.handleSuspect)
	defer d.peers.Handle(transport.MethodSuspect, nil)
	d.peers.Handle(transport.MethodLeaderless, d.handleLeaderless)
	defer d.peers.Handle(transport.MethodLeaderless, nil)

	others := newLeaderless(d)
	scan := time.NewTicker(scanInterval)
	defer scan.Stop()
	syncutil.Signal(suspectsChanged)
	for {
		select {
		case <-ctx.Done():
			return
		case <-suspectsChanged:
			for _, node := range slices.Concat(d.peers.Suspects(), d.impaired.Overdue()) {
				start(node, suspectedNode{d, node})
			}
		case <-peersChanged:
			d.hurryProbe(noNode) // a majority may be back
		case <-scan.C:
			if others.scan() {
				d.hurryProbe(noNode)
				start(noNode, others)
			}
		}
	}
}
