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
	return "topic " + topic + " in cluster " + cluster
}

// CheckNotPromotion rejects a change of the key that marks a copy. Deleting it cannot be undone, and
// would skip the checks of a promotion.
func CheckNotPromotion(key string) error {
	if key == protocol.ImportSourceKey {
		return errors.New(key + " marks a copy, and only millrace mirror promote deletes it")
	}
	return nil
}
