package topics

import (
	"cmp"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Internal describes a topic that the broker creates for its own use. Clients cannot create it,
// produce to it or delete it, and it is exempt from the cluster's limits.
type Internal struct {
	name string
	// enabled, unless nil, reports whether the topic's feature is on. While it is off, clients may
	// use the name.
	enabled func(*configs.Broker) bool
	created occasion
	// size returns the number of partitions, which is permanent, and the replication factor.
	size    func(*configs.Broker) (partitions int32, factor int16)
	configs func() map[string]string
	ifTaken conflict

	// These complete messages.
	user       string // "... needs the topic"
	createdFor string // "the broker creates it for ..."
	holds      string // "it holds ..."
	serves     string // "no ... can be served", for [Creator.EnsureOrWarn]
}

// occasion says when the broker creates an internal topic.
type occasion int

const (
	// whenNeeded is at the first request that needs the topic.
	whenNeeded occasion = iota
	// whenNamed is also when a client asks for its automatic creation.
	whenNamed
	// atStart is as the broker starts. A client that asks for its automatic creation must retry.
	atStart
)

// conflict says what the broker does with a topic of that name that a client has created while the
// name was free.
type conflict int

const (
	// leave keeps it an ordinary topic. The feature fails until an operator deletes it.
	leave conflict = iota
	// adopt takes it as the broker's own.
	adopt
	// replace deletes it. That is only for a name to which no release has let clients write.
	replace
)

// internals is the table of internal topics, by name.
var internals = map[string]*Internal{}

func row(i Internal) *Internal {
	internals[i.name] = &i
	return &i
}

// The internal topics.
var (
	Offsets = row(Internal{
		name: protocol.OffsetsTopic, created: whenNamed, ifTaken: adopt, configs: coordinatorTopicConfigs,
		size: func(b *configs.Broker) (int32, int16) { return b.OffsetPartitions, b.OffsetReplicas },

		user: "a group", serves: "consumer group", holds: "the positions of all groups",
		createdFor: "the first consumer group, with offsets.topic.num.partitions and offsets.topic.replication.factor",
	})
	// A client's topic of this name may have any number of partitions and any configuration, but
	// no records.
	Transactions = row(Internal{
		name: protocol.TransactionsTopic, created: whenNeeded, ifTaken: replace, configs: coordinatorTopicConfigs,
		size: func(b *configs.Broker) (int32, int16) {
			factor := max(int16(b.Number("transaction.state.log.replication.factor")), 0)
			return int32(b.Number("transaction.state.log.num.partitions")), cmp.Or(factor, b.OffsetReplicas)
		},

		user: "a transactional id", serves: "transaction", holds: "the state of all transactions",
		createdFor: "the first transactional producer",
	})
	Audit = row(Internal{
		name: protocol.AuditTopic, created: atStart, ifTaken: leave, configs: configs.AuditTopicConfigs,
		enabled: func(b *configs.Broker) bool { on, _ := b.Audit(); return on },
		size:    func(b *configs.Broker) (int32, int16) { return 1, b.OffsetReplicas },

		user: "the audit", holds: "the audit, which only its retention removes", createdFor: configs.AuditKey,
	})
)

// coordinatorTopicConfigs returns the configuration that Kafka gives its internal topics.
func coordinatorTopicConfigs() map[string]string {
	return map[string]string{protocol.CleanupPolicyKey: "compact", "compression.type": "producer", "segment.bytes": "104857600"}
}

// A client's topic that is to be replaced has the flag Internal too. The broker knows its own by
// the id, which nothing can alter: that is a UUID of version 8, and a client's is of version 4.
const (
	uuidVersionByte = 6
	ownUUIDVersion  = 8
)

// newTopicID returns the id for a new topic; i is nil for a client's.
func newTopicID(i *Internal) segment.TopicID {
	id := segment.NewTopicID()
	if i != nil && i.ifTaken == replace {
		id[uuidVersionByte] = ownUUIDVersion<<4 | id[uuidVersionByte]&0x0f
	}
	return id
}

// IsInternal reports whether t is one of the broker's own topics, and not a client's of that name.
func IsInternal(t *metadata.Topic) bool {
	switch i := internals[t.Name]; {
	case i == nil:
		return false
	case i.ifTaken == replace:
		return t.ID[uuidVersionByte]>>4 == ownUUIDVersion
	default:
		return t.Internal || i.ifTaken == adopt
	}
}

// Find returns the topic that has the name, or nil, and whether that is the broker's own.
func (i *Internal) Find(view *metadata.View) (t *metadata.Topic, own bool) {
	t, ok := view.TopicNamed(i.name)
	return t, ok && IsInternal(t)
}
