package protocol

import "strings"

// SplitImportSource returns the IDs in a value of ImportSourceKey. Only a restore names a point.
func SplitImportSource(value string) (cluster, topic, point string) {
	cluster, topic, _ = strings.Cut(value, "/")
	topic, point, _ = strings.Cut(topic, "@")
	return cluster, topic, point
}
