package table

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"

	"github.com/millrace/millrace/internal/ops/logreader"
)

// The properties that hold a position, but for its offsets, which are in each snapshot.
const (
	topicProperty       = "millrace.topic"
	topicIDProperty     = "millrace.topic-id"
	lastRecordsProperty = "millrace.last-records"
	followedProperty    = "millrace.followed"
	compactionProperty  = "millrace.compaction"
	// startProperty has the offsets at which the table began. They count until it has a snapshot.
	startProperty = "millrace.start-offsets"
)

// Position is how far a table holds its topic. The table has the only copy of it.
type Position struct {
	Topic, TopicID string
	// Offsets has the next offset of each partition. It is 0 for a partition that is not in it.
	Offsets map[int32]int64
	// LastRecords has the last record that became a row, for each partition that has had one.
	LastRecords map[int32]LastRecord
	// Followed is what the table knows of the captured table that it follows, or "" if it follows none.
	Followed string
	Compaction
}

// Compaction tells whether the table has kept ahead of its topic's compaction. All times are in milliseconds
// since 1970, or 0 for none.
type Compaction struct {
	// CaughtUpAt is a time at which the topic had no record beyond the position, or else when the reading began.
	CaughtUpAt    int64         `json:"caught-up-ms"`
	MissedDeletes MissedDeletes `json:"missed-deletes,omitzero"`
}

// MissedDeletes says that tombstones from some time on may have been removed before they were read.
type MissedDeletes struct {
	Since     int64 `json:"since-ms"`
	NoticedAt int64 `json:"noticed-ms"`
}

// LastRecord identifies a record, so that a topic which has another one at its offset is noticed.
type LastRecord = logreader.LastRecord

// Gap is the offsets from From to before To, which the topic had deleted before they were read.
type Gap struct {
	Partition int32 `json:"partition"`
	From      int64 `json:"from"`
	To        int64 `json:"to"`
}

// Clone returns a copy with maps of its own, which are not nil.
func (p Position) Clone() Position {
	clone := Position{Topic: p.Topic, TopicID: p.TopicID, Offsets: map[int32]int64{}, LastRecords: map[int32]LastRecord{}}
	clone.Followed = p.Followed
	clone.Compaction = p.Compaction
	maps.Copy(clone.Offsets, p.Offsets)
	maps.Copy(clone.LastRecords, p.LastRecords)
	return clone
}

// In returns the same position in a topic, which is its own or a copy with the same offsets.
func (p Position) In(topic, topicID string) Position {
	moved := p.Clone()
	moved.Topic = topic
	moved.TopicID = topicID

	for partition, last := range moved.LastRecords {
		if last.IsErased && topicID != p.TopicID {
			// A copy has terms of its own, so any record at that offset passes for the erased one.
			moved.NoteErased(partition, last.Offset, math.MaxInt32)
		}
	}
	return moved
}

// NoteErased drops the checksum of a partition's last record, if that is the one which an order with a term has chosen.
func (p Position) NoteErased(partition int32, offset int64, term int32) {
	if last, exists := p.LastRecords[partition]; exists && last.Offset == offset {
		p.LastRecords[partition] = LastRecord{Offset: offset, IsErased: true, Term: term}
	}
}

// properties returns the part of a position that only the newest version needs.
func (p Position) properties() map[string]string {
	properties := map[string]string{topicProperty: p.Topic, topicIDProperty: p.TopicID, lastRecordsProperty: asJSON(p.LastRecords)}
	properties[compactionProperty] = asJSON(p.Compaction)
	if p.Followed != "" {
		properties[followedProperty] = p.Followed
	}
	return properties
}

func (m *metadata) position() (Position, error) {
	p := Position{Topic: m.Properties[topicProperty], TopicID: m.Properties[topicIDProperty], Followed: m.Properties[followedProperty]}

	offsets := m.Properties[startProperty]
	if current := m.current(); current != nil {
		offsets = current.Summary.Offsets
	}

	if err := json.Unmarshal([]byte(offsets), &p.Offsets); err != nil {
		return Position{}, fmt.Errorf("its offsets: %w", err)
	}
	if err := json.Unmarshal([]byte(m.Properties[lastRecordsProperty]), &p.LastRecords); err != nil {
		return Position{}, fmt.Errorf("%s: %w", lastRecordsProperty, err)
	}

	// A stored table may lack this property.
	compaction := cmp.Or(m.Properties[compactionProperty], "{}")
	if err := json.Unmarshal([]byte(compaction), &p.Compaction); err != nil {
		return Position{}, fmt.Errorf("%s: %w", compactionProperty, err)
	}
	return p, nil
}

// asJSON encodes a value of strings and integers, which cannot fail.
func asJSON(value any) string {
	data, _ := json.Marshal(value)
	return string(data)
}
