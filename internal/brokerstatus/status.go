// Package brokerstatus is what a broker tells "millrace doctor" about itself, beyond what the Kafka
// protocol has fields for. It travels in tagged fields of DescribeCluster, which Kafka and older
// brokers ignore. A broker sends a field only if the request has one with the same tag.
//
// Brokers and command lines of different versions meet, so fields are added and never renamed.
package brokerstatus

import "time"

const (
	// Tag asks for a [Status], as JSON.
	Tag uint32 = 10_000
	// ClockTag asks for the broker's wall clock, as RFC 3339 text. It has a tag of its own so that
	// the time to gather a Status does not count as round trip.
	ClockTag uint32 = 10_001
)

// Status is one broker's view of itself and of its cluster.
type Status struct {
	Node     int32     `json:"node"`
	Version  string    `json:"version"`
	Go       string    `json:"go"`
	Platform string    `json:"platform"`
	CPUs     int       `json:"cpus"`
	Started  time.Time `json:"started"`

	// HTTP is the address on which the broker listens for HTTP; empty for none.
	HTTP string `json:"http"`
	// Local and Remote are the ends of the asking connection as the broker sees them. They tell
	// the client whether addresses are translated on the way.
	Local  string `json:"local"`
	Remote string `json:"remote"`

	// FileLimit is how many files the process may open; 0 if that is not known.
	FileLimit int64 `json:"file_limit"`
	// OpenSegments is how many of its Replicas the broker can write without reopening files.
	OpenSegments int     `json:"open_segments"`
	Replicas     int     `json:"replicas"`
	Limits       []Limit `json:"limits"`
	// HungDisks are the directories in which a write does not return.
	HungDisks []string `json:"hung_disks"`
	// Brokers are all registered ones, this one included.
	Brokers []Broker `json:"brokers"`
}

// FileLimitKey is the Key of the connections that the limit of open files allows.
const FileLimitKey = "ulimit -n"

// Limit is a count and the setting that bounds it.
type Limit struct {
	Key string `json:"key"`
	// Of names what is counted, in the plural.
	Of   string `json:"of"`
	Used int64  `json:"used"`
	Max  int64  `json:"max"`
	// Partial says that the broker stopped counting, so Used is too low.
	Partial bool `json:"partial,omitempty"`
}

// Broker is a registered broker.
type Broker struct {
	Node int32 `json:"node"`
	// Version is that with which it last registered.
	Version string `json:"version"`
	RPC     string `json:"rpc"`
	// Reached says whether the broker that was asked reaches it.
	Reached bool `json:"reached"`
}
