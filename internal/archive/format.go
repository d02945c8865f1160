// Package archive writes and reads a cluster's records and state in an object store.
//
// A [Writer] uploads each partition through a [PartitionWriter], and commits a point, which makes
// all of it visible. [Points] lists those, and [Open] reads one. docs/internals/archive.md describes
// the format, which every later version must read.
package archive

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// Format numbers the archive's layout. It is apart from a data directory's FORMAT, since a backup
// needs no cluster level.
const Format = 1

const (
	magic = "MLRA"
	// maxRead bounds a document or block, and so what a reference can make a reader allocate.
	maxRead = 256 << 20
)

var (
	// ErrCorrupt means that an object is missing or is not what was written. A retry does not help.
	ErrCorrupt = errors.New("the archive is corrupt")
	// ErrNewer means that a sound object has a format or a field that this version does not know.
	ErrNewer = errors.New("a newer version of millrace has written the archive; use that version")
)

// Ref is a range of bytes in an object under data/.
type Ref struct {
	Object   string `json:"object"`
	Position int64  `json:"position"`
	Size     int64  `json:"size"`
	CRC      uint32 `json:"crc32c"`
}

// Extent describes the offsets from Start on and below End. A partition's extents are pages, a
// page's are chunks, and a chunk's are blocks. Ref leads to the next list, or to a block's batches.
type Extent struct {
	Ref
	Start        int64 `json:"start"`
	End          int64 `json:"end"`
	MaxTimestamp int64 `json:"max_timestamp"`
	Records      int64 `json:"records"`
	Bytes        int64 `json:"bytes"`
}

// Sum returns the extent of consecutive ones, without a Ref.
func Sum(parts ...Extent) (sum Extent) {
	for i, p := range parts {
		if i == 0 {
			sum.Start, sum.MaxTimestamp = p.Start, p.MaxTimestamp
		}
		sum.End, sum.MaxTimestamp = p.End, max(sum.MaxTimestamp, p.MaxTimestamp)
		sum.Records, sum.Bytes = sum.Records+p.Records, sum.Bytes+p.Bytes
	}
	return sum
}

// pointDocument is the content of points/N.
type pointDocument struct {
	Time time.Time `json:"time"`
	Root Ref       `json:"root"`
}

type rootDocument struct {
	// Partitions has a list for each topic of the state, in the same order.
	Partitions [][]Partition `json:"partitions"`
	State      Ref           `json:"state"`
	Offsets    Ref           `json:"offsets"`
}

// Partition is an archived log. Its pages cover its offsets without a gap.
type Partition struct {
	Start int64    `json:"start"`
	End   int64    `json:"end"`
	Pages []Extent `json:"pages"`
}

// State is what a cluster's metadata holds.
type State struct {
	Topics []Topic `json:"topics"`
	// Security is nil, and only queues have settings, in a backup of chosen topics.
	Security        *Security                    `json:"security"`
	ClusterSettings map[string]string            `json:"cluster_settings"`
	GroupSettings   map[string]map[string]string `json:"group_settings"`
}

// Topic is an archived topic.
type Topic struct {
	Name string `json:"name"`
	ID   string `json:"id"`
	// Settings include the inherited ones that decide what the topic keeps.
	Settings   map[string]string `json:"settings"`
	Partitions []Partition       `json:"-"` // stored in the root
}

// Size returns how many records the topic has, and their bytes as stored.
func (t Topic) Size() (records, bytes int64) {
	for _, p := range t.Partitions {
		sum := Sum(p.Pages...)
		records, bytes = records+sum.Records, bytes+sum.Bytes
	}
	return records, bytes
}

// Security is who may do what.
type Security struct {
	// Authorizer is off, log or enforce.
	Authorizer string `json:"authorizer"`
	// Users have no verifiers if the cluster hands none out, as Kafka.
	Users  []tags.StoredUser `json:"users"`
	ACLs   []ACL             `json:"acls"`
	Quotas []Quota           `json:"quotas"`
}

// ACL has Kafka's numbers for the operation and the type.
type ACL struct {
	Principal    string `json:"principal"`
	Host         string `json:"host"`
	Deny         bool   `json:"deny"`
	Operation    int8   `json:"operation"`
	ResourceType int8   `json:"resource_type"`
	Resource     string `json:"resource"`
	Prefixed     bool   `json:"prefixed"`
}

// Quota is the limits of one entity.
type Quota struct {
	Entity map[string]string  `json:"entity"`
	Values map[string]float64 `json:"values"`
}

// Group is a consumer group's committed offsets, or a share group's start offsets. What clients
// choose is stored as bytes, since it need not be UTF-8.
type Group struct {
	Name    []byte   `json:"name"`
	Share   bool     `json:"share"`
	Offsets []Offset `json:"offsets"`
}

// Offset is a group's position in one partition.
type Offset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Metadata  []byte `json:"metadata,omitempty"`
}

func checksum(data []byte) uint32 { return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) }

// encode returns a document: the magic, the format, JSON, and the checksum of those.
func encode(v any) ([]byte, error) {
	body, err := json.Marshal(v)
	data := append(binary.BigEndian.AppendUint32([]byte(magic), Format), body...)
	if data = binary.BigEndian.AppendUint32(data, checksum(data)); len(data) > maxRead {
		return nil, fmt.Errorf("the topics' state or offsets take more than %d MiB; back up fewer topics at a time", maxRead>>20)
	}
	return data, err
}

var errChecksum = errors.New("its checksum is wrong")

// decode rejects unknown fields, so that a restore never leaves out a part of a newer archive.
func decode(data []byte, v any) error {
	end := len(data) - 4
	if end < 8 || string(data[:4]) != magic || checksum(data[:end]) != binary.BigEndian.Uint32(data[end:]) {
		return errChecksum
	}
	if format := binary.BigEndian.Uint32(data[4:]); format != Format {
		return fmt.Errorf("format %d: %w", format, ErrNewer)
	}
	d := json.NewDecoder(bytes.NewReader(data[8:end]))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return fmt.Errorf("%v: %w", err, ErrNewer)
	}
	return nil
}
