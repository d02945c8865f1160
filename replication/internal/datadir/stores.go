package datadir

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/metadb"
	"github.com/millrace/millrace/segment/vfs"
)

// StoreIdentity says whose the stores are. It is written before anything of raft,
// so stores without it never took part.
type StoreIdentity struct {
	Cluster     string    `json:"cluster"`
	Node        int32     `json:"node"`
	Incarnation HexNumber `json:"incarnation"`
	// Founders is how many brokers found the cluster, for who writes Found; 0 in the
	// stores of all others.
	Founders int `json:"founders,omitempty"`
}

// IdentityKey is where it is kept in the stable store.
var IdentityKey = []byte(metadb.IdentityKey)

// ReadIdentity reads whose the stores are; without a word of it the text of the
// error is "not found".
func ReadIdentity(stores MetaStores) (identity StoreIdentity, err error) {
	text, err := stores.Get(IdentityKey)
	if err == nil {
		err = json.Unmarshal(text, &identity)
	}
	return identity, err
}

// MetaStores keep the metadata group on disk: log, term and vote, snapshots. As
// raft wants it, each call that writes is durable when it returns; a missing key
// is an error whose text is "not found".
type MetaStores interface {
	raft.LogStore
	raft.StableStore
	// Snapshots are whole states of the metadata.
	Snapshots() raft.SnapshotStore
	// Close releases the files. Calls after it fail; it may be called once.
	Close() error
}

// StoreFactory opens the stores in a folder that exists, and makes what is
// missing; on return the files' names are durable. The real one, BoltStores,
// needs the machine's own file system; tests that crash whole brokers pass a
// model that syncs at the same calls (package metamodel).
type StoreFactory func(fsys vfs.FS, dir string) (MetaStores, error)

// BoltStores is the StoreFactory of the product: DIR/raft.db and DIR/snapshots, see package
// metadb. It syncs once for each call that writes.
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
