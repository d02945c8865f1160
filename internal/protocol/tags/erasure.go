package tags

import (
	"crypto/sha256"
	"time"
)

// Erasure carries the calls about erasures in an empty IncrementalAlterConfigs, which other brokers ignore. It is an
// [ErasureRequest] in the request, and an [ErasureResponse] in the response.
const Erasure uint32 = 10_001

// ErasureRequest has exactly one call.
type ErasureRequest struct {
	// Check asks any broker whether it would take an order for these topics, by their ids.
	Check [][16]byte `json:"check,omitempty"`
	// Tombstones goes to the leader of a compacted topic's partition. It is safe to repeat.
	Tombstones *ErasureTombstones `json:"tombstones,omitempty"`
	// Roll goes to a partition's leader, after the end for an order was read, and before the order.
	Roll []ErasureRoll `json:"roll,omitempty"`
	// Order goes to any broker. It is safe to repeat.
	Order *ErasureOrder `json:"order,omitempty"`
	// List asks any broker for the orders.
	List bool `json:"list,omitempty"`
	// Status asks one broker how far it has come with the erasure of this number.
	Status uint64 `json:"status,omitempty"`
}

// ErasureTombstones appends tombstones in one batch, unless one of their keys has a value at offset From or later.
type ErasureTombstones struct {
	Topic      [16]byte           `json:"topic"`
	Partition  int32              `json:"partition"`
	From       int64              `json:"from"`
	Tombstones []ErasureTombstone `json:"tombstones"`
}

// ErasureTombstone deletes a key.
type ErasureTombstone struct {
	Key []byte `json:"key"`
	// Schema is the value of the header that names the key's schema, if there is one.
	Schema []byte `json:"schema,omitempty"`
}

// ErasureRoll has all replicas of a partition close their segments, so that each can rewrite them by itself.
type ErasureRoll struct {
	Topic     [16]byte `json:"topic"`
	Partition int32    `json:"partition"`
	// Marker appends an inert marker first. It is for a log whose last record is chosen, since some clients never
	// reach the end of a log that ends without a record.
	Marker bool `json:"marker,omitempty"`
}

// ErasureOrder chooses records. The keys themselves never reach a broker.
type ErasureOrder struct {
	// ID is random, and not 0.
	ID uint64 `json:"id"`
	// Erasure is the number of the erasure that the order adds to, or 0 for a new one.
	Erasure uint64 `json:"erasure,omitempty"`
	// Deferred says that the order has the tombstones that follow the erased records of one topic. The cluster carries
	// it out once consumers have had their time to read those.
	Deferred bool `json:"deferred,omitempty"`
	// Salt is random. Keys has the [ErasureKeyHash] of each chosen key, one after the other.
	Salt   [16]byte       `json:"salt"`
	Keys   []byte         `json:"keys,omitempty"`
	Topics []ErasureTopic `json:"topics"`
}

// ErasureTopic is one topic's part of an order.
type ErasureTopic struct {
	ID [16]byte `json:"id"`
	// Partitions are in ascending order.
	Partitions []ErasurePartition `json:"partitions"`
}

// ErasurePartition is one partition's part of an order.
type ErasurePartition struct {
	Partition int32 `json:"partition"`
	// End is at most the high watermark. No record from there on is chosen, and none with a higher leader epoch than Term.
	End  int64 `json:"end"`
	Term int32 `json:"term"`
	// Offsets are those of chosen records, in ascending order.
	Offsets []int64 `json:"offsets,omitempty"`
}

// ErasureKeyHash returns what an order has of a key.
func ErasureKeyHash(salt [16]byte, key []byte) [16]byte {
	// Most keys fit, and then nothing is allocated.
	var buffer [128]byte
	salted := append(append(buffer[:0], salt[:]...), key...)

	sum := sha256.Sum256(salted)
	return [16]byte(sum[:16])
}

// ErasureResponse has the result of the request's call, unless that has failed.
type ErasureResponse struct {
	ErasureFailure

	// Copies answers Check with those of its topics that are read-only copies, and so take no tombstone.
	Copies [][16]byte `json:"copies,omitempty"`
	// Unreadable answers Check with the schedules and retry topics of its topics that the caller may not read, and so
	// may not know of. A glob stands for the retry topics of one topic, whose names would tell of its groups.
	Unreadable []string `json:"unreadable,omitempty"`
	// Changed answers Tombstones if a key has a later value. Nothing was appended then.
	Changed bool `json:"changed,omitempty"`
	// Rolls answers Roll, in its order.
	Rolls []ErasureRolled `json:"rolls,omitempty"`
	// Erasure answers Order with its erasure's number.
	Erasure uint64 `json:"erasure,omitempty"`
	// Orders answers List, oldest first. It has only the topics that the caller may read.
	Orders []ErasureListed `json:"orders,omitempty"`
	// Status answers Status.
	Status *ErasureStatus `json:"status,omitempty"`
}

// ErasureFailure is one of Kafka's error codes, or 0, with its reason.
type ErasureFailure struct {
	Code    int16  `json:"code,omitempty"`
	Message string `json:"message,omitempty"`
}

// ErasureRolled is the result of an ErasureRoll.
type ErasureRolled struct {
	ErasureFailure
	// Term is the leader's epoch.
	Term int32 `json:"term"`
}

// ErasureListed describes an order.
type ErasureListed struct {
	Erasure uint64    `json:"erasure"`
	Time    time.Time `json:"time"`
	Topics  []string  `json:"topics"`
	Keys    int       `json:"keys"`
	Offsets int       `json:"offsets"`
}

// ErasureStatus is what one broker's data directory may still have of an erasure's records.
type ErasureStatus struct {
	// Orders is how many the broker knows of the erasure. The status of a broker that knows fewer than another is too old.
	Orders int `json:"orders"`
	// Tombstones is nil unless the erasure has a deferred order.
	Tombstones *ErasureTombstoneWait `json:"tombstones,omitempty"`
	// Brokers are all that are registered, also those that are away or lack the caller's listener.
	Brokers []int32 `json:"brokers"`
	// Replicas has those of the erasure's partitions that the broker has, or is to have.
	Replicas []ErasureReplica `json:"replicas"`
	// Leftovers are files and directories that no erasure reads, and that only an operator removes.
	Leftovers []string `json:"leftovers,omitempty"`
}

// ErasureTombstoneWait says that tombstones stay until Due, and until Deadline while a group has yet to read them.
type ErasureTombstoneWait struct {
	Due      time.Time `json:"due"`
	Deadline time.Time `json:"deadline"`
}

// ErasureReplica is the state of one replica.
type ErasureReplica struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Pending is empty for a clean replica. Otherwise it says why not, such as "a transaction is open".
	Pending string `json:"pending,omitempty"`
}
