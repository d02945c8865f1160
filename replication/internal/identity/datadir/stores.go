package datadir

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/state/metadb"
	"github.com/millrace/millrace/segment/vfs"
)

// StoreIdentity names the owner of the metadata stores. It is written before any of Raft's data, so
// stores without it never took part in the group.
type StoreIdentity struct {
	Cluster     string    `json:"cluster"`
	Node        int32     `json:"node"`
	Incarnation HexNumber `json:"incarnation"`
	// Founders is the number of initial brokers, in the stores of the node that writes
	// metadata.BootstrapCluster. It is 0 in all others.
	Founders int `json:"founders,omitempty"`
}

// WriteIdentity durably stamps new stores with their owner.
func WriteIdentity(stores MetaStores, identity StoreIdentity) error {
	text, err := json.Marshal(identity)
	if err != nil {
		return err
	}
	return stores.Set([]byte(metadb.IdentityKey), text)
}

// ReadIdentity reads the identity of the stores. If they have none, the error's text is "not
// found".
func ReadIdentity(stores MetaStores) (identity StoreIdentity, err error) {
	text, err := stores.Get([]byte(metadb.IdentityKey))
	if err == nil {
		err = json.Unmarshal(text, &identity)
	}
	return identity, err
}

// MetaStores keep the metadata group's log, term, vote and snapshots on disk. As Raft requires,
// each write is durable when it returns, and a missing key is an error whose text is "not found".
type MetaStores interface {
	raft.LogStore
	raft.StableStore
	// Snapshots returns the store of the metadata's snapshots.
	Snapshots() raft.SnapshotStore
	// Close releases the files. It may be called once, and later calls of any method fail.
	Close() error
}

// StoreFactory opens the stores in an existing directory, and creates missing files; their names
// are durable on return. BoltStores needs the machine's own file system. Tests that crash whole
// brokers pass a model that syncs at the same calls (package metamodel).
type StoreFactory func(fsys vfs.FS, dir string) (MetaStores, error)

// BoltStores is the default StoreFactory: DIR/raft.db and DIR/snapshots, see package metadb. It
// syncs once for each write.
func BoltStores(fsys vfs.FS, dir string) (MetaStores, error) {
	db, err := metadb.Open(fsys, dir)
	if err != nil {
		return nil, fmt.Errorf("open metadata store %s: %w", dir, err)
	}
	if err := fsys.SyncDir(dir); err != nil { // neither library makes the names of its first files durable
		return nil, fmt.Errorf("open metadata store %s: %w", dir, errors.Join(err, db.Close()))
	}
	return db, nil
}
