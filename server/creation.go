package server

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/time/rate"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/configs"
)

const (
	// maxPartitions is the most partitions of a topic.
	maxPartitions = metadata.MaxPartitions
	// createTries is how often a creation is placed anew when a broker's disk was
	// replaced, or it was drained, in between.
	createTries = 3
	// leadersWait bounds how long a creation waits for the new partitions' leaders,
	// so that a client that writes at once finds them.
	leadersWait = 5 * time.Second
	// automaticWait bounds a creation that a client did not ask for by itself.
	automaticWait = 10 * time.Second
	// offsetsWarning is the time between two warnings that __consumer_offsets
	// cannot be created: every client of every group asks several times a second.
	offsetsWarning = 10 * time.Second
)

// topicSpec is a topic to create; -1 stands for the broker's default.
type topicSpec struct {
	name       string
	partitions int32
	factor     int16
	assignment [][]metadata.NodeID // instead of both, by partition
	configs    map[string]string
}

// plan checks a topic against the cluster and places its replicas.
func (n *node) plan(view *metadata.View, spec *topicSpec) (*metadata.CreateTopic, *failure) {
	if f := checkNewName(view, spec.name); f != nil {
		return nil, f
	}
	if f := bootstrapping(view); f != nil {
		return nil, f
	}
	if f := n.checkNewConfigs(view, spec.configs); f != nil {
		return nil, f
	}
	partitions, failure := n.newPartitions(view, spec)
	if failure != nil {
		return nil, failure
	}
	cmd := &metadata.CreateTopic{Name: spec.name, ID: segment.NewTopicID(), Configs: spec.configs, Partitions: partitions, Internal: internalTopic(spec.name)}
	return cmd, nil
}

// checkNewConfigs rejects a configuration that a new topic cannot have.
func (n *node) checkNewConfigs(view *metadata.View, values map[string]string) *failure {
	if err := n.live.At(view).CheckNewTopic(values); err != nil {
		return fail(kerr.InvalidConfig, err.Error())
	}
	return nil
}

// newPartitions places the replicas of new partitions, and draws who they are.
func (n *node) newPartitions(view *metadata.View, spec *topicSpec) ([]metadata.Partition, *failure) {
	placed, failure := n.place(view, spec)
	if failure != nil {
		return nil, failure
	}
	var partitions []metadata.Partition
	for _, nodes := range placed {
		var p metadata.Partition
		for _, id := range nodes {
			b, ok := view.Broker(id)
			if !ok {
				return nil, fail(kerr.InvalidReplicaAssignment, fmt.Sprintf("there is no broker %d", id))
			}
			p.Replicas = append(p.Replicas, metadata.Replica{Node: id, Incarnation: newIncarnation(), NodeIncarnation: b.Incarnation})
		}
		partitions = append(partitions, p)
	}
	return partitions, nil
}

// outdated reports a refusal of something that was planned by an older picture of the cluster.
func outdated(err error) bool {
	var refused *metadata.Refusal
	return errors.As(err, &refused) &&
		(refused.Code == metadata.StaleBroker || refused.Code == metadata.DrainedBroker || refused.Code == metadata.AssignmentChanged)
}

// newIncarnation draws the identity of a replica: 64 random bits, not zero.
func newIncarnation() uint64 {
	for {
		var b [8]byte
		rand.Read(b[:]) // never fails since Go 1.24
		if v := binary.BigEndian.Uint64(b[:]); v != 0 {
			return v
		}
	}
}

// place chooses brokers for the replicas, or takes the ones that were given.
func (n *node) place(view *metadata.View, spec *topicSpec) ([][]metadata.NodeID, *failure) {
	if spec.assignment != nil {
		return spec.assignment, nil
	}
	partitions, factor := spec.partitions, int(spec.factor)
	if partitions == -1 {
		partitions = n.settings.Partitions
	}
	if factor == -1 {
		factor = n.defaultFactor(view)
	}
	switch {
	case factor < 1:
		return nil, fail(kerr.InvalidReplicationFactor, fmt.Sprintf("Replication factor must be larger than 0, or -1 for the default; it is %d", factor))
	case partitions < 1 || partitions > maxPartitions:
		return nil, fail(kerr.InvalidPartitions, fmt.Sprintf("Number of partitions must be 1 to %d, or -1 for the default; it is %d", maxPartitions, partitions))
	case factor > view.BrokerCount():
		return nil, fail(kerr.InvalidReplicationFactor, fmt.Sprintf("The target replication factor of %d cannot be reached because only %d broker(s) are registered",
			factor, view.BrokerCount()))
	case factor > placeable(view):
		return nil, fail(kerr.InvalidReplicationFactor, fmt.Sprintf("%d replicas of each partition; of the cluster's %d brokers %d are drained and get none",
			factor, view.BrokerCount(), view.BrokerCount()-placeable(view)))
	}
	var alive, all []*metadata.Broker
	for b := range view.Brokers() {
		if b.Drained {
			continue
		}
		all = append(all, b)
		if b.Node == n.cluster.Node() || n.cluster.Alive(b.Node) {
			alive = append(alive, b)
		}
	}
	if len(alive) < factor {
		alive = all // a broker that restarts gets its replicas when it is back
	}
	placed, err := metadata.Place(metadata.Placement{Partitions: int(partitions), Factor: factor, Brokers: alive,
		Leaders: view.PreferredLeaders(), Replicas: view.ReplicaCounts(), Random: n.random})
	if err != nil {
		return nil, fail(kerr.InvalidReplicationFactor, err.Error())
	}
	return placed, nil
}

// defaultFactor is the replication factor of a topic that is created without one.
// Brokers that are drained count: while too few others are left a topic is refused,
// rather than to have fewer replicas for good.
func (n *node) defaultFactor(view *metadata.View) int {
	if n.settings.ReplicationFactor > 0 {
		return int(n.settings.ReplicationFactor)
	}
	return max(min(configs.DefaultFactor, view.BrokerCount()), 1)
}

// placeable is how many brokers can be given replicas.
func placeable(view *metadata.View) (count int) {
	for b := range view.Brokers() {
		if !b.Drained {
			count++
		}
	}
	return count
}

// create makes a topic; its leaders are known a moment later, see awaitLeaders.
func (n *node) create(ctx context.Context, spec *topicSpec) (*metadata.Topic, *failure) {
	var cmd *metadata.CreateTopic
	for try := 0; ; try++ {
		var f *failure
		if cmd, f = n.plan(n.cluster.View(), spec); f != nil {
			return nil, f
		}
		release, f := n.admit(cmd)
		if f != nil {
			return nil, f
		}
		_, err := n.cluster.Change(ctx, cmd)
		release()
		if err == nil {
			break
		}
		if try+1 < createTries && outdated(err) {
			n.recentView(ctx) // a refusal may come before the change that caused it
			continue
		}
		if f = changeFailure(err); f.code == kerr.TopicAlreadyExists.Code { // another request was faster
			f = topicExists(spec.name)
		}
		return nil, f
	}
	t, ok := n.cluster.View().Topic(cmd.ID)
	if !ok {
		return nil, fail(kerr.UnknownTopicOrPartition, "the topic was deleted as soon as it was created")
	}
	return t, nil
}

// admit holds a new topic against the cluster's limits. The groups' topic is exempt: a full
// cluster must still serve consumers.
func (n *node) admit(cmd *metadata.CreateTopic) (release func(), f *failure) {
	if cmd.Internal {
		return func() {}, nil
	}
	return n.creating.limits.reserve(n, cmd.ID, len(cmd.Partitions))
}

// awaitLeaders waits, for a bounded time, until every partition has a ready
// leader that is known here.
func (n *node) awaitLeaders(ctx context.Context, t *metadata.Topic) {
	changed := make(chan struct{}, 1)
	defer n.leaders.watch(changed)()
	for next := 0; next < len(t.Partitions); {
		if l, ok := n.cluster.Leader(t.ID, int32(next)); ok && l.Node != replication.NoLeader {
			next++
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		case <-n.stopping.Done():
			return
		}
	}
}

// creations lets one request at a time create a topic that many ask for at once.
type creations struct {
	mu    sync.Mutex
	under map[string]chan struct{} // closed when the creation of that name is over
	// warned is when it was last logged that there is no __consumer_offsets.
	warned time.Time

	limits     topicLimits
	rejections rate.Sometimes // of automatic creations, in the log
	// brokersDeadline is when awaitBrokers stops waiting; nil before its first wait.
	brokersDeadline atomic.Pointer[time.Time]
}

func newCreations() *creations {
	return &creations{under: map[string]chan struct{}{}, rejections: rate.Sometimes{Interval: offsetsWarning}}
}

// automatic creates a topic with default settings because a client named it.
func (c *creations) automatic(ctx context.Context, n *node, name string) (*metadata.Topic, *failure) {
	if name == offsetsTopic { // it keeps its number of partitions for good
		return c.offsets(ctx, n)
	}
	if f := checkReserved(name); f != nil { // this code is final for clients in Metadata
		return nil, fail(kerr.InvalidTopicException, f.message)
	}
	t, f := c.once(ctx, n, &topicSpec{name: name, partitions: -1, factor: -1})
	if f != nil && f.code == kerr.PolicyViolation.Code { // Metadata has no field for the message
		c.rejections.Do(func() { n.logger.Warn("a topic is not created automatically", "topic", name, "err", f) })
	}
	return t, f
}

// offsets returns __consumer_offsets, and creates it if there is none.
func (c *creations) offsets(ctx context.Context, n *node) (*metadata.Topic, *failure) {
	if t, ok := n.cluster.View().TopicNamed(offsetsTopic); ok {
		return t, nil
	}
	return c.once(ctx, n, &topicSpec{name: offsetsTopic, partitions: n.settings.OffsetPartitions, factor: n.settings.OffsetReplicas,
		configs: map[string]string{"cleanup.policy": "compact", "compression.type": "producer", "segment.bytes": "104857600"}})
}

// warn logs, now and then, why __consumer_offsets cannot be created: most clients
// show nothing of the answer and ask for their coordinator for ever.
func (c *creations) warn(n *node, failure *failure) {
	if failure.code == kerr.LeaderNotAvailable.Code {
		return // another is creating it, or the metadata group has no leader and says so itself
	}
	now := n.now()
	c.mu.Lock()
	due := c.warned.IsZero() || now.Sub(c.warned) >= offsetsWarning
	if due {
		c.warned = now
	}
	c.mu.Unlock()
	if due {
		n.logger.Warn("no consumer group can be served, since their topic cannot be created", "topic", offsetsTopic,
			"err", failure)
	}
}

// once creates a topic unless it exists, and waits for a creation under way.
func (c *creations) once(ctx context.Context, n *node, spec *topicSpec) (*metadata.Topic, *failure) {
	ctx, cancel := context.WithTimeout(ctx, automaticWait)
	defer cancel()
	if f := n.awaitBootstrap(ctx); f != nil {
		return nil, f
	}
	for {
		c.mu.Lock()
		busy, ok := c.under[spec.name]
		if !ok {
			break
		}
		c.mu.Unlock()
		select {
		case <-busy:
		case <-ctx.Done():
			return nil, fail(kerr.LeaderNotAvailable, "")
		}
	}
	done := make(chan struct{})
	c.under[spec.name] = done
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.under, spec.name)
		close(done)
	}()
	if t, ok := n.cluster.View().TopicNamed(spec.name); ok {
		return t, nil
	}
	t, failure := n.create(ctx, spec)
	if failure != nil && failure.code == kerr.TopicAlreadyExists.Code { // another broker was faster
		var ok bool
		if t, ok = n.recentView(ctx).TopicNamed(spec.name); !ok {
			return nil, fail(kerr.LeaderNotAvailable, "")
		}
		failure = nil
	}
	if failure == nil {
		waiting, cancel := context.WithTimeout(ctx, leadersWait)
		defer cancel()
		n.awaitLeaders(waiting, t)
	}
	if failure != nil && failure.code == kerr.NotController.Code { // the client did not ask for the controller
		return nil, fail(kerr.LeaderNotAvailable, "")
	}
	return t, failure
}
