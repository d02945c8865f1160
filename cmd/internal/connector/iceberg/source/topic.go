package source

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/table"
)

// ErrOtherHistory ends the messages about a topic that has lost records of the table.
var ErrOtherHistory = errors.New("the topic was restored or replaced, and going on would skip new records; choose a new location")

// MissingTopicError says that the connector waits for its topic.
type MissingTopicError struct{ Topic string }

func (e MissingTopicError) Error() string {
	return fmt.Sprintf("the topic %s does not exist; the connector begins once it does", e.Topic)
}

// IsOutage reports whether an error of this package passes once the cluster is back.
func IsOutage(err error) bool {
	return client.Retryable(err) || errors.Is(err, context.DeadlineExceeded)
}

// Describe returns a topic as it is now.
func Describe(ctx context.Context, cluster *client.Client, name string) (client.Topic, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()

	topic, err := cluster.Admin().Describe(ctx, name)
	if errors.Is(err, client.ErrUnknownTopic) {
		return topic, MissingTopicError{name}
	}
	return topic, err
}

// Start returns the position of a new table, which begins with the topic's oldest records.
func Start(ctx context.Context, cluster *client.Client, topic client.Topic) (table.Position, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()

	starts, err := cluster.Offsets(ctx, topic.Name, client.Start())
	return table.Position{Topic: topic.Name, TopicID: topic.ID, Offsets: starts}.Clone(), err
}

// Resume returns the position from which a table goes on in a topic, or why it cannot. acceptedID is "", or
// the id of a topic that the user has declared to be a copy of the table's.
func Resume(ctx context.Context, cluster *client.Client, topic client.Topic, stored table.Position, acceptedID string) (table.Position, error) {
	if topic.ID != stored.TopicID && topic.ID != acceptedID {
		return stored, otherTopicError(stored, topic)
	}

	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()

	ends, err := cluster.Offsets(ctx, topic.Name, client.End())
	if err != nil {
		return stored, err
	}
	for _, partition := range slices.Sorted(maps.Keys(stored.Offsets)) {
		if stored.Offsets[partition] > ends[partition] {
			return stored, beyondEndError(partition, stored.Offsets[partition], ends[partition])
		}
	}

	resumed := stored.Clone()
	resumed.Topic = topic.Name
	resumed.TopicID = topic.ID
	return resumed, nil
}

func otherTopicError(stored table.Position, topic client.Topic) error {
	if stored.Topic != topic.Name {
		return fmt.Errorf("the table holds the topic %s; choose a new location, or set topic_id: %s if %s is a copy with the same offsets",
			stored.Topic, topic.ID, topic.Name)
	}
	return fmt.Errorf("the topic was created again; choose a new location, or set topic_id: %s if its offsets are unchanged", topic.ID)
}

func beyondEndError(partition int32, next, end int64) error {
	return fmt.Errorf("partition %d ends at offset %d, and the table has it up to %d: %w", partition, end, next, ErrOtherHistory)
}
