// Package foldertest changes the data directory of a stopped broker, for tests outside of replication.
package foldertest

import (
	"errors"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/state/metadb"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs"
)

// ForgetVotes takes the replica in a directory out of votes.log.
func ForgetVotes(dataDir, replicaDir string) error {
	identity, err := log.ReadIdentity(vfs.OS(), replicaDir)
	if err != nil {
		return err
	}

	file, err := votes.Open(vfs.OS(), filepath.Join(dataDir, "votes.log"))
	if err != nil {
		return err
	}

	group := transport.GroupID{Topic: identity.TopicID, Partition: identity.Partition}
	return errors.Join(file.Forget(group), file.Close())
}

// SnapshotMetadata writes the snapshot that the broker would write after thousands of changes.
func SnapshotMetadata(dataDir string) error {
	db, err := metadb.Open(vfs.OS(), filepath.Join(dataDir, "metadata"))
	if err != nil {
		return err
	}

	return errors.Join(snapshot(db), db.Close())
}

// snapshot replays the metadata's log, and stores the result as a snapshot.
func snapshot(db *metadb.DB) error {
	last, err := db.LastIndex()
	if err != nil {
		return err
	}

	var entry, members raft.Log
	state := metadata.NewState()
	for index := uint64(1); index <= last; index++ {
		entry = raft.Log{}
		if err := db.GetLog(index, &entry); err != nil {
			return err
		}

		switch entry.Type {
		case raft.LogCommand:
			if _, err := state.Apply(index, entry.Data); err != nil {
				return err
			}
		case raft.LogConfiguration:
			members = entry
		}
	}

	_, peers := raft.NewInmemTransport("")
	configuration := raft.DecodeConfiguration(members.Data)
	sink, err := db.Snapshots().Create(raft.SnapshotVersionMax, last, entry.Term, configuration, members.Index, peers)
	if err != nil {
		return err
	}

	return errors.Join(state.View().WriteSnapshot(sink), sink.Close())
}
