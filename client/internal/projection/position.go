// Package projection has the state of a projection: its rows, its position, and how both are read back from the
// table's topic. It does no I/O. docs/internals/projections.md has the rules and their reasons.
package projection

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops/logreader"
	"github.com/millrace/millrace/internal/protocol"
)

// Header is on each record that a projection writes to its table. It is empty but on the last record of a
// transaction, where it holds a [Position] as JSON.
const Header = protocol.ProjectionHeader

// MaxRemarkBytes bounds the remark of a Position.
const MaxRemarkBytes = 1024

// format is that of a Position.
const format = 1

// Position says what a table holds.
type Position struct {
	Format int    `json:"format"`
	Group  string `json:"group"`
	// Version names the function that has made the rows.
	Version string `json:"version,omitempty"`
	// Remark is a text that the program keeps with the rows.
	Remark string `json:"remark,omitempty"`
	// Rows is how many the table has, and Checksum is [Table.Checksum].
	Rows     int                `json:"rows"`
	Checksum uint32             `json:"checksum"`
	Sources  map[string]*Source `json:"sources"`
}

// Source is how far a table holds one topic.
type Source struct {
	ID string `json:"id"`
	// Origin is the id of the topic to which the records were first written, if this one is a copy.
	Origin     string      `json:"origin,omitempty"`
	Partitions []Partition `json:"partitions"`
}

// MayGoOnIn reports whether a topic with this id and origin can have the records that the table holds.
func (s *Source) MayGoOnIn(id, origin string) bool {
	isBegun := slices.ContainsFunc(s.Partitions, func(p Partition) bool { return p.Next > 0 })
	return !isBegun || cmp.Or(origin, id) == cmp.Or(s.Origin, s.ID) || id == s.ID
}

// Partition is how far a table holds one partition.
type Partition struct {
	// Next is the first offset that it lacks.
	Next int64 `json:"next"`
	// Last is the last record that it holds. It is zero if there is none.
	Last LastRecord `json:"last,omitzero"`
	// First is the offset at which the table began, until there is a Last.
	First int64 `json:"first,omitzero"`
	// Backlog is where the partition ended when the table began, until Next has reached that. The table never
	// lacks what compaction has removed before it, since it begins with what the partition has.
	Backlog int64 `json:"backlog,omitzero"`
}

// Add moves past a record that the table now holds.
func (p *Partition) Add(record LastRecord) {
	p.Last = record
	p.First = 0
	p.MoveTo(record.Offset + 1)
}

// MoveTo sets the first offset that the table lacks.
func (p *Partition) MoveTo(next int64) {
	p.Next = next
	if next >= p.Backlog {
		p.Backlog = 0
	}
}

// LastRecord identifies a record. [Identify] returns none that is zero.
type LastRecord = logreader.LastRecord

// Identify returns the identity of a source's record. It covers the timestamp, since many topics repeat their
// keys and values, and a copy that has lost its end and grown again must not pass for a whole one.
func Identify(r *kgo.Record) LastRecord {
	var timestamp [8]byte
	binary.BigEndian.PutUint64(timestamp[:], uint64(r.Timestamp.UnixMilli()))

	last := logreader.Identify(r)
	last.Checksum = max(crc32.Update(last.Checksum, crc32.IEEETable, timestamp[:]), 1)
	return last
}

// NewPosition returns the position of a table without sources.
func NewPosition() *Position { return &Position{Format: format, Sources: map[string]*Source{}} }

// ParsePosition reads the value of a [Header].
func ParsePosition(value []byte) (*Position, error) {
	var p Position
	err := json.Unmarshal(value, &p)

	switch {
	case p.Format > format:
		return nil, fmt.Errorf("a newer version of the SDK has written it, in format %d; upgrade this program", p.Format)
	case err != nil:
		return nil, Brokenf("its position cannot be read (%v)", err)
	case p.Format != format, len(p.Sources) == 0, slices.Contains(slices.Collect(maps.Values(p.Sources)), nil):
		return nil, Brokenf("its position is incomplete")
	}
	return &p, nil
}

// Encode returns the value of a [Header].
func (p *Position) Encode() []byte {
	// Strings and numbers cannot fail.
	value, _ := json.Marshal(p)
	return value
}

// MaxBytes returns how long the result of Encode can get without further partitions, with a remark of this length.
func (p *Position) MaxBytes(remarkBytes int) int {
	const fixedBytes, partitionBytes, longestEscape = 160, 120, 6

	size := fixedBytes + longestEscape*(len(p.Group)+len(p.Version)+remarkBytes)
	for topic, source := range p.Sources {
		size += fixedBytes + len(topic) + partitionBytes*len(source.Partitions)
	}
	return size
}

// Offsets returns the next offset of each partition.
func (p *Position) Offsets() map[string]map[int32]int64 {
	offsets := map[string]map[int32]int64{}
	for topic, source := range p.Sources {
		offsets[topic] = map[int32]int64{}
		for id, partition := range source.Partitions {
			offsets[topic][int32(id)] = partition.Next
		}
	}
	return offsets
}

// sourcesRead counts the sources of which the table holds a record.
func (p *Position) sourcesRead() (count int) {
	for _, source := range p.Sources {
		if slices.ContainsFunc(source.Partitions, func(p Partition) bool { return p.Last != LastRecord{} }) {
			count++
		}
	}
	return count
}

// CheckSources fails unless the table holds exactly these topics, which are sorted.
func (p *Position) CheckSources(topics []string) error {
	held := slices.Sorted(maps.Keys(p.Sources))
	if slices.Equal(held, topics) {
		return nil
	}
	return &ChangedError{fmt.Errorf("it holds the records of %s, and not of %s", strings.Join(held, ", "), strings.Join(topics, ", "))}
}

// BrokenError says why a projection cannot go on from a state of its table.
type BrokenError struct{ reason string }

// Brokenf returns a [*BrokenError].
func Brokenf(format string, args ...any) error { return &BrokenError{fmt.Sprintf(format, args...)} }

// Error gives the reason.
func (e *BrokenError) Error() string { return e.reason }

// ChangedError says that a table is that of another projection.
type ChangedError struct{ Err error }

// Error gives the difference.
func (e *ChangedError) Error() string { return e.Err.Error() }

// Unwrap gives the difference.
func (e *ChangedError) Unwrap() error { return e.Err }
