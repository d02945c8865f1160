package metagroup

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs"
)

// storeDir is DATA/metadata, the directory of the group's stores.
type storeDir struct {
	fs      vfs.FS
	path    string
	factory datadir.StoreFactory
	node    *datadir.Node
}

// dataDir returns the data directory.
func (d storeDir) dataDir() string { return filepath.Dir(d.path) }

func (d storeDir) identity(cluster string) datadir.StoreIdentity {
	return datadir.StoreIdentity{Cluster: cluster, Node: int32(d.node.ID()), Incarnation: datadir.HexNumber(d.node.Incarnation())}
}

// create durably creates empty stores for a cluster. founders is the number of initial
// brokers if this node bootstraps it, else 0. Any existing stores were left by a crash before this
// node became a member, and never took part in the group.
func (d storeDir) create(cluster string, founders int) (datadir.MetaStores, error) {
	if err := d.fs.RemoveAll(d.path); err != nil {
		return nil, fmt.Errorf("clear the metadata folder: %w", err)
	}
	if err := d.fs.MkdirAll(d.path); err != nil {
		return nil, fmt.Errorf("make the metadata folder: %w", err)
	}
	if err := d.fs.SyncDir(d.dataDir()); err != nil {
		return nil, fmt.Errorf("make the metadata folder: %w", err)
	}
	stores, err := d.factory(d.fs, d.path)
	if err != nil {
		return nil, err
	}
	identity := d.identity(cluster)
	identity.Founders = founders
	if err := datadir.WriteIdentity(stores, identity); err != nil {
		return nil, errors.Join(fmt.Errorf("name the metadata store: %w", err), stores.Close())
	}
	return stores, nil
}

// open opens the stores of a member. It returns claim.ErrStaleDisk if they are not those with which
// this incarnation took part. It does so only if they are known to be missing or to be another's,
// because the result cannot be undone: the disk becomes a new incarnation, and its replicas' data
// is lost. Stores that cannot be read now may be readable at the next start.
func (d storeDir) open() (datadir.MetaStores, error) {
	switch _, err := d.fs.Stat(d.path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w: %s is lost: %w", claim.ErrStaleDisk, d.path, err)
	case err != nil:
		return nil, fmt.Errorf("look for the metadata store: %w", err)
	}
	if !d.node.CleanStop() {
		if err := rewriteFiles(d.fs, d.path); err != nil {
			return nil, fmt.Errorf("make the metadata store durable: %w", err)
		}
	}
	stores, err := d.factory(d.fs, d.path)
	if err != nil {
		return nil, err
	}
	found, err := datadir.ReadIdentity(stores)
	found.Founders = 0
	switch {
	case err != nil && err.Error() != votes.ErrNotFound.Error():
		return nil, errors.Join(fmt.Errorf("read whose the metadata store in %s is: %w", d.path, err), stores.Close())
	case err != nil || found != d.identity(d.node.ClusterID()):
		lost := fmt.Errorf("%w: %s does not hold the metadata of %s", claim.ErrStaleDisk, d.path, claim.ServerID(d.node.Identity()))
		return nil, errors.Join(lost, stores.Close())
	}
	return stores, nil
}

// rewriteFiles makes the files of a directory durable with the content that reads return. The
// previous process may have stopped because a sync of one failed. That data is then only in the
// page cache, where neither Raft nor bbolt can tell it from durable data: a vote or an entry that
// this node acknowledges would be gone after a power cut. (bbolt syncs the pages of a transaction
// before it writes the page that refers to them.)
func rewriteFiles(fsys vfs.FS, dir string) error {
	names, err := fsys.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		name = filepath.Join(dir, name)
		info, err := fsys.Stat(name)
		if err == nil && info.Mode().IsRegular() {
			err = vfs.Rewrite(fsys, name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// storedVoters reads the voters from the stores of a member, without running Raft.
func (m *Group) storedVoters(stores datadir.MetaStores) ([]raft.ServerID, error) {
	id := m.serverID()
	trans, err := raftgroup.NewTransport(raftgroup.Config{LocalID: id, Network: m.config.Mux, Logger: m.logger})
	if err != nil {
		return nil, err
	}
	config := m.raftConfig(id)
	config.NoSnapshotRestoreOnStart = true
	machine := &fsm{group: m, state: metadata.NewState()}
	configuration, err := storedConfiguration(config, machine, stores, trans)
	if err = errors.Join(err, trans.Close()); err != nil {
		return nil, fmt.Errorf("read the members of the metadata group: %w", err)
	}
	return raftutil.VoterIDs(configuration.Servers), nil
}

// storedConfiguration reads Raft's configuration, and turns its panic on a failing disk into an
// error.
func storedConfiguration(config *raft.Config, machine raft.FSM, stores datadir.MetaStores, trans raft.Transport) (c raft.Configuration, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("raft could not read its log: %v", cause)
		}
	}()
	// Raft stores the term even here. A stable store in memory keeps this from failing on a full
	// disk.
	return raft.GetConfiguration(config, machine, stores, raft.NewInmemStore(), stores.Snapshots(), trans)
}

// quarantine moves DATA/metadata to DATA/quarantine; nothing is deleted.
func (d storeDir) quarantine(session uint64) error {
	if _, err := d.fs.Stat(d.path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	name := fmt.Sprintf("metadata-%s-%016x", d.node.Incarnation(), session)
	return datadir.Quarantine(d.fs, d.path, filepath.Join(d.dataDir(), "quarantine", name))
}
