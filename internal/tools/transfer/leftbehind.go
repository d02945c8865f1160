package transfer

import (
	"cmp"
	"context"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
)

// InheritedNotCopied returns the keys that a topic has from a setting of its brokers, that have an
// effect here, and that its copy does not get.
func (l *Listed) InheritedNotCopied(chosen CopySettings) (keys []string) {
	for _, key := range sortedKeys(l.Values) {
		_, hasEffect := topicKeys()[key]
		_, isSet := chosen.Settings[key]
		isClustersOwn := key == protocol.BackupKey // it is about each cluster's own archive
		isCopied := isSet || Carries(key, l.Own[key])

		if l.FromBrokers[key] && hasEffect && !isCopied && !isClustersOwn {
			keys = append(keys, key)
		}
	}
	return keys
}

// DefaultReplicas returns how many replicas the cluster would give a topic that does not exist yet.
func (c *Cluster) DefaultReplicas(ctx context.Context, topic string) (replicas int, _ error) {
	err := c.Do(ctx, "ask for the default number of replicas", func(ctx context.Context) error {
		created, err := ops.Creation{ValidateOnly: true}.Create(ctx, c.Kgo(), ops.TopicSpec{Name: topic, Partitions: 1, Replicas: ops.BrokersDefault})
		replicas = int(created.ReplicationFactor)
		return cmp.Or(err, created.Err())
	})
	return max(replicas, 0), err
}
