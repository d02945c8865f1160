package protocol

import "strings"

// SplitImportSource returns the IDs in a value of ImportSourceKey. Only a restore names a point.
func SplitImportSource(value string) (cluster, topic, point string) {
	slash := strings.LastIndex(value, "/") // Kafka's cluster ID may have one too
	topic, point, _ = strings.Cut(value[slash+1:], "@")
	return value[:max(slash, 0)], topic, point
}
