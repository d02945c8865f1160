package balancer

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/health/verdict"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

const (
	// rebalanceInterval is how often the metadata leader checks.
	rebalanceInterval = time.Second
	// rebalanceParallel is how many partitions move to one broker concurrently.
	rebalanceParallel = 5
)

// Rebalancer reassigns replicas while this node leads the metadata group; see cause for when.
//
// It changes a few assignments at a time, as a client would (metadata.AlterAssignment), and the
// partitions' leaders do the rest. If an operator changes or cancels a move that fills a new broker,
// the rebalancer marks all new brokers as filled and leaves them to the operator.
type Rebalancer struct {
	config Config
	held   atomic.Pointer[replicaMove] // planner.held

	// Only Run's goroutine uses these.
	planner planner
	sizes   logSizes
}

// NewRebalancer returns the loop. awake returns how long the process has run.
func NewRebalancer(config Config, settings policies.Rebalance, awake func() time.Duration) *Rebalancer {
	return &Rebalancer{
		config:  config,
		planner: planner{Rebalance: settings, leader: config.Leaders.Leader, awake: awake},
		sizes:   logSizes{config: config},
	}
}

// Run works until ctx ends. It returns at once if the settings move nothing.
func (r *Rebalancer) Run(ctx context.Context) {
	settings := r.planner.Rebalance
	if !settings.Fill && settings.InternalFactor == 0 && settings.DefaultFactor == 0 && settings.ReplaceAfter == 0 {
		return
	}
	r.planner.size = func(group transport.GroupID) (int64, bool) { return r.sizes.lookup(ctx, group) }

	tick := time.NewTicker(min(rebalanceInterval, max(settings.Quiet, rebalanceInterval/20)))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			r.check(ctx)
		}
	}
}

// check runs the planner once, and does what it says.
func (r *Rebalancer) check(ctx context.Context) {
	if !r.config.Metadata.Leads() {
		r.planner.reset()
		r.held.Store(nil)
		return
	}

	view := r.config.Metadata.View()
	now := time.Now()
	r.sizes.expire(now)
	moves, filled := r.planner.check(view, r.brokerStates(view), now)
	r.held.Store(r.planner.held)

	r.renewShares(ctx, view)
	for _, b := range filled {
		r.markFilled(ctx, b)
	}
	for _, m := range moves {
		if r.planner.fits(m) {
			r.start(ctx, view, m)
		}
	}
}

// brokerStates returns what this node knows of each broker.
func (r *Rebalancer) brokerStates(view *metadata.View) (all []brokerState) {
	c := &r.config
	standings := c.Health.Verdict().Brokers
	for b := range view.Brokers() {
		up := c.Leaders.Up(b.Node)
		standing := standings[b.Node]
		all = append(all, brokerState{
			node: b.Node, up: up, drained: b.Drained, gone: !up && c.Health.Gone(b),
			impaired: c.Health.Avoids(b.Node), volume: standing.Volume,
			unmeasured: standings[c.Node].Reports && !standing.Reports,
			blocked:    isBlocked(standing),
		})
	}
	return all
}

// isBlocked reports whether a broker has stored nothing for so long that its copies are better begun
// anew elsewhere.
func isBlocked(s verdict.Standing) bool {
	const patience = 2 * time.Minute

	storesNothing := s.Reason == tags.HungDisk || s.Reason == tags.BrokenLink
	return storesNothing && s.FitIn == 0 && s.Age >= patience
}

// start begins a move.
func (r *Rebalancer) start(ctx context.Context, view *metadata.View, m replicaMove) {
	ctx, cancel := context.WithTimeout(ctx, timing.MetadataChange)
	defer cancel()

	topic, _ := view.Topic(m.Topic)
	if _, _, err := r.config.Metadata.Change(ctx, m.command(view)); err != nil {
		// Another change came first, or the outcome is unknown. If the move did begin, the next check
		// finds it in the metadata.
		r.config.Logger.Debug("a partition is not moved yet", "topic", topic.Name, "partition", m.Partition, "err", err)
		return
	}
	r.planner.inFlight[m.group()] = m

	r.config.Logger.Info("replicas move by themselves", "topic", topic.Name, "partition", m.Partition, "to", m.Nodes, "bytes", m.bytes, "reason", m.why())
	message := fmt.Sprintf("%s/%d moves to %s, because %s", topic.Name, m.Partition, tags.NameBrokers(m.Nodes), m.why())
	r.config.Record(ctx, tags.MoveEvent, m.subject(), message)
}

// command returns the change of the metadata that begins a move.
func (m replicaMove) command(view *metadata.View) *metadata.AlterAssignment {
	topic, _ := view.Topic(m.Topic)
	return view.Relocate(topic, m.Partition, m.Nodes, func() uint64 { return uint64(datadir.NewIncarnation()) })
}

// renewShares has each gone broker get a share again if it returns.
func (r *Rebalancer) renewShares(ctx context.Context, view *metadata.View) {
	for b := range view.Brokers() {
		if !b.Filled || !r.planner.broker(b.Node).gone {
			continue
		}

		bounded, cancel := context.WithTimeout(ctx, timing.MetadataChange)
		_, _, err := r.config.Metadata.Change(bounded, &metadata.RenewShare{Node: b.Node})
		cancel()
		if err == nil {
			r.config.Logger.Warn("a broker is gone: its replicas are replaced where another has room", "peer", b.Node)
		}
	}
}

func (r *Rebalancer) markFilled(ctx context.Context, b *metadata.Broker) {
	ctx, cancel := context.WithTimeout(ctx, timing.MetadataChange)
	defer cancel()
	if _, _, err := r.config.Metadata.Change(ctx, &metadata.InitialRebalanceDone{Node: b.Node, Incarnation: b.Incarnation}); err == nil {
		r.config.Logger.Info("a new broker has its share of the replicas", "peer", b.Node)
	}
}

// HeldMove names a move that is due but for an operator's placement.
func (r *Rebalancer) HeldMove() (_ tags.Warning, found bool) {
	m := r.held.Load()
	if m == nil {
		return tags.Warning{}, false
	}
	topic, exists := r.config.Metadata.View().Topic(m.Topic)
	if !exists || !topic.Partitions[m.Partition].IsSettled() {
		return tags.Warning{}, false
	}

	move := tags.WithOperands([]string{"cluster", "move"}, []string{topic.Name}, "-p", fmt.Sprint(m.Partition), "--to", tags.BrokerList(m.Nodes))
	remedy := tags.Run("move that one", move).WithNote("millrace cluster balance moves all that share a rack or belong on a new broker")
	return tags.Warning{
		Name:  tags.PlacementWarning,
		About: new(int32(m.subject())),
		Message: fmt.Sprintf("partitions stay where an operator or an earlier release has placed them, although they should move; "+
			"the first is %s/%d, which should be on %s, because %s",
			topic.Name, m.Partition, tags.NameBrokers(m.Nodes), m.why()),
	}.WithRemedy(remedy), true
}
