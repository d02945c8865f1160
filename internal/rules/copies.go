package rules

import (
	"errors"
	"strings"

	"github.com/millrace/millrace/internal/protocol"
)

// CopyOf says in words what a topic with these configurations is a copy of, or returns "".
func CopyOf(configs map[string]string) string {
	cluster, topic, isCopy := strings.Cut(configs[protocol.ImportSourceKey], "/")
	if !isCopy {
		return ""
	}
	if topic, _, restored := strings.Cut(topic, "@"); restored {
		return "topic " + topic + " in a backup of cluster " + cluster
	}
	return "topic " + topic + " in cluster " + cluster
}

// RestoreSource returns the millrace.import.source of a topic that is restored from a point.
func RestoreSource(cluster, topic, point string) string { return cluster + "/" + topic + "@" + point }

// IsBeingRestored reports whether these are the configurations of an unfinished restore's topic.
func IsBeingRestored(configs map[string]string) bool {
	_, topic, _ := strings.Cut(configs[protocol.ImportSourceKey], "/")
	return strings.Contains(topic, "@")
}

// PromotedBy returns the command that makes a copy with these configurations writable.
func PromotedBy(configs map[string]string) string {
	if IsBeingRestored(configs) {
		return "millrace restore, to its end"
	}
	return "millrace mirror promote"
}

// CheckNotPromotion rejects a change of the key that marks a copy. Deleting it cannot be undone, and
// would skip the checks of a promotion.
func CheckNotPromotion(key string) error {
	if key == protocol.ImportSourceKey {
		return errors.New(key + " marks a copy, and only millrace mirror promote deletes it")
	}
	return nil
}
