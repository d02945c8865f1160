package rules

import (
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
