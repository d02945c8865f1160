package table

import (
	"encoding/json"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
	"uuid"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
)

// This file derives each version from the one before it, without I/O.

const (
	// dayFieldID and dayFieldName are those of the only partition field, here and in manifest.avsc.
	dayFieldID   = 1000
	dayFieldName = columns.TimestampName + "_day"

	// maxClockLead is how far a snapshot's time may lie ahead before it counts as wrong.
	maxClockLead = time.Hour

	// maxSnapshots bounds a version file also when a long backlog commits far more often than the interval.
	maxSnapshots = 30_000
	// maxOldOffsetsBytes is the size up to which a replaced snapshot keeps its offsets: about 60 partitions.
	// With 1,000, each commit would otherwise write megabytes, and each query read them.
	maxOldOffsetsBytes = 1 << 10
)

// firstMetadata returns the version 1 of a table.
func firstMetadata(location string, schema *columns.Schema, start Position, now time.Time) *metadata {
	properties := start.properties()
	properties[formatProperty] = sortOrderFormat
	properties[versionProperty] = "1"
	properties[startProperty] = asJSON(start.Offsets)
	properties[deletionProperty] = "false"

	timestamp, _ := schema.Column(columns.TimestampName)
	byDay := partitionField{Name: dayFieldName, Transform: "day", SourceID: timestamp.ID, FieldID: dayFieldID}

	return &metadata{
		FormatVersion:   2,
		UUID:            uuid.NewV4().String(),
		Location:        location,
		LastUpdated:     now.UnixMilli(),
		Properties:      properties,
		LastColumnID:    schema.LastID(),
		Schemas:         []numberedSchema{{Type: columns.Struct, Fields: schema.Fields}},
		LastPartitionID: dayFieldID,
		PartitionSpecs:  []partitionSpec{{Fields: []partitionField{byDay}}},
		SortOrders:      json.RawMessage(`[{"order-id":0,"fields":[]}]`),
		Refs:            map[string]reference{},
		Snapshots:       []snapshot{},
		SnapshotLog:     []logEntry{},
	}
}

// successor returns the given version, which follows m, with a new snapshot that lacks its manifest list.
func (m *metadata) successor(version int64, schema *columns.Schema, position Position, done summary, now time.Time) *metadata {
	next := *m
	next.Schemas = slices.Clone(m.Schemas)
	next.Snapshots = slices.Clone(m.Snapshots)

	next.Properties = maps.Clone(m.Properties)
	maps.Copy(next.Properties, position.properties())
	next.Properties[versionProperty] = strconv.FormatInt(version, 10)

	next.setSchema(schema)
	next.setTime(now)

	done.Offsets = asJSON(position.Offsets)
	next.addSnapshot(done)
	return &next
}

func (m *metadata) setSchema(schema *columns.Schema) {
	if schema.Equal(&columns.Schema{Fields: m.currentSchema().Fields}) {
		return
	}

	m.CurrentSchemaID++
	m.LastColumnID = schema.LastID()
	m.Schemas = append(m.Schemas, numberedSchema{Type: columns.Struct, ID: m.CurrentSchemaID, Fields: schema.Fields})
}

// setTime dates the version after all its snapshots, since readers refuse a log that is out of order.
func (m *metadata) setTime(now time.Time) {
	if m.LastUpdated > now.Add(maxClockLead).UnixMilli() {
		// A writer's clock was far ahead. With its times, no snapshot would expire until they have come.
		m.LastUpdated = now.UnixMilli()
		for i := range m.Snapshots {
			m.Snapshots[i].Timestamp = min(m.Snapshots[i].Timestamp, m.LastUpdated)
		}
	}

	m.LastUpdated = max(now.UnixMilli(), m.LastUpdated+1)
}

func (m *metadata) addSnapshot(done summary) {
	if replaced := m.current(); replaced != nil && len(replaced.Summary.Offsets) > maxOldOffsetsBytes {
		replaced.Summary.Offsets = ""
	}

	m.LastSequenceNumber++
	added := snapshot{
		ID:             1 + rand.Int64N(math.MaxInt64),
		ParentID:       m.CurrentSnapshotID,
		SequenceNumber: m.LastSequenceNumber,
		Timestamp:      m.LastUpdated,
		SchemaID:       m.CurrentSchemaID,
		Summary:        done,
	}

	m.Snapshots = append(m.Snapshots, added)
	m.CurrentSnapshotID = added.ID
	m.Refs = map[string]reference{"main": {SnapshotID: added.ID, Type: "branch"}}
}

// expiry is a snapshot that was dropped, and the one that had replaced it.
type expiry struct{ dropped, successor snapshot }

// retainSince drops the snapshots that were replaced before a time, with the schemas that only they had.
func (m *metadata) retainSince(limit time.Time) (expired []expiry) {
	for len(m.Snapshots) > 1 {
		replacedAt := m.Snapshots[1].Timestamp
		if replacedAt >= limit.UnixMilli() && len(m.Snapshots) <= maxSnapshots {
			break
		}

		expired = append(expired, expiry{dropped: m.Snapshots[0], successor: m.Snapshots[1]})
		m.Snapshots = m.Snapshots[1:]
	}

	oldestUsed := m.Snapshots[0].SchemaID
	m.Schemas = slices.DeleteFunc(m.Schemas, func(s numberedSchema) bool { return s.ID < oldestUsed })
	return expired
}

func logOf(snapshots []snapshot) []logEntry {
	log := make([]logEntry, len(snapshots))
	for i, s := range snapshots {
		log[i] = logEntry{SnapshotID: s.ID, Timestamp: s.Timestamp}
	}
	return log
}

// summarize returns what a snapshot does to a table that has the given totals.
func summarize(kind operation, before Totals, added []dataFile, removed []smallFile) summary {
	s := summary{Operation: kind, Totals: before, AddedFiles: int64(len(added)), RemovedFiles: int64(len(removed))}
	for _, file := range added {
		s.AddedRows += file.Rows
		s.AddedBytes += file.Size
	}
	for _, file := range removed {
		s.RemovedRows += file.rows
		s.RemovedBytes += file.size
	}

	s.Files += s.AddedFiles - s.RemovedFiles
	s.Rows += s.AddedRows - s.RemovedRows
	s.Bytes += s.AddedBytes - s.RemovedBytes
	return s
}
