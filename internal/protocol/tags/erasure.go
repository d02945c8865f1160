package tags

import (
	"crypto/sha256"
	"sync"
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
	// Finish tells any broker that the erasure of this number lacks no order. See [ErasureOrder.Unfinished].
	Finish uint64 `json:"finish,omitempty"`
	// List asks any broker for the orders.
	List bool `json:"list,omitempty"`
	// Read asks any broker for whole orders.
	Read *ErasureRead `json:"read,omitempty"`
	// Status asks one broker how far it has come with the erasure of this number.
	Status uint64 `json:"status,omitempty"`
	// OnlyReadable limits Status to the replicas of the topics that the caller may read. Otherwise it needs Read on all.
	OnlyReadable bool `json:"only_readable,omitempty"`
}

// ErasureRead asks for one page of whole orders. It needs only Read on their topics.
type ErasureRead struct {
	// Topics are ids, also of deleted topics. The call fails if the caller may not read one of them. Without any, it is
	// about all topics that the caller may read.
	Topics [][16]byte `json:"topics,omitempty"`
	// WithCopies adds the topics whose Origin is one of Topics.
	WithCopies bool `json:"with_copies,omitempty"`
	// Whole has a call without Topics fail if the caller may not read a topic of some order.
	Whole bool `json:"whole,omitempty"`
	// After is the id of the order after which the page begins. If no order has that id, it begins with the first.
	After uint64 `json:"after,omitempty"`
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
	// Unfinished, on the first order of an erasure, says that others may follow until Finish is called.
	Unfinished bool `json:"unfinished,omitempty"`
	// Time is when the order was given. A request has it only with Repeats, and then it is that of the source's order.
	Time time.Time `json:"time,omitzero"`
	// Repeats is the id of the order in another cluster that a mirror gives anew for its copies, or 0.
	Repeats uint64 `json:"repeats,omitempty"`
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
	// Name is only in the answer to Read.
	Name string `json:"name,omitempty"`
	// Origin is the id of the topic to which the records were first written. It too is only in the answer to Read.
	Origin [16]byte `json:"origin,omitzero"`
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
	// Stamps is empty, or has the [ErasureStamp] of each offset's record. A record with another is not chosen.
	Stamps []uint16 `json:"stamps,omitempty"`
	// SourceEnd is 0, or the End of a mirror's source while the copy is shorter. Offsets may reach that far.
	SourceEnd int64 `json:"source_end,omitempty"`
}

// ErasureStamp returns what an order has of a record's timestamp. It tells the record from another at the same offset,
// in a copy that has gone its own way.
func ErasureStamp(timestamp int64) uint16 {
	// With a prime, timestamps in whole seconds or days still get all values.
	return uint16(uint64(timestamp) % 65521)
}

// ErasureStampMatcher returns a function that reports whether a timestamp has the stamp at an index, or nil without stamps.
func ErasureStampMatcher(stamps []uint16) func(index int, timestamp int64) bool {
	if len(stamps) == 0 {
		return nil
	}
	return func(index int, timestamp int64) bool { return stamps[index] == ErasureStamp(timestamp) }
}

// ErasureKeyMatcher returns a function that reports whether a key has one of the hashes, or nil without hashes.
func ErasureKeyMatcher(salt [16]byte, hashes [][16]byte) func(key []byte) bool {
	if len(hashes) == 0 {
		return nil
	}

	// A caller that never meets a record needs no map.
	set := sync.OnceValue(func() map[[16]byte]bool {
		all := make(map[[16]byte]bool, len(hashes))
		for _, hash := range hashes {
			all[hash] = true
		}
		return all
	})
	return func(key []byte) bool { return set()[ErasureKeyHash(salt, key)] }
}

// Hashes returns those of Keys. It leaves out a last one that is not whole.
func (o ErasureOrder) Hashes() (hashes [][16]byte) {
	for rest := o.Keys; len(rest) >= 16; rest = rest[16:] {
		hashes = append(hashes, [16]byte(rest))
	}
	return hashes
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
	// Page answers Read.
	Page *ErasurePage `json:"page,omitempty"`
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
	ID uint64 `json:"id"`
	// TopicIDs are those of Topics, in their order.
	TopicIDs [][16]byte `json:"topic_ids"`

	Erasure uint64    `json:"erasure"`
	Time    time.Time `json:"time"`
	Topics  []string  `json:"topics"`
	Keys    int       `json:"keys"`
	Offsets int       `json:"offsets"`
}

// ErasurePage has whole orders, oldest first, each with only the topics that were asked for.
type ErasurePage struct {
	Orders []ErasureOrder `json:"orders,omitempty"`
	// HasMore says that further orders follow the last of these.
	HasMore bool `json:"has_more,omitempty"`
}

// ErasureStatus is what one broker's data directory may still have of an erasure's records.
type ErasureStatus struct {
	// Orders is how many the broker knows of the erasure. The status of a broker that knows fewer than another is too old.
	Orders int `json:"orders"`
	// Unfinished says that the erasure may lack orders.
	Unfinished bool `json:"unfinished,omitempty"`
	// Tombstones is nil unless the erasure has a deferred order.
	Tombstones *ErasureTombstoneWait `json:"tombstones,omitempty"`
	// Brokers are all that are registered, also those that are away or lack the caller's listener.
	Brokers []int32 `json:"brokers"`
	// Replicas has those of the erasure's partitions that the broker has, or is to have.
	Replicas []ErasureReplica `json:"replicas"`
	// Leftovers are files and directories that no erasure reads, and that only an operator removes.
	Leftovers []string `json:"leftovers,omitempty"`
	// Archive is nil if the broker knows of none.
	Archive *ErasureArchive `json:"archive,omitempty"`
}

// ErasureArchive is the state of the archive. The zero value is that of a clean one.
type ErasureArchive struct {
	// Pending says why the newest point may still have the records.
	Pending string `json:"pending,omitempty"`
	// ExpiresBy is set if only older points may have them. It is when a sweep should have deleted those.
	ExpiresBy time.Time `json:"expires_by,omitzero"`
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
