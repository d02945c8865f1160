package postgres

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

const (
	// messageBytes is the max.message.bytes of the topics that the connector creates.
	messageBytes = 8 << 20
	// framingBytes bounds what a batch adds to the key, value and headers of its only record.
	framingBytes = 160
)

// topic is one that gets records.
type topic struct {
	name, id string
	limits
}

// limits say which records a topic takes.
type limits struct {
	maxRecordBytes int
	// isAtCap says that a higher max.message.bytes would change nothing.
	isAtCap  bool
	needsKey bool
}

// wasDeleted reports whether the topic is missing from a broker's response, or another has its name.
func (t *topic) wasDeleted(found kmsg.MetadataResponseTopic) bool {
	if found.ErrorCode != 0 {
		return found.ErrorCode == kerr.UnknownTopicOrPartition.Code
	}
	return base64.RawURLEncoding.EncodeToString(found.TopicID[:]) != t.id
}

// openTopic creates a topic for records, unless it exists.
func openTopic(ctx context.Context, c *client.Client, name string) (*topic, error) {
	values := map[string]string{protocol.MaxMessageBytesKey: strconv.Itoa(messageBytes)}
	found, err := ensureTopic(ctx, c, client.TopicSpec{Name: name, Configs: values})
	if err != nil {
		return nil, err
	}

	taken, err := limitsOf(ctx, c, name)
	if err != nil {
		return nil, err
	}
	return &topic{name: name, id: found.ID, limits: taken}, nil
}

// limitsOf returns those of a topic, or why it takes no record at all.
func limitsOf(ctx context.Context, c *client.Client, name string) (limits, error) {
	values, err := c.Admin().Configs(ctx, name)
	if err != nil {
		return limits{}, err
	}
	if protocol.IsTrue(values, protocol.KeyedKey) {
		return limits{}, fmt.Errorf("the topic %s is keyed, and so takes no transactions; use an ordinary one", name)
	}

	limit, err := strconv.ParseInt(values[protocol.MaxMessageBytesKey], 10, 64)
	if err != nil {
		return limits{}, fmt.Errorf("read the max.message.bytes of %s: %w", name, err)
	}

	limit = min(limit, configs.MaxBatchBytes)
	return limits{
		maxRecordBytes: int(rules.BatchBudget(limit)) - framingBytes,
		isAtCap:        limit == configs.MaxBatchBytes,
		needsKey:       rules.IsCompacted(values),
	}, nil
}

// openPositionTopic creates the position topic, unless it exists.
func openPositionTopic(ctx context.Context, c *client.Client, name string) error {
	found, err := ensureTopic(ctx, c, client.TopicSpec{Name: name, Partitions: 1, Configs: connectorstatus.TopicConfigs()})
	if err != nil {
		return err
	}

	if len(found.Partitions) != 1 {
		return fmt.Errorf(`the topic %s must have one partition; run "millrace connector delete -f FILE NAME", and let the connector create it`, name)
	}
	return nil
}

// ensureTopic describes a topic, which it first creates if it is missing.
func ensureTopic(ctx context.Context, c *client.Client, spec client.TopicSpec) (client.Topic, error) {
	if isMissing(ctx, c, spec.Name) {
		err := c.Admin().Create(ctx, spec)
		if err != nil && !errors.Is(err, client.ErrTopicExists) {
			return client.Topic{}, fmt.Errorf("the connector needs the topic %s: %w", spec.Name, err)
		}
	}
	return c.Admin().Describe(ctx, spec.Name)
}

// isMissing reports whether a broker says that a topic does not exist. The client's calls would wait a second
// for each such topic to appear. Any other failure is left to the call that follows.
func isMissing(ctx context.Context, c *client.Client, name string) bool {
	_, exists, err := ops.TopicOperations(ctx, ops.KgoTransport(c.Kgo()), name)
	return err == nil && !exists
}
