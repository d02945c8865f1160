package erasure

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/scan"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/rules/typedkey"
)

// These limits keep an order within the 8 MiB of a request.
const (
	// MaxKeys bounds Request.Keys.
	MaxKeys = 100_000
	// maxEntries bounds the stored forms of keys in one topic, and the offsets of all topics.
	maxEntries = 300_000
)

// Eraser erases records of one cluster.
type Eraser struct {
	Cluster ops.Transport
	// MaxRecords, unless 0, bounds the chosen records, which a plan has in memory.
	MaxRecords int
	// Timeout is how long one step may keep failing. Reading as a whole has no limit.
	Timeout time.Duration
	// Progress, unless nil, is often told how many partitions are left to read.
	Progress func(partitions int)
}

func (e *Eraser) transport() ops.Transport { return e.Cluster }

// Request chooses records in one of three ways: by Keys, by Records, or else by the conditions of Search.
type Request struct {
	// Globs may be missing only with Records.
	Globs  rules.TopicGlobs
	Search Search
	// Keys are as a user types them for a search.
	Keys    []string
	Records []Place
	// WholeKeys lets a record that is chosen in a keyed or compacted topic stand for all records with its key.
	WholeKeys bool
}

// Search is the part of a request that looks into records. The command line and the console pass a search.Search
// over all time, which links the filter language and the formats of schemas.
type Search interface {
	// HasCondition reports whether Match chooses the records. An error of Match ends the search.
	HasCondition() bool
	Match(context.Context, *kgo.Record) (bool, error)
	// DecodeKey returns nil for a key that has no schema, or that it cannot decode.
	DecodeKey(context.Context, *kgo.Record) *typedkey.Decoded
	// Unfinished returns the topics with a record that Match or DecodeKey could not judge.
	Unfinished() []scan.Unfinished
}

// check refuses a request that does not choose records in exactly one way.
func (r Request) check() error {
	byKey := len(r.Keys) > 0
	byPlace := len(r.Records) > 0
	byCondition := r.Search.HasCondition()

	switch {
	case !byKey && !byPlace && !byCondition:
		return refuse("give keys, records or a condition", "the request would choose every record")
	case byKey && byCondition, byPlace && (byKey || byCondition):
		return refuse("give only one of them", "keys, records and a condition cannot be combined")
	case len(r.Globs) == 0 && !byPlace:
		return refuse("give a topic or a glob; * stands for all", "no topic is named")
	case slices.Contains(r.Keys, ""):
		return refuse("leave it out", "the key at index %d is empty", slices.Index(r.Keys, ""))
	case len(r.Keys) > MaxKeys:
		return refuse("erase them in several parts", "%d keys are given, and an erasure takes %d", len(r.Keys), MaxKeys)
	}
	return nil
}

// Place names a record.
type Place struct {
	Topic     string
	Partition int32
	Offset    int64
}

// String returns TOPIC/PARTITION/OFFSET.
func (p Place) String() string { return fmt.Sprintf("%s/%d/%d", p.Topic, p.Partition, p.Offset) }

// ParsePlace reads TOPIC/PARTITION/OFFSET.
func ParsePlace(text string) (_ Place, ok bool) {
	parts := strings.Split(text, "/")
	if len(parts) != 3 || parts[0] == "" {
		return Place{}, false
	}

	partition, partitionErr := strconv.ParseUint(parts[1], 10, 31)
	offset, offsetErr := strconv.ParseUint(parts[2], 10, 63)
	return Place{parts[0], int32(partition), int64(offset)}, partitionErr == nil && offsetErr == nil
}
