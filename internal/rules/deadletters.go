package rules

import (
	"errors"
	"strings"

	"github.com/millrace/millrace/internal/protocol"
)

// The reasons why a topic cannot be a dead-letter or retry topic. Each follows the topic's name in a sentence.
var (
	errKeyed     = errors.New("is keyed, so it cannot take failed records; use an ordinary topic")
	errCompacted = errors.New("is compacted, so it would keep only the last failed record of each key; set its cleanup.policy to delete")
)

// CheckKeepsFailed fails if a dead-letter or retry topic would replace a record with a later one of its key.
func CheckKeepsFailed(keyed, compacted bool) error {
	switch {
	case keyed:
		return errKeyed
	case compacted:
		return errCompacted
	}
	return nil
}

// IsCompacted reports whether a topic's configuration has compaction in its cleanup.policy.
func IsCompacted(configs map[string]string) bool {
	return strings.Contains(configs[protocol.CleanupPolicyKey], "compact")
}

// DecidesLetterTopic reports whether a key of a group can change a queue's dead-letter topic.
func DecidesLetterTopic(key string) bool {
	return key == protocol.LetterTopicKey || key == protocol.QueueDefaultsKey
}

// LetterTopicConfigs returns the configuration of a new dead-letter topic of a queue. It keeps the
// letters until somebody trims them, whatever the brokers' defaults are.
func LetterTopicConfigs() map[string]string {
	return map[string]string{protocol.TakesLettersKey: "true", protocol.CleanupPolicyKey: "delete", protocol.RetentionMsKey: "-1", protocol.RetentionBytesKey: "-1"}
}

// CreateLetterTopic returns the command that creates a topic whose dead letters do not expire.
func CreateLetterTopic(name string) string {
	return "millrace topic create " + name + " -c retention.ms=-1 -c retention.bytes=-1"
}
