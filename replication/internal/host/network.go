package host

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/replication/internal/election/failover"
	"github.com/millrace/millrace/replication/internal/election/leaders"
	"github.com/millrace/millrace/replication/internal/election/priority"
	"github.com/millrace/millrace/replication/internal/election/ranking"
	"github.com/millrace/millrace/replication/internal/health/monitor"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/metagroup"
	"github.com/millrace/millrace/replication/internal/network/copyrate"
	"github.com/millrace/millrace/replication/internal/network/links"
	"github.com/millrace/millrace/replication/internal/network/pipeline"
	"github.com/millrace/millrace/replication/internal/network/rounds"
	"github.com/millrace/millrace/replication/internal/network/rpctls"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/partition/replicastore"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Network is the connections to the other brokers, and what this node learns through them.
type Network struct {
	Mux    *transport.Mux
	Router *raftgroup.Router
	// Guard decides who may use the RPC port, and Links reports the outcome.
	Guard *rpctls.Guard
	Links *links.Reporter
	// Throttle bounds what replicas copy from and to this node.
	Throttle *replica.Throttle
	// Order says which partitions are opened, elect and are handed over first.
	Order *priority.Order
	// Ranking says which broker should lead.
	Ranking  *ranking.Ranking
	Detector *failover.Detector
	Leaders  *leaders.Tracker
	Meta     *metagroup.Group
	// Health judges the brokers, and Directory names their leaders to clients.
	Health    *monitor.Monitor
	Directory *leaders.Directory

	heartbeats *raftgroup.Heartbeats           // of the partitions
	rounds     *rounds.Limiter                 // likewise
	pipelines  *pipeline.Links                 // likewise
	opened     atomic.Pointer[metagroup.Group] // Meta; see knownView
}

// openNetwork opens the metadata group, which starts the mux. From then on peers can call the
// handlers that are registered here, so none of them may need Meta before the start-up barrier.
// The handlers that serve replicas are registered later, but before any replica runs. Until then
// their callers get transport.CodeUnknownMethod.
func (h *Host) openNetwork(ctx context.Context) (err error) {
	c := &h.config
	if h.Guard, err = h.newGuard(); err != nil {
		return err
	}
	h.pipelines = pipeline.NewLinks(cmp.Or(c.PeerMemory, transport.DefaultPeerMemory))
	h.Mux = transport.New(transport.Config{Listener: c.Listener, Dial: c.Dial, Logger: h.logger, Identity: h.Node.Identity, TLS: h.Guard,
		PeerMemory: c.PeerMemory, Links: h.pipelines})
	h.disk = raftutil.NewDiskHealth(replicastore.TopicsDir(c.DataDir), h.Mux.Awake(), h.logger)
	h.Links = links.New(links.Config{Node: h.Node.ID(), Peers: h.Mux, Guard: h.Guard, Pipelines: h.pipelines})
	h.Mux.Handle(transport.MethodLinks, h.Links.Handler(h.knownView))
	h.Router = raftgroup.NewRouter(raftgroup.RouterConfig{Server: h.Mux, OnGroupUp: func(from metadata.NodeID, up raftgroup.GroupUp) {
		h.Leaders.HandleGroupUp(from, up) // Leaders is set below, before the mux starts
	}})
	timings := raftutil.PartitionTimings(c.Timings)
	h.heartbeats = raftgroup.NewHeartbeats(h.Mux, timings.Heartbeat, timings.Beat)
	h.rounds = rounds.NewLimiter()
	h.Order = priority.NewOrder(h.isInternal)
	h.busyHint().Load()
	h.Health = h.newMonitor()
	h.Ranking = &ranking.Ranking{View: h.knownView, Health: h.Health, LowOnSpace: h.Space.Low}
	h.Detector = failover.New(failover.Config{
		Peers: h.Mux, Order: h.Order, Impaired: h.Health, Candidates: h.candidates, Logger: h.logger,
		Rank: h.Ranking.Of, MetadataRank: h.Ranking.ForMetadata,
		VoteLatency: h.Votes.Pace, SyncTime: h.Health.SyncTime,
		Leaderless: func() []failover.Candidate { return h.withMeta(h.Replicas.Leaderless()) },
	})
	h.Leaders = leaders.New(leaders.Config{
		Node: h.Node.ID(), Peers: h.Mux, Router: h.Router, Replicas: h.Replicas, Order: h.Order, Logger: h.logger,
		Deleted: h.isDeleted, NotLeader: h.Detector.NotLeader, Elected: h.Detector.Elected,
	})
	h.Directory = leaders.NewDirectory(h.Leaders, h.Health)
	h.Throttle = replica.NewThrottle(copyrate.Lowest)
	replica.ServeSnapshots(h.Mux.Handle, h.Throttle, func(group transport.GroupID) *replica.Replica {
		p, _ := h.Replicas.Get(group)
		return p
	})
	h.Meta, err = metagroup.Open(ctx, metagroup.Config{
		FS: c.FS, Dir: h.Node.Path(datadir.MetadataName), Node: h.Node, Mux: h.Mux, Router: h.Router,
		Stores: c.MetaStores, Join: c.Join, FoundWithout: c.FoundWithout, UpgradeWithout: c.UpgradeWithout, RPCAddress: c.RPCAddress,
		KafkaAddress: c.KafkaAddress, Advertise: c.Advertise, Rack: c.Rack, Version: c.Version, Timings: c.Timings,
		Alone: c.Alone, Written: h.disk.TakeWritten, Gone: h.Health.Gone, Rank: h.Ranking.ForMetadata, SyncTime: h.Health.SyncTime,
		Listeners: c.Listeners, Defaults: c.Defaults, BootstrapSwitches: c.BootstrapSwitches, ExpectCluster: c.ExpectCluster,
		Logger: h.logger, Fatal: h.fatal, MakeRoom: h.Space.ReleaseSpare,
	})
	h.opened.Store(h.Meta)
	return err
}

// isDeleted reports whether a topic is being deleted. It is false until the metadata has caught
// up: the metadata may not even be open before that, and no topic has been forgotten yet.
func (h *Host) isDeleted(topic segment.TopicID) bool {
	if !h.startup.Passed() {
		return false
	}
	_, deleted := h.Meta.View().Deletion(topic)
	return deleted
}

// isInternal reports whether a topic is one of the broker's own.
func (h *Host) isInternal(id segment.TopicID) bool {
	topic, exists := h.knownView().Topic(id)
	return exists && topic.Internal
}

func (h *Host) busyHint() priority.Hint {
	return priority.Hint{Order: h.Order, FS: h.config.FS, Path: h.Node.Path(priority.HintName), Replicas: h.Replicas.Len, Logger: h.logger}
}

// followCopyRates applies Config.CopyRates whenever the metadata changes, and the automatic rate after
// each of its periods.
func (h *Host) followCopyRates(ctx context.Context) {
	changed := make(chan struct{}, 1)
	defer h.Meta.Watch(changed)()
	tick := time.NewTicker(copyrate.Period)
	defer tick.Stop()

	give, take := h.config.CopyRates(h.Meta.View())
	automatic := int64(copyrate.Lowest)
	for {
		h.Throttle.SetLimits(give, take, automatic)

		select {
		case <-ctx.Done():
			return
		case <-changed:
			give, take = h.config.CopyRates(h.Meta.View())
		case <-tick.C:
			automatic = h.Throttle.Automatic.Adjust()
		}
	}
}

// candidates returns this node's member of one raft group, or of all groups if group is nil. The
// zero GroupID names the metadata group.
func (h *Host) candidates(group *transport.GroupID) []failover.Candidate {
	switch {
	case group == nil:
		return h.withMeta(h.Replicas.All())
	case *group == transport.GroupID{}:
		return []failover.Candidate{h.Meta}
	}
	if p, ok := h.Replicas.Get(*group); ok {
		return []failover.Candidate{p}
	}
	return nil
}

// withMeta returns replicas and this node's member of the metadata group.
func (h *Host) withMeta(replicas []*replica.Replica) []failover.Candidate {
	all := make([]failover.Candidate, 0, len(replicas)+1)
	for _, p := range replicas {
		all = append(all, p)
	}
	return append(all, h.Meta)
}
