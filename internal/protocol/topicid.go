package protocol

import (
	"encoding/base64"
	"encoding/hex"
)

// ParseTopicID reads an ID as Kafka prints it, or in hexadecimal, as the brokers' archive has it. It returns zero for
// any other text.
func ParseTopicID(text string) [16]byte {
	if id, err := hex.DecodeString(text); err == nil && len(id) == 16 {
		return [16]byte(id)
	}
	if id, err := base64.RawURLEncoding.DecodeString(text); err == nil && len(id) == 16 {
		return [16]byte(id)
	}
	return [16]byte{}
}

// OriginID returns the [Origin] of a topic with these configurations, or the topic's own ID if it has none. A copy of
// a Kafka without IDs has none.
func OriginID(configs map[string]string, own [16]byte) [16]byte {
	if origin := ParseTopicID(Origin(configs)); origin != [16]byte{} {
		return origin
	}
	return own
}
