package follow

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/internal/connector/captured"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/source"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/table"
)

// The kafka_partition of the rows that are no records.
const (
	// ResetPartition is that of a reset row, which says that all rows before its time are obsolete.
	ResetPartition = -1
	// versionPartition is that of a version row, which makes each view fail whose version is below its offset.
	versionPartition = -2
)

const (
	deletedUnread = "has had records that its topic deleted before they were read"
	unfitValue    = "has had a value that its column cannot hold, so first correct what kafka_error names"
	missedDeletes = "may have had deletes that compaction removed before they were read, so first raise its topic's delete.retention.ms"
	strayRecord   = "has had a record of another producer in its topic"
	brokersTime   = "has records with the brokers' timestamps, so first set its topic's message.timestamp.type to CreateTime"
)

// state is stored with each commit. Its methods do no I/O.
type state struct {
	// Description is the last one that the table has caught up with. It has no columns before the first.
	Description captured.Description `json:"description"`
	// Oldest is the time of the oldest row, or 0.
	Oldest captured.Clock `json:"oldest,omitempty"`
	// ViewVersion counts the descriptions that have made the earlier views wrong.
	ViewVersion int64 `json:"view_version,omitempty"`

	// Mismatch is the first between the topic and the table. It ends when all up to MismatchThrough is obsolete.
	Mismatch        captured.Mismatch `json:"mismatch,omitzero"`
	MismatchThrough captured.Clock    `json:"mismatch_through,omitempty"`
}

// Start returns the position of a new table that follows a captured one.
func Start(start table.Position, now time.Time) table.Position {
	var s state
	for _, offset := range start.Offsets {
		if offset > 0 {
			s.noteMismatch(deletedUnread, captured.ClockOf(now))
		}
	}

	start.Followed = s.encode()
	return start
}

func (s *state) encode() string {
	data, _ := json.Marshal(s) // texts and whole numbers cannot fail
	return string(data)
}

func (s *state) noteMismatch(reason string, at captured.Clock) {
	s.Mismatch = cmp.Or(s.Mismatch, captured.Mismatch{NoticedAt: at, Reason: reason})
	s.MismatchThrough = max(s.MismatchThrough, at)
}

// noteMissedDeletes takes the table's last ones, unless a snapshot has repaired them.
func (s *state) noteMissedDeletes(missed table.MissedDeletes) {
	if at := captured.Clock(missed.NoticedAt); at > s.Description.ObsoleteBefore {
		s.noteMismatch(missedDeletes, at)
	}
}

// notePage takes a page that the table is about to get, and returns the time of its newest record.
func (s *state) notePage(page source.Page, now time.Time) (newest captured.Clock) {
	const appendTime = 1

	if page.Gap != nil {
		s.noteMismatch(deletedUnread, captured.ClockOf(now))
	}

	for _, record := range page.Records {
		// A stray record can have the time 0, which in Oldest would mean that there is no row.
		at := max(captured.ClockOf(record.Timestamp), 1)
		s.Oldest = min(cmp.Or(s.Oldest, at), at)
		newest = max(newest, at)

		// The capture writes only within transactions.
		if !record.Attrs.IsTransactional() {
			s.noteMismatch(strayRecord, at)
		}
		if record.Attrs.TimestampType() == appendTime {
			s.noteMismatch(brokersTime, at)
		}
	}
	return newest
}

// outdateViews returns the record for a version row, unless the table still has each column of the views so far.
func (s *state) outdateViews(present []captured.Column, now time.Time) *kgo.Record {
	isGone := func(earlier captured.Column) bool {
		index := slices.IndexFunc(present, earlier.IsLike)
		return index < 0 || present[index].Placeholder != earlier.Placeholder
	}
	if !slices.ContainsFunc(s.Description.Columns, isGone) {
		return nil
	}

	s.ViewVersion++
	return &kgo.Record{Partition: versionPartition, Offset: s.ViewVersion, Timestamp: now}
}

// adopt takes a description whose records the table has. It returns the record for a reset row, if one is needed.
func (s *state) adopt(d captured.Description) (reset *kgo.Record) {
	isNew := d.ObsoleteBefore > s.Description.ObsoleteBefore
	s.Description = d

	if s.MismatchThrough < d.ObsoleteBefore {
		s.Mismatch = captured.Mismatch{}
	}

	hasOlderRows := s.Oldest != 0 && s.Oldest < d.ObsoleteBefore
	if !isNew || !hasOlderRows {
		return nil
	}

	// This offset is unique, and puts the row before the records of the same millisecond.
	offset := -int64(d.ObsoleteBefore)
	return &kgo.Record{Partition: ResetPartition, Offset: offset, Timestamp: d.ObsoleteBefore.Time()}
}
