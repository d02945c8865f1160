package rules

import (
	"errors"

	"github.com/millrace/millrace/internal/protocol"
)

// CopyOf says in words what a topic with these configurations is a copy of, or returns "".
func CopyOf(configs map[string]string) string {
	cluster, topic, point := protocol.SplitImportSource(configs[protocol.ImportSourceKey])
	if topic == "" {
		return ""
	}
	if point != "" {
		return "topic " + topic + " in a backup of cluster " + cluster
	}
	return "topic " + topic + " in cluster " + cluster
}

// RestoreSource returns the millrace.import.source of a topic that is restored from a point.
func RestoreSource(cluster, topic, point string) string { return cluster + "/" + topic + "@" + point }

// IsBeingRestored reports whether these are the configurations of an unfinished restore's topic.
func IsBeingRestored(configs map[string]string) bool {
	_, _, point := protocol.SplitImportSource(configs[protocol.ImportSourceKey])
	return point != ""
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
