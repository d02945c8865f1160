package client

import (
	"slices"

	"github.com/millrace/millrace/internal/protocol"
)

// The headers that [DeadLetter] adds to a record, named as in KIP-1191. Their values are text.
const (
	// HeaderErrorTopic is the topic that the record was first read from.
	HeaderErrorTopic = protocol.HeaderErrorTopic // __dlq.errors.topic
	// HeaderErrorPartition is its partition there.
	HeaderErrorPartition = protocol.HeaderErrorPartition // __dlq.errors.partition
	// HeaderErrorOffset is its offset there.
	HeaderErrorOffset = protocol.HeaderErrorOffset // __dlq.errors.offset
	// HeaderErrorGroup is the group whose handler failed.
	HeaderErrorGroup = protocol.HeaderErrorGroup // __dlq.errors.group
	// HeaderErrorDeliveryCount is how many attempts failed.
	HeaderErrorDeliveryCount = protocol.HeaderErrorDeliveryCount // __dlq.errors.delivery.count
	// HeaderErrorMessage is the error of the last attempt, cut to 1 KiB.
	HeaderErrorMessage = protocol.HeaderErrorMessage // __dlq.errors.message
	// HeaderErrorCopied is "false" on a dead letter of a queue that lacks its record's key and value.
	HeaderErrorCopied = protocol.HeaderErrorCopied // __dlq.errors.copied
)

// HeaderValue returns the value of the record's last header of that name, and whether it has one.
// Names are case-sensitive.
func HeaderValue(r *Record, name string) (value []byte, ok bool) {
	for _, h := range slices.Backward(r.Headers) {
		if h.Key == name {
			return h.Value, true
		}
	}
	return nil, false
}

// SetHeader replaces the record's headers of that name by one with this value. It leaves the old
// slice as it is, since a copy of the record may share that.
func SetHeader(r *Record, name string, value []byte) {
	headers := append(make([]Header, 0, len(r.Headers)+1), r.Headers...)
	headers = slices.DeleteFunc(headers, func(h Header) bool { return h.Key == name })
	r.Headers = append(headers, Header{Key: name, Value: value})
}
