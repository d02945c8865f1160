package tags

import "time"

// Keyed in a Metadata request asks which topics are keyed. Those have it in the response. It is empty.
const Keyed uint32 = 10_000

// KeepsAll in a Metadata request asks which topics are neither keyed nor compacted. Those have it in the response.
// It is empty. So a redrive can tell that it replaces no value, without the right to read configurations.
const KeepsAll uint32 = 10_001

// KeyRead in a Fetch request for one partition holds a KeyRequest, and in the response a KeyResponse,
// both as JSON. The batches of the response have only the records that were asked for.
const KeyRead uint32 = 10_000

// The warnings of a broker about keyed topics.
const (
	KeyIndexWarning = "key_index" // an index is loading, or has stopped
	ScheduleWarning = "schedule"  // due records cannot be delivered
)

// MaxListed bounds KeyRequest.Soonest.
const MaxListed = 10_000

// MaxStaleness bounds a stale read: it sees every write that was acknowledged this long before it.
const MaxStaleness = time.Second

// KeyRequest asks for the records of a key, or for the pending records of a schedule.
type KeyRequest struct {
	Key []byte `json:"key"`
	// History asks for a page of the key's records from the fetch offset on, instead of the last one.
	History bool `json:"history,omitempty"`
	// Soonest, if positive, asks for up to that many pending records instead of a key.
	Soonest int `json:"soonest,omitempty"`
	// Stale allows a response that lacks the writes of the last MaxStaleness. A broker that does not
	// know the field responds with all writes, which is valid too.
	Stale bool `json:"stale,omitempty"`
}

// KeyResponse describes the records of the response.
type KeyResponse struct {
	Version int64 `json:"version"`
	// Previous is the key's version before the first record of a page of history.
	Previous int64 `json:"previous"`
	// Pending counts all pending records of a schedule's partition.
	Pending int `json:"pending,omitempty"`
	// Message explains the partition's error code, for which Fetch has no field.
	Message string `json:"message,omitempty"`
}
