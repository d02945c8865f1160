package topics

import (
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
)

// topicLimits enforces millrace.max.topics and millrace.max.partitions. The broker that receives a
// request checks them, not the metadata's state machine, so stored state above a limit always
// loads. A broker does not see requests in flight on other brokers, which can exceed a limit by
// their size.
type topicLimits struct {
	mu       sync.Mutex
	inFlight map[*growingTopic]struct{}
}

// growingTopic is a topic that is about to have that many partitions. It may not exist yet.
type growingTopic struct {
	id         segment.TopicID
	partitions int
}

// reserve admits a new topic, or more partitions for one, and counts them until release is called.
func (c *Creator) reserve(id segment.TopicID, existing int, added []metadata.Partition) (release func(), f *apierror.Error) {
	l := &c.limits
	l.mu.Lock()
	defer l.mu.Unlock()
	view, settings := c.deps.Meta.View(), c.deps.Configs.Broker()
	topics, total := view.TopicCount(), 0
	for t := range view.Topics() {
		total += len(t.Partitions)
	}
	for other := range l.inFlight {
		newTopics, newPartitions := other.adds(view)
		topics, total = topics+newTopics, total+newPartitions
	}
	want := &growingTopic{id, existing + len(added)}
	newTopics, newPartitions := want.adds(view)
	if limit := settings.Number("millrace.max.topics"); newTopics > 0 && int64(topics) >= limit {
		return nil, apierror.New(kerr.PolicyViolation, fmt.Sprintf(
			"the cluster has %d topics and millrace.max.topics is %d: delete topics or raise that broker setting", topics, limit))
	}
	if limit := settings.Number("millrace.max.partitions"); int64(total+newPartitions) > limit {
		return nil, apierror.New(kerr.PolicyViolation, fmt.Sprintf(
			"the cluster has %d partitions, and %d more would exceed millrace.max.partitions, which is %d: delete topics or raise that broker setting",
			total, newPartitions, limit))
	}
	if f := checkReplicaMemory(view, c.deps.Router.Node(), added, settings.Budgets().Memory); f != nil {
		return nil, f
	}
	if l.inFlight == nil {
		l.inFlight = map[*growingTopic]struct{}{}
	}
	l.inFlight[want] = struct{}{}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.inFlight, want)
	}, nil
}

// checkReplicaMemory rejects partitions that this broker could not hold even while idle: it would be
// killed at every start, before anybody could delete them. It does not know the others' memory.
func checkReplicaMemory(view *metadata.View, own metadata.NodeID, added []metadata.Partition, memory int64) *apierror.Error {
	count := func(partitions []metadata.Partition) (n int64) {
		for i := range partitions {
			if slices.ContainsFunc(partitions[i].Replicas, func(r metadata.Replica) bool { return r.Node == own }) {
				n++
			}
		}
		return n
	}
	replicas := count(added)
	if memory == 0 || replicas == 0 {
		return nil
	}
	for t := range view.Topics() {
		replicas += count(t.Partitions)
	}
	if most := memory / 3 * 2 / configs.ReplicaBytes; replicas > most {
		return apierror.New(kerr.PolicyViolation, fmt.Sprintf(
			"broker %d would have %d replicas, and its %d MB of memory hold %d: use fewer partitions, or give the brokers more memory (--memory)",
			own, replicas, memory/1e6, most))
	}
	return nil
}

// adds returns how many topics and partitions the view does not show yet.
func (g *growingTopic) adds(view *metadata.View) (topics, partitions int) {
	if t, ok := view.Topic(g.id); ok {
		return 0, max(g.partitions-len(t.Partitions), 0)
	}
	return 1, g.partitions
}
