package backup

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/tools/copier"
)

// This file tells a topic that was deleted during a backup or a restore from a broker that lags.

// errTopicDeleted means that a topic was deleted. Another may have its name by now.
var errTopicDeleted = errors.New("the topic was deleted")

// signsOfDeletion are the errors that a request for a deleted topic can meet.
var signsOfDeletion = []error{
	kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.InconsistentTopicID,
	copier.ErrPromoted, copier.ErrEndFell, copier.ErrMoved,
}

func isOneOf(err error, kinds []error) bool {
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}

// topicRef identifies a topic. The ID is zero on a Kafka that has none.
type topicRef struct {
	name string
	id   [16]byte
}

// deletedAmong returns the names of those topics that were deleted.
func (t task) deletedAmong(ctx context.Context, topics []topicRef) (names []string, _ error) {
	listing, err := t.cluster.List(ctx, func(string) bool { return true })
	if err != nil {
		return nil, err
	}

	for _, topic := range topics {
		listed := listing.Topics[topic.name]
		isListed := listed != nil && listed.ID == topic.id
		if !isListed && t.isDeleted(ctx, topic) {
			names = append(names, topic.name)
		}
	}
	return names, nil
}

// isDeleted reports whether some broker says that a topic is gone, and none that it exists. One
// broker's word is not enough, since it may not have learned of the topic yet.
func (t task) isDeleted(ctx context.Context, topic topicRef) bool {
	ctx, cancel := context.WithTimeout(ctx, t.cluster.Timeout)
	defer cancel()

	query := ops.MetadataQuery{Topics: []string{topic.name}}
	cluster, err := query.Ask(ctx, t.cluster.Kgo())
	if err != nil {
		return false
	}

	deleted := false
	for _, b := range cluster.Brokers {
		response, err := query.Ask(ctx, t.cluster.Kgo().Broker(int(b.NodeID)))
		if err != nil {
			// The broker is down, so the others decide.
			continue
		}
		if !topic.isMissingIn(response) {
			return false
		}
		deleted = true
	}
	return deleted
}

// isMissingIn reports whether a response about the topic's name has no topic, or another one.
func (topic topicRef) isMissingIn(response *kmsg.MetadataResponse) bool {
	if len(response.Topics) != 1 {
		return false
	}

	found := response.Topics[0]
	if found.ErrorCode != 0 {
		return found.ErrorCode == kerr.UnknownTopicOrPartition.Code
	}
	return found.TopicID != topic.id
}

// nameSet is a set that jobs share.
type nameSet struct {
	mu    sync.Mutex
	names map[string]bool
}

func (s *nameSet) add(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.names[name] = true
}

func (s *nameSet) has(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.names[name]
}

func (s *nameSet) sorted() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return sortedKeys(s.names)
}
