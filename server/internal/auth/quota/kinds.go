package quota

import (
	"time"

	"github.com/millrace/millrace/internal/protocol"
)

// Kind is what a quota limits.
type Kind uint8

// The kinds. Each is counted by the second.
const (
	// ProducedBytes counts the bytes of Produce requests.
	ProducedBytes Kind = iota
	// FetchedBytes counts the bytes of the records in Fetch responses, as they are stored.
	FetchedBytes
	// RequestTime counts processor time, in hundredths of a second.
	RequestTime
	// Mutations counts the partitions that are created or deleted.
	Mutations
	// Connections counts the new connections of an address.
	Connections

	numKinds
)

// kinds describes each Kind.
var kinds = [numKinds]struct {
	// key is Kafka's name of the quota.
	key string
	// burst is how much unused time a bucket saves up.
	burst time.Duration
	// maxDelay bounds a throttle time, and with it how far a bucket falls below zero.
	maxDelay time.Duration
	// highest is the highest value of a key that takes only whole numbers, and else 0.
	highest float64
}{
	ProducedBytes: {protocol.ProducerRateKey, time.Second, time.Minute, 1 << 63},
	FetchedBytes:  {protocol.ConsumerRateKey, time.Second, time.Minute, 1 << 63},
	// A second at most, so that heartbeats get through, and so does the command that lifts the quota.
	RequestTime: {protocol.RequestPercentageKey, time.Second, time.Second, 0},
	// Topics are created in bursts, such as at an application's first start.
	Mutations:   {protocol.MutationRateKey, 10 * time.Second, time.Minute, 0},
	Connections: {protocol.ConnectionRateKey, time.Second, time.Second, 1<<31 - 1},
}

// String returns Kafka's name of the quota, such as producer_byte_rate.
func (k Kind) String() string { return kinds[k].key }

// kindOf returns the Kind of one of Kafka's names.
func kindOf(key string) (Kind, bool) {
	for k := range numKinds {
		if k.String() == key {
			return k, true
		}
	}
	return 0, false
}
