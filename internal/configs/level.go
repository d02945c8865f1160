package configs

import (
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
)

// CheckTopicLevel returns the error of [metadata.View.Require] if a change of a topic's configs
// sets a key that the cluster's level lacks. before is nil for a new topic.
func CheckTopicLevel(view *metadata.View, before, after map[string]string) error {
	return checkLevel(view, topicKeys, before, after)
}

// CheckBrokerLevel is CheckTopicLevel for the dynamic configs of a broker, or of all brokers.
func CheckBrokerLevel(view *metadata.View, before, after map[string]string) error {
	return checkLevel(view, brokerKeys, before, after)
}

// CheckGroupLevel is CheckTopicLevel for the configs of a group.
func CheckGroupLevel(view *metadata.View, before, after map[string]string) error {
	if after[protocol.QueueDefaultsKey] == protocol.AutoKafkaDefaults {
		// An older broker would take this value for the safe defaults.
		if err := view.Require(metadata.SafeDefaultsLevel, protocol.QueueDefaultsKey+"="+protocol.AutoKafkaDefaults); err != nil {
			return err
		}
	}
	return checkLevel(view, groupKeys, before, after)
}

// checkLevel rejects keys that a broker of an earlier release would silently ignore. Keeping or
// deleting such a key is always allowed.
func checkLevel(view *metadata.View, keys []configKey, before, after map[string]string) error {
	for _, name := range sortedKeys(after) {
		key, known := findKey(keys, name)
		if old, had := before[name]; !known || had && old == after[name] {
			continue
		}
		if err := view.Require(key.level, name); err != nil {
			return err
		}
	}
	return nil
}
