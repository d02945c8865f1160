package table

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"uuid"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
)

const (
	// formatProperty numbers this package's own rules, such as the names of files. A table keeps its format,
	// so the release that has created it can still write it.
	formatProperty = "millrace.format"
	firstFormat    = "1"
	// followingFormat is that of a table that follows a captured one. A writer of the first would leave its columns null.
	followingFormat = "2"
	// sortOrderFormat is that of all new tables. Its manifests have sort_order_id, which the lower formats forbid.
	sortOrderFormat = "3"

	// versionProperty repeats the number of the version file. Another program's commit leaves it as it was.
	versionProperty = "millrace.version-file"
	// While deletionProperty is false, Iceberg's own procedures refuse to delete the table's files.
	deletionProperty = "gc.enabled"
)

// metadata is a version file. Its lists are sorted from old to new, and the last entry is the current one.
type metadata struct {
	FormatVersion      int               `json:"format-version"`
	UUID               string            `json:"table-uuid"`
	Location           string            `json:"location"`
	LastSequenceNumber int64             `json:"last-sequence-number"`
	LastUpdated        int64             `json:"last-updated-ms"`
	Properties         map[string]string `json:"properties"`

	LastColumnID    int              `json:"last-column-id"`
	CurrentSchemaID int              `json:"current-schema-id"`
	Schemas         []numberedSchema `json:"schemas"`

	DefaultSpecID      int             `json:"default-spec-id"`
	LastPartitionID    int             `json:"last-partition-id"`
	PartitionSpecs     []partitionSpec `json:"partition-specs"`
	DefaultSortOrderID int             `json:"default-sort-order-id"`
	SortOrders         json.RawMessage `json:"sort-orders"`

	CurrentSnapshotID int64                `json:"current-snapshot-id,omitempty"`
	Refs              map[string]reference `json:"refs"`
	Snapshots         []snapshot           `json:"snapshots"`
	SnapshotLog       []logEntry           `json:"snapshot-log"`
}

type numberedSchema struct {
	Type   columns.Kind    `json:"type"`
	ID     int             `json:"schema-id"`
	Fields []columns.Field `json:"fields"`
}

type partitionSpec struct {
	ID     int              `json:"spec-id"`
	Fields []partitionField `json:"fields"`
}

type partitionField struct {
	Name      string `json:"name"`
	Transform string `json:"transform"`
	SourceID  int    `json:"source-id"`
	FieldID   int    `json:"field-id"`
}

type reference struct {
	SnapshotID int64  `json:"snapshot-id"`
	Type       string `json:"type"`
}

type logEntry struct {
	SnapshotID int64 `json:"snapshot-id"`
	Timestamp  int64 `json:"timestamp-ms"`
}

type snapshot struct {
	ID             int64   `json:"snapshot-id"`
	ParentID       int64   `json:"parent-snapshot-id,omitempty"`
	SequenceNumber int64   `json:"sequence-number"`
	Timestamp      int64   `json:"timestamp-ms"`
	SchemaID       int     `json:"schema-id"`
	ManifestList   string  `json:"manifest-list"`
	Summary        summary `json:"summary"`
}

// operation is what a snapshot has done.
type operation string

const (
	appendRows   operation = "append"
	replaceFiles operation = "replace"
	// These remove rows. The first adds files with the other rows of the removed files, and the second adds none.
	overwriteRows operation = "overwrite"
	deleteRows    operation = "delete"
)

// summary is a map of strings to other programs.
type summary struct {
	Operation operation `json:"operation"`

	AddedFiles   int64 `json:"added-data-files,string"`
	AddedRows    int64 `json:"added-records,string"`
	AddedBytes   int64 `json:"added-files-size,string"`
	RemovedFiles int64 `json:"deleted-data-files,string,omitempty"`
	RemovedRows  int64 `json:"deleted-records,string,omitempty"`
	RemovedBytes int64 `json:"removed-files-size,string,omitempty"`

	Totals
	// These are always 0. Readers that see so can count rows without reading them.
	DeleteFiles     int64 `json:"total-delete-files,string"`
	PositionDeletes int64 `json:"total-position-deletes,string"`
	EqualityDeletes int64 `json:"total-equality-deletes,string"`

	// Offsets is Position.Offsets, and Gaps a list of Gap, both as JSON.
	Offsets string `json:"millrace.offsets,omitempty"`
	Gaps    string `json:"millrace.gaps,omitempty"`
	// ListBytes is the size of the manifest list, without which a store cannot read it.
	ListBytes int64 `json:"millrace.list-bytes,string"`
}

// Totals are the figures of a whole table.
type Totals struct {
	Files int64 `json:"total-data-files,string"`
	Rows  int64 `json:"total-records,string"`
	Bytes int64 `json:"total-files-size,string"`
	// BadRows have a kafka_error.
	BadRows int64 `json:"millrace.total-bad-records,string,omitempty"`
	// SkippedOffsets is the sum of all gaps. It outlives the snapshots that list them.
	SkippedOffsets int64 `json:"millrace.total-skipped-offsets,string,omitempty"`
	// LastGapAt is the time of the last commit with a gap, in milliseconds since 1970.
	LastGapAt int64 `json:"millrace.last-gap-ms,string,omitempty"`
	// LastBadRowAt is the same for a bad row.
	LastBadRowAt int64 `json:"millrace.last-bad-record-ms,string,omitempty"`
	// ErasedRows is how many rows erasures have removed.
	ErasedRows int64 `json:"millrace.total-erased-records,string,omitempty"`
	// ErasedThrough is the mark of the last order whose rows the table lacks.
	ErasedThrough string `json:"millrace.erased-through,omitempty"`
}

// current returns nil for a table that has had no commit of rows.
func (m *metadata) current() *snapshot {
	if len(m.Snapshots) == 0 {
		return nil
	}
	return &m.Snapshots[len(m.Snapshots)-1]
}

func (m *metadata) currentSchema() numberedSchema { return m.Schemas[len(m.Schemas)-1] }

func (m *metadata) totals() Totals {
	if m.current() == nil {
		return Totals{}
	}
	return m.current().Summary.Totals
}

func (m *metadata) encode() ([]byte, error) { return json.Marshal(m) }

// parseMetadata reads a version file, and refuses one that this package has not written.
func parseMetadata(data []byte, version int64) (*metadata, error) {
	// Another program's file may have types and fields that metadata cannot hold.
	var head struct {
		Properties map[string]string `json:"properties"`
	}
	if err := json.Unmarshal(data, &head); err != nil {
		return nil, damaged(versionName(version), err)
	}
	if err := checkAuthor(head.Properties, version); err != nil {
		return nil, err
	}

	m := new(metadata)
	if err := json.Unmarshal(data, m); err != nil {
		return nil, damaged(versionName(version), err)
	}
	if err := m.validate(); err != nil {
		return nil, damaged(versionName(version), err)
	}
	return m, nil
}

// checkAuthor fails unless a version's properties show that it is a commit of this package.
func checkAuthor(properties map[string]string, version int64) error {
	lastOwn, err := strconv.ParseInt(properties[versionProperty], 10, 64)

	switch {
	case err != nil, lastOwn > version:
		return foreignData(versionName(version))
	case !slices.Contains([]string{firstFormat, followingFormat, sortOrderFormat}, properties[formatProperty]):
		return errors.New("a later release of Millrace has written the table; upgrade this instance")
	case lastOwn < version && properties[deletionProperty] != "false":
		// That program's version may be the only one that can still be read.
		return fmt.Errorf("%w: another program has changed the table, and may have deleted files of it; choose an empty location", errForeignData)
	case lastOwn < version:
		return fmt.Errorf("%w: another program has changed the table, which others may only read; to undo that, move the version files "+
			"after %s and all metadata/.*.crc elsewhere, and restart the connector; or choose an empty location", errForeignData, versionName(lastOwn))
	}
	return nil
}

// validate checks what the rest of the package takes for granted.
func (m *metadata) validate() error {
	var lastSnapshotID int64
	if m.current() != nil {
		lastSnapshotID = m.current().ID
	}

	_, invalidUUID := uuid.Parse(m.UUID)

	switch {
	case invalidUUID != nil:
		return errors.New("table-uuid is no UUID")
	case len(m.Schemas) == 0 || m.currentSchema().ID != m.CurrentSchemaID:
		return errors.New("the current schema is not the last")
	case len(m.PartitionSpecs) != 1:
		return errors.New("it has not exactly one partition spec")
	case m.CurrentSnapshotID != lastSnapshotID:
		return errors.New("the current snapshot is not the last")
	}
	return nil
}
