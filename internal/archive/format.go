// Package archive writes and reads a cluster's records and state in an object store.
//
// A [Writer] uploads each partition through a [PartitionWriter], and commits a point, which makes
// all of it visible. Brokers instead build each point on the last, with [Point.Next]. [Points] lists
// points, and [Open] reads one. docs/internals/archive.md describes the format, which every later
// version must read.
package archive

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// The formats number the archive's layout. They are apart from a data directory's FORMAT, since a backup
// needs no cluster level.
const (
	Format = 1
	// encryptedFormat is that of points/N in an encrypted archive. Its other documents are sealed ones of Format.
	encryptedFormat = 2
)

const (
	magic = "MLRA"
	// maxRead bounds a document or block, and so what a reference can make a reader allocate.
	maxRead = 256 << 20
	// gzipBytes is the size from which a document is compressed.
	gzipBytes = 8 << 10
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
	// CRC is of the bytes as they are stored.
	CRC uint32 `json:"crc32c"`
	// Key is the ID of the data key that has sealed the range, or 0 if it is clear.
	Key uint32 `json:"key,omitzero"`
}

// Round returns the number of the point for which the object was written.
func (r Ref) Round() int64 {
	text, _, _ := strings.Cut(r.Object, "-")
	round, _ := strconv.ParseInt(text, 10, 64)
	return round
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
	// Uploaded is when a broker wrote the newest chunk, in Unix milliseconds.
	Uploaded int64 `json:"uploaded,omitzero"`
	// Aborted are the transactions that overlap a block, by first offset.
	Aborted []Abort `json:"aborted,omitempty"`
	// ClearChunks says that a sealed page lists a chunk that is not sealed yet.
	ClearChunks bool `json:"clear_chunks,omitzero"`
}

// Abort is an aborted transaction, whose marker is at Last.
type Abort struct {
	Producer int64 `json:"producer"`
	First    int64 `json:"first"`
	Last     int64 `json:"last"`
}

// Sum returns the extent of consecutive ones, without Ref, Aborted and ClearChunks.
func Sum(parts ...Extent) (sum Extent) {
	for i, p := range parts {
		if i == 0 {
			sum.Start, sum.MaxTimestamp = p.Start, p.MaxTimestamp
		}
		sum.End, sum.MaxTimestamp = p.End, max(sum.MaxTimestamp, p.MaxTimestamp)
		sum.Records, sum.Bytes, sum.Uploaded = sum.Records+p.Records, sum.Bytes+p.Bytes, max(sum.Uploaded, p.Uploaded)
	}
	return sum
}

// pointDocument is the content of points/N.
type pointDocument struct {
	Time     time.Time `json:"time"`
	Root     Ref       `json:"root"`
	Complete time.Time `json:"complete,omitzero"`

	// Only an encrypted point has the rest.
	Envelope
	Signature []byte `json:"signature,omitzero"`
	// HasErasures tells a reader without the key whether the restore of an earlier point needs this one's orders.
	HasErasures bool `json:"has_erasures,omitzero"`
}

// formatOf returns the format that a document's content calls for.
func formatOf(document any) uint32 {
	if point, isPoint := document.(*pointDocument); isPoint && point.Key != "" {
		return encryptedFormat
	}
	return Format
}

// Root leads to all objects of a point.
type Root struct {
	// Partitions has a list for each topic of the state, in the same order.
	Partitions    [][]Partition `json:"partitions"`
	State         Ref           `json:"state"`
	Offsets       Ref           `json:"offsets"`
	StateDigest   string        `json:"state_digest,omitzero"`
	OffsetsDigest string        `json:"offsets_digest,omitzero"`
	// Schemas is absent if the registry was never used.
	Schemas       Ref    `json:"schemas,omitzero"`
	SchemasDigest string `json:"schemas_digest,omitzero"`
	// Erasures is absent if none was ever ordered.
	Erasures       Ref    `json:"erasures,omitzero"`
	ErasuresDigest string `json:"erasures_digest,omitzero"`

	// Only brokers write the rest. Topics spares them the state, and Packs are oldest first.
	Topics  []Name    `json:"topics,omitempty"`
	Packs   []Ref     `json:"packs,omitempty"`
	Deleted []Deleted `json:"deleted,omitempty"`
	// ClearPoints is set from the first point without clear objects on, until a sweep has deleted those.
	ClearPoints ClearPoints `json:"clear_points,omitzero"`
	// Erasure says which orders to erase records the store has carried out.
	Erasure ErasureProgress `json:"erasure,omitzero"`
}

// Name identifies a topic.
type Name struct {
	Topic string `json:"name"`
	ID    string `json:"id"`
}

// Deleted is a topic that was deleted, or is no longer archived.
type Deleted struct {
	Name
	// Point is the last that has the topic, and Time is that point's.
	Point int64     `json:"point"`
	Time  time.Time `json:"time"`
	// Noticed is the time of the next point.
	Noticed time.Time `json:"noticed"`
	// Complete says that the writes had ended before Point, which so has every acknowledged record. It
	// is stored in the annex.
	Complete bool `json:"-"`
}

// Partition is an archived log. Its pages, and then packs, cover its offsets without a gap.
type Partition struct {
	Start int64    `json:"start"`
	End   int64    `json:"end"`
	Pages []Extent `json:"pages"`

	// Only brokers write the rest. Oldest describes the first chunk, so that retention reads no page.
	Oldest Extent `json:"oldest,omitzero"`
	Packed Packed `json:"packed,omitzero"`
	// Lag counts the offsets from End to the high watermark. It is -1 if no leader has reported.
	Lag int64 `json:"lag,omitzero"`
	// Term is that of the last offset, and Recovery that of the partition's last forced recovery.
	Term     uint64 `json:"term,omitzero"`
	Recovery uint64 `json:"recovery,omitzero"`
	// Retained is the start that a Tiered partition gets in the metadata.
	Tiered   bool  `json:"tiered,omitzero"`
	Retained int64 `json:"retained,omitzero"`
	// Replaces is a higher start that the metadata had before the log was rolled back.
	Replaces int64 `json:"replaces,omitzero"`
	// Compacted is how far the log was compacted at the last full copy, and CompactedAt when a leader
	// first saw that it may have been compacted again, in Unix milliseconds.
	Compacted   int64 `json:"compacted,omitzero"`
	CompactedAt int64 `json:"compacted_at,omitzero"`
	// NeedsCopy says that only a full copy can continue the partition.
	NeedsCopy bool  `json:"needs_copy,omitzero"`
	Copy      *Copy `json:"copy,omitzero"`
	// Erased is the ID of the last order whose records the chunks lack. Erasing is the pass for later ones.
	Erased  uint64      `json:"erased,omitzero"`
	Erasing ErasurePass `json:"erasing,omitzero"`

	packed []Extent // see findPacked
}

// Packed describes the offsets of a partition that are only in packs.
type Packed struct {
	// Round is that of the oldest such pack, and Since its time in Unix milliseconds.
	Round   int64 `json:"round"`
	Since   int64 `json:"since"`
	Records int64 `json:"records"`
	Bytes   int64 `json:"bytes"`
}

// Copy is an unfinished full copy. It goes on only in the same term, from the same segments.
type Copy struct {
	Partition
	LeaderTerm uint64 `json:"leader_term"`
	Swaps      uint64 `json:"swaps"`
}

// Lagging describes what the partition lacks, or returns "".
func (l Partition) Lagging() string {
	switch {
	case l.Lag < 0:
		return fmt.Sprintf("ends at offset %d, and its leader did not report", l.End)
	case l.NeedsCopy:
		return fmt.Sprintf("ends at offset %d until the brokers have uploaded it anew", l.End)
	case l.Lag > 0:
		return fmt.Sprintf("ends at offset %d of %d, behind an open transaction or a slow upload", l.End, l.End+l.Lag)
	}
	return ""
}

// State is what a cluster's metadata holds.
type State struct {
	Topics []Topic `json:"topics"`
	// Security is nil, and only queues have settings, in a backup of chosen topics.
	Security        *Security                    `json:"security"`
	ClusterSettings map[string]string            `json:"cluster_settings"`
	GroupSettings   map[string]map[string]string `json:"group_settings"`
	// Schemas may be nil. They have an object of their own, which is written after the records.
	Schemas *schemas.Dump `json:"-"`
	// Erasures are what [Writer.Commit] stores as the point's orders. [Point.NewestErasures] reads them.
	Erasures []tags.ErasureOrder `json:"-"`
	// LeftOut has the cluster's other topics, by name. It is stored in the annex.
	LeftOut map[string]Omission `json:"-"`
}

// Topic is an archived topic.
type Topic struct {
	Name string `json:"name"`
	ID   string `json:"id"`
	// Settings include the inherited ones that decide what the topic keeps.
	Settings   map[string]string `json:"settings"`
	Partitions []Partition       `json:"-"` // stored in the root

	// Own are the keys of Settings that were not inherited. Both are stored in the annex.
	Replicas int      `json:"-"`
	Own      []string `json:"-"`
}

// Size returns how many records the topic has, and their bytes as stored. Both may include a part
// of the chunk in which a partition starts.
func (t Topic) Size() (records, bytes int64) {
	for _, p := range t.Partitions {
		sum := Sum(p.Pages...)
		records, bytes = records+min(sum.Records+p.Packed.Records, p.End-p.Start), bytes+sum.Bytes+p.Packed.Bytes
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
	// MemberOf has the groups of each name. If it is nil, the members of the ACLs' groups are unknown.
	MemberOf map[string][]string `json:"member_of,omitzero"`
	// GroupsComplete are the names whose groups are marked as complete.
	GroupsComplete []string `json:"groups_complete,omitempty"`
}

// SetMemberOf sets MemberOf, after the ACLs. It leaves the field out if no group is in use.
func (s *Security) SetMemberOf(groups map[string][]string) {
	isForGroup := func(a ACL) bool { return principals.IsGroup(a.Principal) }
	if len(groups) > 0 || slices.ContainsFunc(s.ACLs, isForGroup) {
		s.MemberOf = groups
	}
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
	// TopicID keeps an older point's offset from applying to a topic that was created again.
	TopicID string `json:"topic_id,omitzero"`
}

func checksum(data []byte) uint32 { return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) }

// encode returns a document: the magic, the format, JSON, and the checksum of those.
func encode(v any) ([]byte, error) {
	body, err := marshal(v)
	if len(body) > maxRead {
		return nil, fmt.Errorf("the topics' state or offsets take more than %d MiB; back up fewer topics at a time", maxRead>>20)
	}
	out := bytes.NewBuffer(binary.BigEndian.AppendUint32([]byte(magic), formatOf(v)))
	if len(body) < gzipBytes {
		out.Write(body)
	} else { // a buffer takes every write
		z, _ := gzip.NewWriterLevel(out, gzip.BestSpeed)
		_, _ = z.Write(body)
		_ = z.Close()
	}
	return binary.BigEndian.AppendUint32(out.Bytes(), checksum(out.Bytes())), err
}

var errChecksum = errors.New("its checksum is wrong")

// decode rejects unknown fields, so that a restore never leaves out a part of a newer archive.
func decode(data []byte, v any) error {
	end := len(data) - 4
	if end < 8 || string(data[:4]) != magic || checksum(data[:end]) != binary.BigEndian.Uint32(data[end:]) {
		return errChecksum
	}
	format := binary.BigEndian.Uint32(data[4:])
	if format != Format && format != encryptedFormat {
		return fmt.Errorf("format %d: %w", format, ErrNewer)
	}
	var body io.Reader = bytes.NewReader(data[8:end])
	if z, err := gzip.NewReader(bytes.NewReader(data[8:end])); err == nil {
		body = io.LimitReader(z, maxRead)
	}
	d := json.NewDecoder(body)
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return fmt.Errorf("%v: %w", err, ErrNewer)
	}
	if format != formatOf(v) {
		return fmt.Errorf("format %d: %w", format, ErrNewer)
	}

	return readAnnex(d, v)
}
