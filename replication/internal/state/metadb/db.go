package metadb

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/millrace/millrace/internal/unsynced"
	"github.com/millrace/millrace/replication/internal/state/witness"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// DB is a raft.LogStore and a raft.StableStore. All methods may be called concurrently; what they
// write is durable on return.
type DB struct {
	fs    vfs.FS
	dir   string
	files *raft.FileSnapshotStore // nil after Read

	writing sync.Mutex            // held over a transaction, and before mu; guards what follows
	bolt    *raftboltdb.BoltStore // nil after Read, Close and a panic
	summed  bool                  // the file has segment.FormatMetadata2
	mark    witness.Mark          // Writes is the number of bbolt's last transaction

	mu      sync.RWMutex // what follows is changed under both locks
	entries []*raft.Log  // ascending; a snapshot that was installed leaves a gap
	values  map[string]string
}

var errNotOpen = errors.New("the metadata store is not open for writing")

// Open opens a directory, which must be on the real file system, and fails like Read. If raft.db is
// missing or empty, it creates a new one. The caller makes the names in the directory durable.
func Open(fsys vfs.FS, dir string) (db *DB, err error) {
	path := filepath.Join(dir, FileName)
	if info, err := fsys.Stat(path); errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 {
		db = &DB{fs: fsys, dir: dir, values: map[string]string{}, mark: witness.Mark{Writes: 1}}
	} else if db, err = Read(fsys, dir); err != nil {
		return nil, err
	}
	// The log and the snapshots hold the verifiers of passwords. A volume that has no modes, or a
	// directory of another owner, stays as its operator has made it.
	_ = os.Chmod(dir, 0o700)
	if db.files, err = raft.NewFileSnapshotStoreWithLogger(dir, retainSnapshots, hclog.NewNullLogger()); err != nil {
		return nil, err
	}

	// bbolt goes around the file system, so it must be told if that syncs nothing.
	noSync := unsynced.Is(fsys)
	db.bolt, err = raftboltdb.New(raftboltdb.Options{
		Path:                    path,
		BoltOptions:             &bbolt.Options{Timeout: time.Second, FreelistType: bbolt.FreelistMapType, NoGrowSync: noSync},
		NoSync:                  noSync,
		MsgpackUseNewTimeFormat: true,
	})
	if err != nil {
		return nil, err
	}
	db.mark.Writes++ // raft-boltdb runs a transaction to create its buckets
	return db, nil
}

// Close releases the file.
func (db *DB) Close() error {
	db.writing.Lock()
	defer db.writing.Unlock()
	bolt := db.bolt
	if db.bolt = nil; bolt == nil {
		return nil
	}
	return bolt.Close()
}

func (db *DB) witnessPath() string { return filepath.Join(filepath.Dir(db.dir), WitnessName) }

// owner returns a hash of the value of IdentityKey.
func (db *DB) owner() uint64 {
	identity, _ := db.Get([]byte(IdentityKey))
	sum := fnv.New64a()
	sum.Write(identity)
	return sum.Sum64()
}

// write runs a transaction, makes the same change in memory, and updates the witness.
func (db *DB) write(transaction func() error, remember func()) error {
	db.writing.Lock()
	defer db.writing.Unlock()
	if err := db.addSums(); err != nil {
		return err
	}
	if err := db.commit(transaction); err != nil {
		return err
	}
	db.mu.Lock()
	remember()
	db.mu.Unlock()
	return db.updateWitness()
}

func (db *DB) updateWitness() error {
	db.mark.Owner = db.owner()
	return witness.Write(db.fs, db.witnessPath(), db.mark)
}

// addSums converts the file to segment.FormatMetadata2. An empty file needs no conversion.
func (db *DB) addSums() error {
	if !db.summed && len(db.entries)+len(db.values) > 0 {
		if err := db.commit(func() error { return db.bolt.StoreLogs(withSums(db.entries)) }); err != nil {
			return err
		}
		if err := db.commit(func() error { return db.bolt.Set([]byte(valuesKey), encodeValues(db.values)) }); err != nil {
			return err
		}
	}
	db.summed = true
	return nil
}

// commit runs one transaction. If the file was truncated or corrupted since it was read, bbolt
// faults or panics, perhaps with its locks held. It is then never called again, not even to close
// it.
func (db *DB) commit(transaction func() error) (err error) {
	if db.bolt == nil {
		return errNotOpen
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			db.bolt, err = nil, &DamageError{filepath.Join(db.dir, FileName), fmt.Errorf("it was damaged while it was open: %v", cause)}
		}
	}()
	if err = transaction(); err == nil {
		db.mark.Writes++
	}
	return err
}

// find returns the position of an entry in entries, or of the next one.
func (db *DB) find(index uint64) (int, bool) {
	return slices.BinarySearchFunc(db.entries, index, func(e *raft.Log, index uint64) int { return cmp.Compare(e.Index, index) })
}

// FirstIndex implements raft.LogStore.
func (db *DB) FirstIndex() (uint64, error) {
	db.mu.RLock()
	defer db.mu.RUnlock()
	if len(db.entries) == 0 {
		return 0, nil
	}
	return db.entries[0].Index, nil
}

// LastIndex implements raft.LogStore.
func (db *DB) LastIndex() (uint64, error) {
	db.mu.RLock()
	defer db.mu.RUnlock()
	if len(db.entries) == 0 {
		return 0, nil
	}
	return db.entries[len(db.entries)-1].Index, nil
}

// GetLog implements raft.LogStore. The entry's bytes must not be changed.
func (db *DB) GetLog(index uint64, into *raft.Log) error {
	db.mu.RLock()
	defer db.mu.RUnlock()
	at, found := db.find(index)
	if !found {
		return raft.ErrLogNotFound
	}
	*into = *db.entries[at]
	return nil
}

// StoreLog implements raft.LogStore.
func (db *DB) StoreLog(entry *raft.Log) error { return db.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (db *DB) StoreLogs(entries []*raft.Log) error {
	return db.write(func() error { return db.bolt.StoreLogs(withSums(entries)) }, func() {
		for _, entry := range entries {
			kept := new(*entry) // its bytes may be a part of a large request
			kept.Data, kept.Extensions = bytes.Clone(entry.Data), bytes.Clone(entry.Extensions)
			if at, found := db.find(entry.Index); found {
				db.entries[at] = kept
			} else {
				db.entries = slices.Insert(db.entries, at, kept)
			}
		}
	})
}

// DeleteRange implements raft.LogStore.
func (db *DB) DeleteRange(first, last uint64) error {
	return db.write(func() error { return db.bolt.DeleteRange(first, last) }, func() {
		db.entries = slices.DeleteFunc(db.entries, func(e *raft.Log) bool { return first <= e.Index && e.Index <= last })
	})
}

// Set implements raft.StableStore.
func (db *DB) Set(key, value []byte) error {
	var values map[string]string
	return db.write(func() error {
		values = maps.Clone(db.values)
		values[string(key)] = string(value)
		return db.bolt.Set([]byte(valuesKey), encodeValues(values))
	}, func() { db.values = values })
}

// Get implements raft.StableStore.
func (db *DB) Get(key []byte) ([]byte, error) {
	db.mu.RLock()
	defer db.mu.RUnlock()
	value, found := db.values[string(key)]
	if !found {
		return nil, raftboltdb.ErrKeyNotFound
	}
	return []byte(value), nil
}

// SetUint64 implements raft.StableStore.
func (db *DB) SetUint64(key []byte, value uint64) error {
	return db.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

// GetUint64 implements raft.StableStore.
func (db *DB) GetUint64(key []byte) (uint64, error) {
	value, err := db.Get(key)
	if err != nil {
		return 0, err
	}
	d := segment.NewDecoder(value)
	return d.Uint64(), d.Finish()
}
