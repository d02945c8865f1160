package rules

import "github.com/millrace/millrace/internal/protocol"

// LetterTopicConfigs returns the configuration of a new dead-letter topic of a queue. It keeps the
// letters until somebody trims them, whatever the brokers' defaults are.
func LetterTopicConfigs() map[string]string {
	return map[string]string{protocol.TakesLettersKey: "true", protocol.CleanupPolicyKey: "delete", protocol.RetentionMsKey: "-1", protocol.RetentionBytesKey: "-1"}
}

// CreateLetterTopic returns the command that creates a topic whose dead letters do not expire.
func CreateLetterTopic(name string) string {
	return "millrace topic create " + name + " -c retention.ms=-1 -c retention.bytes=-1"
}
