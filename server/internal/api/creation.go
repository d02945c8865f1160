package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/time/rate"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/routing"
)

const (
	// maxPartitions is the maximum number of partitions of a topic.
	maxPartitions = metadata.MaxPartitions
	// createTries bounds how often replicas are placed again because a broker's disk was replaced,
	// or the broker was drained, before the change was applied.
	createTries = 3
	// leadersWait bounds how long a creation waits for the new partitions' leaders,
	// so that a client that writes at once finds them.
	leadersWait = 5 * time.Second
	// servingPoll is how often it checks meanwhile whether their brokers have gone silent.
	servingPoll = 250 * time.Millisecond
	// automaticWait bounds an automatic creation.
	automaticWait = 10 * time.Second
	// offsetsWarning is the interval between warnings that an internal topic cannot be created:
	// every member of every group asks several times a second.
	offsetsWarning = 10 * time.Second
)

// topicCreator places and creates topics, both on request and automatically. It is safe for
// concurrent use.
type topicCreator struct {
	meta    *metadataClient
	router  *routing.Router
	configs *configs.Live
	logger  *slog.Logger

	limits     topicLimits
	rejections rate.Sometimes // logs rejected automatic creations

	mu       sync.Mutex
	inFlight map[string]chan struct{} // automatic creations by name, closed when done; guarded by mu
	warned   map[string]time.Time     // when warnInternal last logged, by topic; guarded by mu
}

func newTopicCreator(meta *metadataClient, router *routing.Router, configs *configs.Live, logger *slog.Logger) *topicCreator {
	return &topicCreator{meta: meta, router: router, configs: configs, logger: logger,
		rejections: rate.Sometimes{Interval: offsetsWarning}, inFlight: map[string]chan struct{}{}, warned: map[string]time.Time{}}
}

// topicSpec is a topic to create; -1 stands for the broker's default.
type topicSpec struct {
	name       string
	partitions int32
	factor     int16
	assignment [][]metadata.NodeID // instead of both, by partition
	configs    map[string]string
	audit      bool            // the broker's own __audit
	id         segment.TopicID // unless it is zero
	// tried, unless nil, gets the error code of an attempt by once that has not found the topic there.
	tried func(code int16)
}

// plan checks a topic against the cluster and places its replicas.
func (c *topicCreator) plan(view *metadata.View, spec *topicSpec) (*metadata.CreateTopic, *apierror.Error) {
	if f := checkNewName(view, spec.name); f != nil {
		return nil, f
	}
	if f := bootstrapping(view); f != nil {
		return nil, f
	}
	if f := c.checkNewConfigs(view, spec.configs); f != nil {
		return nil, f
	}
	partitions, failure := c.newPartitions(view, spec)
	if failure != nil {
		return nil, failure
	}
	cmd := &metadata.CreateTopic{Name: spec.name, ID: cmp.Or(spec.id, newTopicID(spec.name)), Configs: spec.configs, Partitions: partitions, Internal: internalName(spec.name) || spec.audit}
	return cmd, nil
}

// checkNewConfigs rejects a configuration that a new topic cannot have.
func (c *topicCreator) checkNewConfigs(view *metadata.View, values map[string]string) *apierror.Error {
	if err := c.configs.At(view).CheckNewTopic(values); err != nil {
		return apierror.New(kerr.InvalidConfig, err.Error())
	}
	return apierror.FromLevel(configs.CheckTopicLevel(view, nil, values), kerr.InvalidConfig)
}

// newPartitions places the replicas of new partitions and gives each an incarnation.
func (c *topicCreator) newPartitions(view *metadata.View, spec *topicSpec) ([]metadata.Partition, *apierror.Error) {
	placed, failure := c.place(view, spec)
	if failure != nil {
		return nil, failure
	}
	var partitions []metadata.Partition
	for _, nodes := range placed {
		var p metadata.Partition
		for _, id := range nodes {
			b, ok := view.Broker(id)
			if !ok {
				return nil, apierror.New(kerr.InvalidReplicaAssignment, fmt.Sprintf("there is no broker %d", id))
			}
			p.Replicas = append(p.Replicas, metadata.Replica{Node: id, Incarnation: newIncarnation(), NodeIncarnation: b.Incarnation})
		}
		partitions = append(partitions, p)
	}
	return partitions, nil
}

// outdated reports whether a command was rejected because it was planned from a stale view.
func outdated(err error) bool {
	var rejected *metadata.Refusal
	return errors.As(err, &rejected) &&
		(rejected.Code == metadata.StaleBroker || rejected.Code == metadata.DrainedBroker || rejected.Code == metadata.AssignmentChanged)
}

// newIncarnation returns the identity of a new replica: 64 random bits, not zero.
func newIncarnation() uint64 {
	for {
		var b [8]byte
		rand.Read(b[:]) // never fails since Go 1.24
		if v := binary.BigEndian.Uint64(b[:]); v != 0 {
			return v
		}
	}
}

// place chooses brokers for the replicas, or returns the manual assignment.
func (c *topicCreator) place(view *metadata.View, spec *topicSpec) ([][]metadata.NodeID, *apierror.Error) {
	if spec.assignment != nil {
		return spec.assignment, nil
	}
	partitions, factor := spec.partitions, int(spec.factor)
	if partitions == -1 {
		partitions = c.configs.Static().Partitions
	}
	if factor == -1 {
		factor = c.defaultFactor(view)
	}
	switch {
	case factor < 1:
		return nil, apierror.New(kerr.InvalidReplicationFactor, fmt.Sprintf("Replication factor must be larger than 0, or -1 for the default; it is %d", factor))
	case partitions < 1 || partitions > maxPartitions:
		return nil, apierror.New(kerr.InvalidPartitions, fmt.Sprintf("Number of partitions must be 1 to %d, or -1 for the default; it is %d", maxPartitions, partitions))
	case factor > view.BrokerCount():
		return nil, apierror.New(kerr.InvalidReplicationFactor, fmt.Sprintf("The target replication factor of %d cannot be reached because only %d broker(s) are registered",
			factor, view.BrokerCount()))
	case factor > placeable(view):
		return nil, apierror.New(kerr.InvalidReplicationFactor, fmt.Sprintf("%d replicas of each partition; of the cluster's %d brokers %d are drained and get none",
			factor, view.BrokerCount(), view.BrokerCount()-placeable(view)))
	}
	var alive, all []*metadata.Broker
	for b := range view.Brokers() {
		if b.Drained {
			continue
		}
		all = append(all, b)
		if c.router.Alive(b.Node) {
			alive = append(alive, b)
		}
	}
	if len(alive) < factor {
		alive = all // a broker that restarts gets its replicas when it is back
	}
	placed, err := metadata.Place(metadata.Placement{Partitions: int(partitions), Factor: factor, Brokers: alive,
		Leaders: view.PreferredLeaders(), Replicas: view.ReplicaCounts(), Random: mathrand.IntN})
	if err != nil {
		return nil, apierror.New(kerr.InvalidReplicationFactor, err.Error())
	}
	return placed, nil
}

// defaultFactor returns the replication factor of a topic that is created without one. Drained
// brokers count: while too few others are left, it is better to reject a topic than to give it
// fewer replicas permanently.
func (c *topicCreator) defaultFactor(view *metadata.View) int {
	if c.configs.Static().ReplicationFactor > 0 {
		return int(c.configs.Static().ReplicationFactor)
	}
	return max(min(configs.DefaultFactor, view.BrokerCount()), 1)
}

// placeable returns how many brokers can be given replicas.
func placeable(view *metadata.View) (count int) {
	for b := range view.Brokers() {
		if !b.Drained {
			count++
		}
	}
	return count
}

// create creates a topic. Its leaders are elected a moment later: see awaitLeaders.
func (c *topicCreator) create(ctx context.Context, spec *topicSpec) (*metadata.Topic, *apierror.Error) {
	var cmd *metadata.CreateTopic
	for try := 0; ; try++ {
		var f *apierror.Error
		if cmd, f = c.plan(c.meta.View(), spec); f != nil {
			return nil, f
		}
		release, f := c.admit(cmd)
		if f != nil {
			return nil, f
		}
		_, err := c.meta.Change(ctx, cmd)
		release()
		if err == nil {
			break
		}
		if try+1 < createTries && outdated(err) {
			c.meta.recentView(ctx) // the rejection may arrive before the change that caused it
			continue
		}
		if f = apierror.FromChange(err); f.Code == kerr.TopicAlreadyExists.Code { // another request was faster
			f = topicExists(spec.name)
		}
		return nil, f
	}
	t, ok := c.meta.View().Topic(cmd.ID)
	if !ok {
		return nil, apierror.New(kerr.UnknownTopicOrPartition, "the topic was deleted as soon as it was created")
	}
	return t, nil
}

// admit checks a new topic against the cluster's limits. Internal topics are exempt, since a full
// cluster must still serve groups and transactions.
func (c *topicCreator) admit(cmd *metadata.CreateTopic) (release func(), f *apierror.Error) {
	if cmd.Internal {
		return func() {}, nil
	}
	return c.reserve(cmd.ID, 0, cmd.Partitions)
}

// awaitLeaders waits until this broker knows a ready leader of every partition that can elect one,
// ctx ends, or the broker begins to stop.
func (c *topicCreator) awaitLeaders(ctx context.Context, t *metadata.Topic) {
	changed := make(chan struct{}, 1)
	defer c.router.Watch(changed)()
	for next := 0; next < len(t.Partitions); {
		if l, ok := c.router.Leader(t.ID, int32(next)); ok && l.Node != replication.NoLeader || !c.canElect(t.Partitions[next]) {
			next++
			continue
		}
		select {
		case <-changed:
		case <-time.After(servingPoll):
		case <-ctx.Done():
			return
		case <-c.meta.stopping.Done():
			return
		}
	}
}

// canElect reports whether a majority of a partition's replicas is on brokers that respond. A
// replica may have been placed on a broker that froze a moment before.
func (c *topicCreator) canElect(p metadata.Partition) bool {
	serving := 0
	for _, r := range p.Replicas {
		if c.router.Serving(r.Node) {
			serving++
		}
	}
	return serving > len(p.Replicas)/2
}

// automatic creates a topic with the default configuration because a client named it. See
// topicSpec for tried.
func (c *topicCreator) automatic(ctx context.Context, name string, tried func(code int16)) (*metadata.Topic, *apierror.Error) {
	if name == offsetsTopic { // its number of partitions is permanent
		return c.offsets(ctx)
	}
	if enabled, _ := c.configs.Static().Audit(); enabled && name == metadata.AuditTopic {
		return nil, apierror.New(kerr.LeaderNotAvailable, "") // the audit is about to create it
	}
	if f := cmp.Or(checkReserved(name), c.checkAuditName(name)); f != nil { // clients do not retry this code in Metadata
		return nil, apierror.New(kerr.InvalidTopicException, f.Message)
	}
	t, f := c.once(ctx, &topicSpec{name: name, partitions: -1, factor: -1, tried: tried})
	if f != nil && f.Code == kerr.PolicyViolation.Code { // Metadata has no field for the message
		c.rejections.Do(func() { c.logger.Warn("a topic is not created automatically", "topic", name, "err", f) })
	}
	return t, f
}

// offsets returns __consumer_offsets, and creates it if there is none.
func (c *topicCreator) offsets(ctx context.Context) (*metadata.Topic, *apierror.Error) {
	if t, ok := c.meta.View().TopicNamed(offsetsTopic); ok {
		return t, nil
	}
	return c.once(ctx, &topicSpec{name: offsetsTopic, partitions: c.configs.Static().OffsetPartitions, factor: c.configs.Static().OffsetReplicas,
		configs: coordinatorTopicConfigs()})
}

// letters creates the default dead-letter topic of a share group.
func (c *topicCreator) letters(ctx context.Context, name, group string) (*metadata.Topic, *apierror.Error) {
	if failure := cmp.Or(checkReserved(name), c.checkAuditName(name)); failure != nil {
		return nil, failure
	}
	return c.once(ctx, &topicSpec{name: name, id: configs.NewLetterTopicID(group), partitions: 1, factor: -1, configs: rules.LetterTopicConfigs()})
}

// coordinatorTopicConfigs returns the configuration that Kafka gives its internal topics.
func coordinatorTopicConfigs() map[string]string {
	return map[string]string{"cleanup.policy": "compact", "compression.type": "producer", "segment.bytes": "104857600"}
}

// warnInternal logs, at a limited rate, why an internal topic cannot be created. Most clients hide
// the error and look for their coordinator forever.
func (c *topicCreator) warnInternal(topic string, failure *apierror.Error) {
	if failure.Code == kerr.LeaderNotAvailable.Code {
		return // another request is creating it, or the metadata group has no leader and logs that itself
	}
	now := time.Now()
	c.mu.Lock()
	due := now.Sub(c.warned[topic]) >= offsetsWarning
	if due {
		c.warned[topic] = now
	}
	c.mu.Unlock()
	switch {
	case due && topic == offsetsTopic:
		c.logger.Warn("no consumer group can be served, since their topic cannot be created", "topic", topic, "err", failure)
	case due:
		c.logger.Warn("no transaction can be served, since their topic cannot be created", "topic", topic, "err", failure)
	}
}

// once creates a topic unless it exists. If another request is creating it, once waits for that.
func (c *topicCreator) once(ctx context.Context, spec *topicSpec) (*metadata.Topic, *apierror.Error) {
	ctx, cancel := context.WithTimeout(ctx, automaticWait)
	defer cancel()
	if f := c.meta.awaitBootstrap(ctx); f != nil {
		return nil, f
	}
	for {
		c.mu.Lock()
		busy, ok := c.inFlight[spec.name]
		if !ok {
			break
		}
		c.mu.Unlock()
		select {
		case <-busy:
		case <-ctx.Done():
			return nil, apierror.New(kerr.LeaderNotAvailable, "")
		}
	}
	done := make(chan struct{})
	c.inFlight[spec.name] = done
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.inFlight, spec.name)
		close(done)
	}()
	if t, ok := c.meta.View().TopicNamed(spec.name); ok {
		return t, nil
	}
	if ctx.Err() != nil { // an attempt would only leave the outcome unknown
		return nil, apierror.New(kerr.LeaderNotAvailable, "")
	}
	t, failure := c.create(ctx, spec)
	switch {
	case spec.tried == nil:
	case failure == nil:
		spec.tried(0)
	case failure.Code != kerr.TopicAlreadyExists.Code:
		spec.tried(failure.Code)
	}
	if failure != nil && failure.Code == kerr.TopicAlreadyExists.Code { // another broker was faster
		var ok bool
		if t, ok = c.meta.recentView(ctx).TopicNamed(spec.name); !ok {
			return nil, apierror.New(kerr.LeaderNotAvailable, "")
		}
		failure = nil
	}
	if failure == nil {
		waiting, cancel := context.WithTimeout(ctx, leadersWait)
		defer cancel()
		c.awaitLeaders(waiting, t)
	}
	if failure != nil && failure.Code == kerr.NotController.Code { // the client did not ask for the controller
		return nil, apierror.New(kerr.LeaderNotAvailable, "")
	}
	return t, failure
}

// validate returns the topic that create would make.
func (c *topicCreator) validate(view *metadata.View, spec *topicSpec) (*metadata.Topic, *apierror.Error) {
	cmd, failure := c.plan(view, spec)
	if failure != nil {
		return nil, failure
	}
	if err := view.Try(cmd); err != nil {
		return nil, apierror.FromChange(err)
	}
	release, failure := c.admit(cmd)
	if failure != nil {
		return nil, failure
	}
	release()
	return &metadata.Topic{ID: cmd.ID, Partitions: cmd.Partitions, Configs: cmd.Configs}, nil
}
