package metadb

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"hash/crc64"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// A snapshot is a directory snapshots/TERM-INDEX-TIME, as raft writes it. Its meta.json has the
// CRC64 of its state.bin, and no checksum of its own, though it says who the voters are. So
// state.bin begins with a label, an envelope of segment.FormatMetadata2 with the body
//
//	owner   8    of the directory
//	CRC32C  4    of index (8) | term (8) | configuration's index (8) | configuration
//	             in raft's encoding
//
// In segment.FormatMetadata1 it begins with the state, and so with v1Magic.
const (
	v1Magic = "MRMETA"
	// retainSnapshots is how many stay on disk: the one before the newest may still be sent.
	retainSnapshots = 2
)

// snapshots is a raft.SnapshotStore.
type snapshots struct{ db *DB }

// Snapshots returns the directory's snapshots.
func (db *DB) Snapshots() raft.SnapshotStore { return snapshots{db} }

func (s snapshots) dir() string { return filepath.Join(s.db.dir, "snapshots") }

func (s snapshots) label(m *raft.SnapshotMeta) []byte {
	var described, e segment.Encoder
	described.Uint64(m.Index)
	described.Uint64(m.Term)
	described.Uint64(m.ConfigurationIndex)
	described.Raw(raft.EncodeConfiguration(m.Configuration))
	e.Uint64(s.db.owner())
	e.Uint32(crc32.Checksum(described.Body(), castagnoli))
	return segment.Wrap(segment.FormatMetadata2, e.Body())
}

// rankOf is term, index and time in the name of a finished snapshot, zeros for any other name.
func rankOf(id string) []uint64 {
	rank := make([]uint64, 3)
	if _, err := fmt.Sscanf(id+"\n", "%d-%d-%d\n", &rank[0], &rank[1], &rank[2]); err != nil {
		clear(rank)
	}
	return rank
}

func indexOf(id string) uint64 { return rankOf(id)[1] }

// ids names the snapshots, the newest first. The term decides, as it does when raft removes old
// ones: after a recovery of the metadata, a higher index may be of the history that was given up.
func (s snapshots) ids() ([]string, error) {
	ids, err := s.db.fs.List(s.dir())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	ids = slices.DeleteFunc(ids, func(id string) bool { return indexOf(id) == 0 })
	slices.SortFunc(ids, func(a, b string) int { return slices.Compare(rankOf(b), rankOf(a)) })
	return ids, nil
}

// newest verifies the newest snapshot, and that some snapshot reaches index least. It returns the
// newest one's index, or 0 if there is none. The previous snapshot is no substitute: below a
// snapshot that a leader sent, the log may have entries that were never committed, and lack some
// that were acknowledged.
func (s snapshots) newest(least uint64) (index uint64, err error) {
	ids, err := s.ids()
	if len(ids) > 0 {
		index = indexOf(ids[0])
		_, _, err = s.Open(ids[0])
	}
	if err == nil && least > 0 && !slices.ContainsFunc(ids, func(id string) bool { return indexOf(id) >= least }) {
		err = &DamageError{s.dir(), fmt.Errorf("the snapshot of entry %d is missing", least)}
	}
	return index, err
}

// List implements raft.SnapshotStore. It leaves out those that are corrupt.
func (s snapshots) List() ([]*raft.SnapshotMeta, error) {
	ids, err := s.ids()
	var list []*raft.SnapshotMeta
	for _, id := range ids {
		if m, _, err := s.Open(id); err == nil {
			list = append(list, m)
		} else if !errors.As(err, new(*DamageError)) {
			return nil, err
		}
	}
	return list, err
}

// Open implements raft.SnapshotStore. The state is checked, and in memory: it need not be closed.
func (s snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	var m struct {
		raft.SnapshotMeta
		CRC []byte
	}
	metaPath, statePath := filepath.Join(s.dir(), id, "meta.json"), filepath.Join(s.dir(), id, "state.bin")
	text, err := vfs.ReadFile(s.db.fs, metaPath, segment.MaxMetadataSize)
	if err == nil {
		err = json.Unmarshal(text, &m)
	}
	if err == nil && (m.Version != 1 || m.ID != id || !strings.HasPrefix(id, fmt.Sprintf("%d-%d-", m.Term, m.Index))) {
		err = errors.New("it describes another snapshot")
	}
	if err != nil {
		return nil, nil, asDamage(metaPath, err)
	}
	state, err := vfs.ReadFile(s.db.fs, statePath, maxFileSize)
	if err == nil && !bytes.Equal(m.CRC, binary.BigEndian.AppendUint64(nil, crc64.Checksum(state, crc64.MakeTable(crc64.ECMA)))) {
		err = errors.New("it has not the checksum that meta.json says")
	}
	if err != nil {
		return nil, nil, asDamage(statePath, err)
	}
	state, labelled := bytes.CutPrefix(state, s.label(&m.SnapshotMeta))
	if !labelled && !bytes.HasPrefix(state, []byte(v1Magic)) {
		return nil, nil, &DamageError{metaPath, errors.New("it was changed, or the snapshot is that of another node")}
	}
	m.Size = int64(len(state))
	return &m.SnapshotMeta, io.NopCloser(bytes.NewReader(state)), nil
}

// Create implements raft.SnapshotStore.
func (s snapshots) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	if s.db.files == nil {
		return nil, errNotOpen
	}
	if err := s.checkDir(); err != nil {
		return nil, err
	}
	file, err := s.db.files.Create(version, index, term, members, membersIndex, trans)
	if err != nil {
		return nil, err
	}
	label := s.label(&raft.SnapshotMeta{Index: index, Term: term, Configuration: members, ConfigurationIndex: membersIndex})
	begun := &sink{SnapshotSink: file, db: s.db}
	if _, err := begun.Write(label); err != nil {
		return nil, errors.Join(err, begun.Cancel())
	}
	return begun, nil
}

// checkDir must precede each change that raft makes to the snapshots. Raft uses package os, so the
// broker's file system could not otherwise refuse a directory that has become another.
func (s snapshots) checkDir() error {
	_, err := s.ids()
	return err
}

// sink updates the witness once a snapshot is durable.
type sink struct {
	raft.SnapshotSink
	db    *DB
	ended bool // from then on raft's Close succeeds, whatever became of the snapshot
}

// Cancel implements raft.SnapshotSink.
func (s *sink) Cancel() error {
	s.ended = true
	return s.end(s.SnapshotSink.Cancel)
}

// end calls raft's Cancel or Close. Both remove files by their paths.
func (s *sink) end(call func() error) error {
	if err := (snapshots{s.db}).checkDir(); err != nil {
		return s.tidy(err) // the garbage collector closes raft's file
	}
	return s.tidy(call())
}

// tidy removes the unfinished directory after an error. Raft would leave it forever, and on a
// nearly full volume each attempt would keep whatever space it found.
func (s *sink) tidy(err error) error {
	if err == nil {
		return nil
	}
	return errors.Join(err, s.db.fs.RemoveAll(filepath.Join(snapshots{s.db}.dir(), s.ID()+".tmp")))
}

// Close implements raft.SnapshotSink.
func (s *sink) Close() error {
	ended := s.ended
	s.ended = true
	if err := s.end(s.SnapshotSink.Close); err != nil || ended {
		return err
	}
	s.db.writing.Lock()
	defer s.db.writing.Unlock()
	s.db.mark.Snapshot = max(s.db.mark.Snapshot, indexOf(s.ID()))
	if ids, _ := (snapshots{s.db}).ids(); len(ids) > 0 { // the newest need not be the highest
		s.db.mark.Snapshot = min(s.db.mark.Snapshot, indexOf(ids[0]))
	}
	return s.db.updateWitness()
}
