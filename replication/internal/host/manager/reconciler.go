package manager

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/election/leaders"
	"github.com/millrace/millrace/replication/internal/election/priority"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/partition/replicaset"
	"github.com/millrace/millrace/replication/internal/partition/replicastore"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

// ErrReplacedDisk means that the metadata group has found this disk to be an old copy.
var ErrReplacedDisk = errors.New("the data folder is no longer the broker it was")

// minRetry is the first pause after a replica could not be created, opened or removed, for example
// for lack of space.
const minRetry = time.Second

// Metadata is the metadata group. *metagroup.Group implements it.
type Metadata interface {
	View() *metadata.View
	Watch(chan<- struct{}) (cancel func())
	Change(context.Context, metadata.Command) (metadata.Result, uint64, error)
	CaughtUp(context.Context) error
	// Session identifies this process in the broker's registration.
	Session() uint64
	// MayBeRecovered reports whether a forced recovery may have dropped metadata records.
	MayBeRecovered() bool
}

// Leaders tracks and gossips partition leadership. *leaders.Tracker implements it.
type Leaders interface {
	Leader(segment.TopicID, int32) (leaders.Info, bool)
	Watch(chan<- struct{}) (cancel func())
	Publish(*replica.Replica)
	TellPeers(*replica.Replica)
	Forget(transport.GroupID)
	ForgetTopic(segment.TopicID)
}

// Recoveries is this node's part in forced recoveries. *recovery.Participant implements it.
type Recoveries interface {
	// Follow takes the next step in the recoveries of the given topics.
	Follow(context.Context, []*metadata.Topic) error
	// MayCreate returns an error while a replica must not be created yet.
	MayCreate(datadir.Assignment) error
	// AwaitsLeader reports whether MayCreate has depended on a leader since the last Follow.
	AwaitsLeader() bool
}

// MembersFunc asks the leader of a group for its committed members, and fails unless a majority
// confirms that leader. It returns no members while a configuration change is in flight.
type MembersFunc func(context.Context, transport.GroupID) ([]raft.ServerID, error)

// Config holds the dependencies of a Reconciler. All fields are required.
type Config struct {
	Node       *datadir.Node
	Votes      *votes.File
	Replicas   *replicaset.Set
	Store      *replicastore.Store
	Metadata   Metadata
	Leaders    Leaders
	Recoveries Recoveries
	Members    MembersFunc
	Order      *priority.Order
	// Startup is passed by the Reconciler once the metadata has caught up.
	Startup *StartupBarrier
	// Policy returns the policy of a topic, with the defaults of the view.
	Policy func(*metadata.View, *metadata.Topic) policies.Topic
	// Replica holds the settings that all replicas share. The Reconciler adds those of each one.
	// Replica.OnReclaimable is also called once for each started replica.
	Replica replica.Config
	// ReplicaFatal returns the handler for fatal storage errors of the replica in a directory.
	ReplicaFatal func(dir string) func(error)
	// Corrupt reports a replica with corrupt files for repair. It must not block.
	Corrupt func(log.Identity)
	Logger  *slog.Logger
	// Fatal stops the broker when the disk can no longer be trusted.
	Fatal func(error)
}

// Reconciler creates, opens, stops and removes the local replicas as the metadata says.
type Reconciler struct {
	config  Config
	removed *removedReplicas
	wake    chan struct{} // capacity 1: requests a pass over all topics
	loaded  chan struct{} // see Loaded

	// Only the goroutine of Run uses these.
	incarnation metadata.Incarnation // of the node when its replicas started; 0 before that
	reconciled  *metadata.View       // the view that all replicas match; nil forces a full pass
	interrupted bool                 // the last pass has left replicas to the next, which must be a full one
}

// NewReconciler returns a Reconciler. It touches no replica before Run.
func NewReconciler(config Config) *Reconciler {
	r := &Reconciler{config: config, wake: make(chan struct{}, 1), loaded: make(chan struct{})}
	r.removed = newRemovedReplicas(config.Metadata, config.Members, config.Logger, r.Wake)
	return r
}

// Wake requests a pass over all topics, for example because disk space was freed. It does not
// block.
func (r *Reconciler) Wake() { syncutil.Signal(r.wake) }

// Loaded returns a channel that is closed once this start has caught up with the metadata, opened
// or failed each existing replica, and quarantined the unknown directories.
func (r *Reconciler) Loaded() <-chan struct{} { return r.loaded }

// OpenedAll reports whether this start has opened every replica of the node. If not, the tail of a
// log may still be as a crash left it, and the stop must not be marked as clean.
func (r *Reconciler) OpenedAll() bool {
	return r.IsLoaded() && len(r.config.Replicas.Failures()) == 0
}

// IsLoaded reports whether the channel of Loaded is closed.
func (r *Reconciler) IsLoaded() bool {
	select {
	case <-r.loaded:
		return true
	default:
		return false
	}
}

// Run reconciles until ctx ends, and joins its goroutines. It leaves the replicas running.
func (r *Reconciler) Run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	workers.Go(func() { r.config.Startup.run(ctx, r.config.Metadata, r.Wake) })
	workers.Go(func() { r.removed.run(ctx) })

	changed, leaderChanged := make(chan struct{}, 1), make(chan struct{}, 1)
	defer r.config.Metadata.Watch(changed)()
	defer r.config.Leaders.Watch(leaderChanged)()
	defer r.config.Replicas.WatchRequests(r.wake)()
	retry := time.NewTimer(0)
	defer retry.Stop()
	backoff := syncutil.Backoff{Min: minRetry, Max: timing.MaxRetry}
	for ctx.Err() == nil {
		var awaitedLeader <-chan struct{}
		if r.config.Recoveries.AwaitsLeader() {
			awaitedLeader = leaderChanged
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-r.wake:
			r.reconciled = nil
		case <-awaitedLeader:
			r.reconciled = nil
		case <-retry.C:
		}
		select {
		case <-leaderChanged: // this pass sees that change; a later one stays in the channel
		default:
		}
		err := r.reconcile(ctx, r.config.Metadata.View())
		if err == nil {
			backoff.Reset()
			continue
		}
		if diskerr.Fatal(err) {
			r.config.Fatal(err)
			return
		}
		pause := backoff.Next()
		r.config.Logger.Error("replicas do not match the metadata yet", "again_in", pause, "err", err)
		retry.Reset(pause)
	}
}

// reconcile makes one pass. It looks only at the topics that have changed since the last pass that
// succeeded, because most metadata changes concern one topic, or none, among thousands.
func (r *Reconciler) reconcile(ctx context.Context, view *metadata.View) error {
	if registered, err := r.registered(view); err != nil || !registered {
		return err
	}
	if r.reconciled != nil && r.reconciled.BrokerConfigsVersion() != view.BrokerConfigsVersion() {
		r.reconciled = nil // the broker configs are the defaults of all topics
	}
	topics := view.TopicsSince(r.reconciled)
	r.reconciled = nil
	err := r.reconcileTopics(ctx, view, topics)
	if err == nil && r.IsLoaded() {
		err = r.config.Node.EndRestore()
	}
	if err == nil {
		err = r.blockedError()
	}
	if err == nil && !r.interrupted {
		r.reconciled = view
	}
	return err
}

// reconcileTopics reconciles the given topics of the view, which are sorted by their index.
func (r *Reconciler) reconcileTopics(ctx context.Context, view *metadata.View, topics []*metadata.Topic) error {
	c := &r.config
	defer c.Store.LogQuarantined()
	policyView, policyTopics := view, topics
	// Last, to include the replicas that this pass opens.
	defer func() { r.applyPolicies(policyView, policyTopics) }()
	// Recoveries come before any replica is opened or removed.
	recoveryErr := c.Recoveries.Follow(ctx, topics)
	r.stopLost(view, topics)
	removeErr := r.clearFailures(view)
	if c.Startup.Passed() { // before creating: a new replica may need a removed one's directory
		removeErr = errors.Join(removeErr, r.stopRemoved(view, topics))
	}
	r.applyAssignments(topics)
	toCreate, toOpen := r.missing(topics)
	// A replica that cannot be created or removed is retried. It must not hold up existing replicas
	// or other changes: on a full disk, deletions free space.
	created, createErr := c.Store.Create(toCreate, c.Recoveries.MayCreate, c.Replicas.SetCreateError)
	complete, openErr := r.startAll(ctx, view, created, toOpen, func(latest *metadata.View) {
		policyView, policyTopics = latest, latest.TopicsSince(nil)
		r.applyPolicies(policyView, policyTopics) // a changed setting must not wait for elections
	})
	r.interrupted = !complete
	if r.interrupted {
		r.Wake()
	}
	err := errors.Join(recoveryErr, removeErr, createErr, openErr)
	if !c.Startup.Passed() {
		return err
	}
	err = errors.Join(err, r.removeDeletedTopics(ctx, view))
	if r.interrupted || openErr != nil || r.IsLoaded() { // a log that was not opened was not recovered either
		return err
	}
	return errors.Join(err, r.finishLoading(view))
}

// finishLoading quarantines unknown directories, records the boot and closes Loaded. It succeeds
// once, after this start has caught up with the metadata leader.
func (r *Reconciler) finishLoading(view *metadata.View) error {
	c := &r.config
	if err := c.Store.QuarantineUnknown(func(topic string, group transport.GroupID) bool {
		_, deleted := view.Deletion(group.Topic)
		return c.Replicas.Has(group) || deleted || datadir.IsAssigned(view, c.Node.ID(), group) ||
			r.trackIfRemoved(view, topic, group)
	}); err != nil {
		return fmt.Errorf("set unknown folders aside: %w", err)
	}
	if len(c.Replicas.Failures()) == 0 { // a failed replica's log was not recovered
		if err := c.Node.RecordBoot(); err != nil {
			return err
		}
	}
	close(r.loaded)
	return nil
}

// registered reports whether the metadata group has registered this very process. No replica may
// run before that: the disk may be an old copy that has forgotten votes and acknowledgements, which
// only the registered start counter reveals (docs/internals/metadata.md). A registration with this
// start's counter is not enough, because it may be that of the process that ran after the copy was
// taken. If the disk gets another incarnation while its replicas run, the process ends, because
// they have acted under the old one.
func (r *Reconciler) registered(view *metadata.View) (bool, error) {
	own := r.config.Node.Incarnation()
	if r.incarnation != 0 && r.incarnation != own {
		r.config.Fatal(fmt.Errorf("%w: it was incarnation %s and is now %s: start the broker again", ErrReplacedDisk, r.incarnation, own))
		return false, ErrReplacedDisk
	}
	if r.incarnation == own {
		return true, nil
	}
	broker, ok := view.Broker(r.config.Node.ID())
	if !ok || broker.Incarnation != own || broker.Session != r.config.Metadata.Session() {
		return false, nil
	}
	r.incarnation = own
	return true, nil
}

// applyAssignments tells the running replicas which members their groups should have.
func (r *Reconciler) applyAssignments(topics []*metadata.Topic) {
	for p, topic := range r.config.Replicas.OfTopics(topics) {
		if !p.Assign(topic.Partitions[p.ID().Partition].Members()) {
			continue
		}
		p.ResizeSegments()            // a new member may have a smaller volume
		r.config.Leaders.TellPeers(p) // a new member may be up already, unaware of this replica
		if p.Leadership().Ready {
			r.config.Leaders.Publish(p)
		}
	}
}

// applyPolicies passes the topics' configuration to the running replicas.
func (r *Reconciler) applyPolicies(view *metadata.View, topics []*metadata.Topic) {
	policies := map[*metadata.Topic]policies.Topic{}
	for p, topic := range r.config.Replicas.OfTopics(topics) {
		if _, known := policies[topic]; !known {
			policies[topic] = r.config.Policy(view, topic)
		}
		p.SetPolicy(policies[topic])
	}
}

// removeDeletedTopics removes the replicas of deleted topics, and confirms each deletion.
func (r *Reconciler) removeDeletedTopics(ctx context.Context, view *metadata.View) (failed error) {
	c := &r.config
	for record := range view.Deletions() {
		if !slices.Contains(record.Waiting, c.Node.ID()) {
			continue
		}
		for _, p := range c.Replicas.OfTopic(record.ID) {
			c.Replicas.Remove(p.ID())
			if err := p.Close(); diskerr.Fatal(err) {
				return err
			} else if err != nil {
				c.Logger.Warn("closing a deleted replica", "topic", record.Name, "err", err)
			}
		}
		c.Leaders.ForgetTopic(record.ID) // every broker knows the leaders, with or without a replica
		if err := c.Store.RemoveTopic(record.Name, record.ID, r.forget); err != nil {
			failed = errors.Join(failed, fmt.Errorf("remove deleted topic %s: %w", record.Name, err))
			continue
		}
		confirming, cancel := context.WithTimeout(ctx, timing.MetadataChange)
		_, _, err := c.Metadata.Change(confirming, &metadata.ConfirmDelete{Node: c.Node.ID(), IDs: []segment.TopicID{record.ID}})
		cancel()
		if err != nil {
			return errors.Join(failed, fmt.Errorf("confirm the deletion of topic %s: %w", record.Name, err))
		}
	}
	return failed
}

// forget drops the state of a group that no longer has a replica on this node. It keeps the group's
// leader unless the topic is deleted: clients still ask for it, and no peer would report it again.
func (r *Reconciler) forget(group transport.GroupID) {
	r.config.Replicas.Forget(group)
	if _, exists := r.config.Metadata.View().Topic(group.Topic); !exists {
		r.config.Leaders.Forget(group)
	}
}
