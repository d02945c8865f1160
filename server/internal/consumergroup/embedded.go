package consumergroup

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/wire"
)

// Classic members embed subscriptions and assignments in their requests, in the formats of Kafka's
// ConsumerProtocol. kmsg allocates for the counts that it finds there, which a client chose, so
// this file has decoders of its own.

// ProtocolType is the protocol type of every consumer group.
const ProtocolType = "consumer"

const (
	// newestEmbedded is the newest version of both formats. Later versions only add fields.
	newestEmbedded = 3
	// maxEmbedded bounds the bytes of a subscription or an assignment that the coordinator decodes.
	maxEmbedded = 4 << 20
)

// embeddedSubscription is a classic member's subscription.
type embeddedSubscription struct {
	version int16
	names   []string
	owned   []entry // without the topics that do not exist
	rack    string
}

func decodeSubscription(b []byte, topics Topics) (s embeddedSubscription, ok bool) {
	r := &reader{Reader: kbin.Reader{Src: b}, bad: len(b) > maxEmbedded}
	s.version = r.Int16()
	r.repeat(r.ArrayLen(), func() { s.names = append(s.names, r.String()) })
	r.NullableBytes() // user data, for an assignor in the client
	if s.version >= 1 {
		s.owned = r.namedPartitions(topics)
	}
	if s.version >= 2 {
		r.Int32() // generation
	}
	if s.version >= 3 {
		s.rack = wire.Text(r.NullableString())
	}
	return s, r.ok() && s.version >= 0
}

// decodeAssignment decodes a classic member's assignment, which is empty if it has none. custom
// reports user data, which only the client's own assignor can produce.
func decodeAssignment(b []byte, topics Topics) (assigned partitionSet, custom, ok bool) {
	if len(b) == 0 {
		return nil, false, true
	}
	r := &reader{Reader: kbin.Reader{Src: b}, bad: len(b) > maxEmbedded}
	version := r.Int16()
	assigned = newSet(r.namedPartitions(topics))
	custom = len(r.NullableBytes()) > 0
	return assigned, custom, r.ok() && version >= 0
}

// namedPartitions reads partitions by topic name, and leaves out those that do not exist.
func (r *reader) namedPartitions(topics Topics) (entries []entry) {
	r.repeat(r.ArrayLen(), func() {
		t, _ := topics.Named(r.String())
		r.repeat(r.ArrayLen(), func() {
			if n := r.Int32(); n >= 0 && n < t.Partitions {
				entries = append(entries, entry{partition: partition{t.ID, n}})
			}
		})
	})
	return entries
}

// encodeAssignment encodes a classic member's assignment in the version of its subscription.
func encodeAssignment(m *member, topics Topics) []byte {
	subscription := kbin.Reader{Src: m.classic.protocols[0].Metadata}
	a := kmsg.ConsumerMemberAssignment{Version: min(subscription.Int16(), newestEmbedded)}
	for _, t := range describeSet(m.assigned, topics).TopicPartitions {
		a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	return a.AppendTo(nil)
}
