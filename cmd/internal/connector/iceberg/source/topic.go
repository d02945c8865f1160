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

// ErrCreatedAgain says that the table's topic was deleted, and that another one has its name.
var ErrCreatedAgain = errors.New("the topic was created again")

// MissingTopicError says that the connector waits for its topic.
type MissingTopicError struct{ Topic string }

func (e MissingTopicError) Error() string {
	return fmt.Sprintf("the topic %s does not exist; the connector begins once it does", e.Topic)
}

// MissingPartitionError says that the connector waits for a partition. A broker may not know yet of a new one.
type MissingPartitionError struct{ Partition int32 }

func (e MissingPartitionError) Error() string {
	return fmt.Sprintf("the table has rows of partition %d, which the brokers do not list; "+
		"if that lasts, the topic was replaced by one with fewer partitions: choose a new location", e.Partition)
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

// offsetsAt resolves a position in some partitions, or in all if none is named.
func offsetsAt(ctx context.Context, cluster *client.Client, topic string, at client.Position, partitions []int32) (map[int32]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()

	return cluster.Offsets(ctx, topic, at, partitions...)
}

// Start returns the position of a new table, which begins with the topic's oldest records.
func Start(ctx context.Context, cluster *client.Client, topic client.Topic) (table.Position, error) {
	starts, err := offsetsAt(ctx, cluster, topic.Name, client.Start(), nil)
	return table.Position{Topic: topic.Name, TopicID: topic.ID, Offsets: starts}.Clone(), err
}

// Resume returns the position from which a table goes on in a topic, or why it cannot. acceptedID is "", or
// the id of a topic that the user has declared to be a copy of the table's.
func Resume(ctx context.Context, cluster *client.Client, topic client.Topic, stored table.Position, acceptedID string) (table.Position, error) {
	if topic.ID != stored.TopicID && topic.ID != acceptedID {
		return stored, otherTopicError(stored, topic)
	}

	if err := checkEnds(ctx, cluster, topic, stored.Offsets); err != nil {
		return stored, err
	}

	resumed := stored.In(topic.Name, topic.ID)
	return resumed, compareLastRecords(ctx, cluster, resumed)
}

// checkEnds fails if an offset lies beyond its partition's end. A partition without a leader holds up no
// other: its first fetch makes the same check.
func checkEnds(ctx context.Context, cluster *client.Client, topic client.Topic, offsets map[int32]int64) error {
	toCheck := maps.Clone(offsets)
	for _, p := range topic.Partitions {
		if p.Leader < 0 {
			delete(toCheck, p.ID)
		}
	}

	ids := slices.Sorted(maps.Keys(toCheck))
	ends, err := offsetsAt(ctx, cluster, topic.Name, client.End(), ids)
	if err != nil {
		return err
	}

	for _, id := range ids {
		end, isListed := ends[id]

		switch {
		case offsets[id] > end && !isListed:
			return MissingPartitionError{id}
		case offsets[id] > end:
			return beyondEndError(id, offsets[id], end)
		}
	}
	return nil
}

func otherTopicError(stored table.Position, topic client.Topic) error {
	if stored.Topic != topic.Name {
		return fmt.Errorf("the table holds the topic %s; choose a new location, or set topic_id: %s if %s is a copy with the same offsets",
			stored.Topic, topic.ID, topic.Name)
	}
	return fmt.Errorf("%w; choose a new location, or set topic_id: %s if its offsets are unchanged, as after a mirror or a restore", ErrCreatedAgain, topic.ID)
}
