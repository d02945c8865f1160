package replicastore

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/segment"
)

// Remove durably deletes a replica. The vote record goes first, because the next start after a
// crash looks for directories.
func (s *Store) Remove(a datadir.Assignment) error {
	if err := s.config.Votes.Forget(a.Group()); err != nil {
		return err
	}
	dir := s.Dir(a)
	if err := s.config.FS.RemoveAll(dir); err != nil {
		return err
	}
	return s.config.FS.SyncDir(filepath.Dir(dir))
}

// RemoveTopic durably deletes every local replica of a topic, in the same order as Remove, and
// calls removed for each.
func (s *Store) RemoveTopic(name string, id segment.TopicID, removed func(transport.GroupID)) error {
	dir := filepath.Join(s.topicsDir(), name)
	entries, err := s.config.FS.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, entry := range entries {
		partition, owner, ok := datadir.ParseReplicaDir(entry)
		if !ok || owner != id {
			continue
		}
		group := transport.GroupID{Topic: id, Partition: partition}
		if err := s.config.Votes.Forget(group); err != nil {
			return err
		}
		if err := s.config.FS.RemoveAll(filepath.Join(dir, entry)); err != nil {
			return err
		}
		removed(group)
	}
	if err := s.config.FS.SyncDir(dir); err != nil {
		return err
	}
	if entries, err = s.config.FS.List(dir); err == nil && len(entries) == 0 {
		// The directory stays if it holds stray files, which List leaves out. Removing it with its
		// content could take a replica that another topic of this name has just created.
		err := s.config.FS.Remove(dir)
		if !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}
