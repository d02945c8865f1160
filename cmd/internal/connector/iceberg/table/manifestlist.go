package table

import (
	"context"
	"encoding/binary"
	"strconv"
)

// manifestFile is one manifest in a snapshot's list.
type manifestFile struct {
	Path string `avro:"manifest_path"`
	Size int64  `avro:"manifest_length"`
	// These are always 0: there is one partition spec, and no manifest of deletes.
	SpecID  int32 `avro:"partition_spec_id"`
	Content int32 `avro:"content"`

	SnapshotID        int64 `avro:"added_snapshot_id"`
	SequenceNumber    int64 `avro:"sequence_number"`
	MinSequenceNumber int64 `avro:"min_sequence_number"`

	AddedFiles    int32 `avro:"added_files_count"`
	ExistingFiles int32 `avro:"existing_files_count"`
	DeletedFiles  int32 `avro:"deleted_files_count"`
	AddedRows     int64 `avro:"added_rows_count"`
	ExistingRows  int64 `avro:"existing_rows_count"`
	DeletedRows   int64 `avro:"deleted_rows_count"`

	Partitions []partitionRange `avro:"partitions"`
}

func (m manifestFile) ref() fileRef { return fileRef{m.Path, m.Size} }

// partitionRange is the first and the last day of a manifest's files.
type partitionRange struct {
	ContainsNull bool   `avro:"contains_null"`
	ContainsNaN  bool   `avro:"contains_nan"`
	Lower        []byte `avro:"lower_bound"`
	Upper        []byte `avro:"upper_bound"`
}

// describeManifest returns what a list says of a manifest that a snapshot has written, and that is not empty.
func describeManifest(path string, size int, writer *snapshot, entries []manifestEntry) manifestFile {
	m := manifestFile{
		Path:              path,
		Size:              int64(size),
		SnapshotID:        writer.ID,
		SequenceNumber:    writer.SequenceNumber,
		MinSequenceNumber: writer.SequenceNumber,
	}

	firstDay := entries[0].File.Partition.Day
	lastDay := firstDay
	for _, entry := range entries {
		firstDay = min(firstDay, entry.File.Partition.Day)
		lastDay = max(lastDay, entry.File.Partition.Day)

		switch entry.Status {
		case statusAdded:
			m.AddedFiles++
			m.AddedRows += entry.File.Rows
		case statusExisting:
			m.ExistingFiles++
			m.ExistingRows += entry.File.Rows
			m.MinSequenceNumber = min(m.MinSequenceNumber, entry.SequenceNumber)
		case statusDeleted:
			m.DeletedFiles++
			m.DeletedRows += entry.File.Rows
		}
	}

	m.Partitions = []partitionRange{{Lower: encodeDay(firstDay), Upper: encodeDay(lastDay)}}
	return m
}

func encodeDay(day int32) []byte { return binary.LittleEndian.AppendUint32(nil, uint32(day)) }

func encodeManifestList(s *snapshot, manifests []manifestFile) ([]byte, error) {
	header := map[string]string{
		"snapshot-id":     strconv.FormatInt(s.ID, 10),
		"sequence-number": strconv.FormatInt(s.SequenceNumber, 10),
	}
	if s.ParentID != 0 {
		header["parent-snapshot-id"] = strconv.FormatInt(s.ParentID, 10)
	}
	return encodeAvro(listSchema(), header, manifests)
}

func (t *Table) readManifestList(ctx context.Context, s *snapshot) (manifests []manifestFile, err error) {
	data, err := t.readVerified(ctx, fileRef{s.ManifestList, s.Summary.ListBytes})
	if err != nil {
		return nil, err
	}

	err = decodeAvro(data, func(m manifestFile) { manifests = append(manifests, m) })
	if err != nil {
		return nil, damaged(t.nameOf(s.ManifestList), err)
	}
	return manifests, nil
}
