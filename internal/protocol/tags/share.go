package tags

import (
	"encoding/binary"
	"strings"
	"time"
)

const (
	// Sessionless in a ShareFetch or ShareAcknowledge request asks for no share session: the request names
	// its partitions, and locks outlive the connection. Such a fetch creates its group, which begins at the
	// start of the log unless it has share.auto.offset.reset. Its batches are never compressed,
	// and large ones are cut, which bounds the memory of the broker that decodes them for HTTP.
	Sessionless uint32 = 10_000
	// Unhandled in an acknowledgment batch says that no handler has seen the records that it
	// releases. Their delivery does not count, and they get no backoff.
	Unhandled uint32 = 10_000
	// HandlerError in an acknowledgment batch holds an [ErrorText], which says why its records have failed.
	// Those that the acknowledgment makes dead get it in their dead letters.
	HandlerError uint32 = 10_001
	// RetryDelay in an acknowledgment batch holds the result of [EncodeRetryDelay]. The records that the
	// batch releases wait that long, instead of the queue's backoff.
	RetryDelay uint32 = 10_002
	// Queue in a DescribeShareGroupOffsets request asks for QueueFigures. The response has them in the same
	// field of each partition whose leader has responded, as JSON. In the request it is empty.
	Queue uint32 = 10_000
)

// MaxErrorText bounds the bytes of a handler's error in a dead letter.
const MaxErrorText = 1 << 10

// ErrorText returns the first MaxErrorText bytes of a message, without those that are not valid UTF-8.
func ErrorText(message string) string {
	return strings.ToValidUTF8(message[:min(len(message), MaxErrorText)], "")
}

// MaxRetryDelay bounds the delay that a worker can ask for.
const MaxRetryDelay = 12 * time.Hour

// EncodeRetryDelay returns a delay as four bytes of milliseconds, rounded up, from one to MaxRetryDelay.
func EncodeRetryDelay(delay time.Duration) []byte {
	delay = min(max(delay, time.Millisecond), MaxRetryDelay)
	millis := (delay + time.Millisecond - 1).Milliseconds()
	return binary.BigEndian.AppendUint32(nil, uint32(millis))
}

// DecodeRetryDelay returns a delay of at most MaxRetryDelay. It is 0 if the value is missing or malformed.
func DecodeRetryDelay(value []byte) time.Duration {
	if len(value) != 4 {
		return 0
	}

	millis := binary.BigEndian.Uint32(value)
	return min(time.Duration(millis)*time.Millisecond, MaxRetryDelay)
}

// QueueFigures say where the records of one partition stand for a share group.
type QueueFigures struct {
	// Start is the first offset that is neither done nor dead. The group can read up to End.
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	// Waiting records can be delivered now. Like a lag it counts offsets, so also markers and gaps.
	Waiting int64 `json:"waiting"`
	// InFlight records are locked by a worker, and Delayed ones wait for the end of a backoff.
	InFlight int64 `json:"in_flight"`
	Delayed  int64 `json:"delayed"`
	// Archiving records wait to be written to the dead-letter topic.
	Archiving int64 `json:"archiving"`
	// Dead counts the records that were rejected or ran out of deliveries, since the last reset.
	// A redrive does not lower it.
	Dead int64 `json:"dead"`
	// GivenUp counts those of the dead records whose letter could not be written.
	GivenUp int64 `json:"given_up,omitempty"`
	// Missed counts the offsets that were deleted before they were done, until a day after the last.
	Missed int64 `json:"missed,omitempty"`
	// Problem says what holds the partition up, and what to do.
	Problem string `json:"problem,omitempty"`
	// HTTPWorkers says that workers use the HTTP API: one has asked for records in the last minute, or
	// holds some. They have no identity, so they cannot be counted.
	HTTPWorkers bool `json:"http_workers,omitempty"`
}

// Lag counts the offsets that are not done.
func (f QueueFigures) Lag() int64 { return f.Waiting + f.InFlight + f.Delayed + f.Archiving }

// Add adds the counts of another partition, and keeps the first problem.
func (f *QueueFigures) Add(other QueueFigures) {
	f.Waiting += other.Waiting
	f.InFlight += other.InFlight
	f.Delayed += other.Delayed
	f.Archiving += other.Archiving
	f.Dead += other.Dead
	f.GivenUp += other.GivenUp
	f.Missed += other.Missed
	f.HTTPWorkers = f.HTTPWorkers || other.HTTPWorkers
	if f.Problem == "" {
		f.Problem = other.Problem
	}
}

// OwnQueue in a ShareGroupHeartbeat or AlterShareGroupOffsets request gives the safe defaults
// to a group that the request creates. In a heartbeat's response it holds a QueuePolicy as JSON.
const OwnQueue uint32 = 10_000

// QueuePolicy tells a worker, which may not read its group's configuration, what a failure does.
type QueuePolicy struct {
	DeliveryLimit int  `json:"delivery_limit"`
	DeadLetters   bool `json:"dead_letters"`
	// DefaultBackoff says that failed records are delayed although nobody has set a backoff.
	DefaultBackoff bool `json:"default_backoff"`
}
