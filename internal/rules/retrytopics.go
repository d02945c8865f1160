package rules

import (
	"math"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/protocol"
)

const (
	// retryRetention is how long a retry topic keeps a record after it is due, at least.
	retryRetention = 7 * 24 * time.Hour
	// forwardOverhead is room for the headers that a record gains in a retry topic.
	forwardOverhead = 4 << 10
)

// RetryGroup is the group as which a client.Run reads its retry topics.
func RetryGroup(group string) string { return group + ".retry" }

// RetryTopicConfigs returns the configuration of a new retry topic. source is that of the topic whose
// records it delays, and is empty if it is not known.
func RetryTopicConfigs(source map[string]string, delay time.Duration) map[string]string {
	configs := map[string]string{
		protocol.CleanupPolicyKey:  "delete",
		protocol.RetentionBytesKey: "-1",
		protocol.RetentionMsKey:    retryRetentionMs(source[protocol.RetentionMsKey], delay),
	}

	limit, err := strconv.ParseInt(source[protocol.MaxMessageBytesKey], 10, 32)
	if err == nil {
		configs[protocol.MaxMessageBytesKey] = strconv.FormatInt(min(limit+forwardOverhead, math.MaxInt32), 10)
	}
	return configs
}

// retryRetentionMs keeps a due record as long as its source would, so that an outage of the program
// which the source outlasts costs no retries. source is empty if it is not known.
func retryRetentionMs(source string, delay time.Duration) string {
	ms, _ := strconv.ParseInt(source, 10, 64)
	if ms < 0 || ms > math.MaxInt64-delay.Milliseconds() {
		return "-1"
	}
	return strconv.FormatInt(delay.Milliseconds()+max(ms, retryRetention.Milliseconds()), 10)
}
