package protocol

import (
	"cmp"
	"encoding/base64"
	"strings"
)

// SplitImportSource returns the IDs in a value of ImportSourceKey. Only a restore names a point.
func SplitImportSource(value string) (cluster, topic, point string) {
	slash := strings.LastIndex(value, "/") // Kafka's cluster ID may have one too
	topic, point, _ = strings.Cut(value[slash+1:], "@")
	return value[:max(slash, 0)], topic, point
}

// OriginKey has the ID of the topic to which a copy's records were first written. It stays after a promotion.
const OriginKey = "millrace.origin.id"

// Origin returns the ID of the topic to which the records of a topic with these configurations were first
// written, as Kafka prints it, or "" if the topic has never been a copy.
func Origin(configs map[string]string) string {
	_, copiedTopic, _ := SplitImportSource(configs[ImportSourceKey])

	// The brokers' archive spells IDs in hexadecimal.
	if id := ParseTopicID(copiedTopic); id != [16]byte{} {
		copiedTopic = base64.RawURLEncoding.EncodeToString(id[:])
	}
	return cmp.Or(configs[OriginKey], copiedTopic)
}
