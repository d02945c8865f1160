package replicastore

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
)

func (s *Store) quarantineDir() string {
	return filepath.Join(s.config.DataDir, datadir.QuarantineName)
}

// Quarantine moves the directory topics/TOPIC/NAME to the quarantine, where the broker never
// deletes it. LogQuarantined reports the move later.
func (s *Store) Quarantine(topic, name, reason string) error {
	from := filepath.Join(s.topicsDir(), topic, name)
	to := filepath.Join(s.quarantineDir(), topic+"-"+name)
	for n := 1; ; n++ {
		_, err := s.config.FS.Stat(to)
		if errors.Is(err, fs.ErrNotExist) {
			break
		}
		if err != nil {
			return err
		}
		to = filepath.Join(s.quarantineDir(), fmt.Sprintf("%s-%s.%d", topic, name, n))
	}
	if err := datadir.Quarantine(s.config.FS, from, to); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.quarantined[reason] = append(s.quarantined[reason], filepath.Base(to))
	return nil
}

// QuarantineUnknown quarantines everything in the topics' directories except the replicas for which
// known returns true. An unknown directory is not garbage: it may hold the last copy of records.
func (s *Store) QuarantineUnknown(known func(topic string, group transport.GroupID) bool) error {
	topics, err := s.config.FS.List(s.topicsDir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, topic := range topics {
		dir := filepath.Join(s.topicsDir(), topic)
		entries, err := s.config.FS.List(dir)
		if err != nil {
			// A file, or another user's directory, is not ours and no reason to delay the start.
			s.config.Logger.Warn("left alone what is no topic's folder", "file", dir, "err", err)
			continue
		}
		for _, entry := range entries {
			partition, id, ok := datadir.ParseReplicaDir(entry)
			if ok && known(topic, transport.GroupID{Topic: id, Partition: partition}) {
				continue
			}

			err := s.Quarantine(topic, entry, "the metadata does not know it")
			if diskerr.Blocked(err) && !diskerr.Transient(err) {
				// No replica needs this directory, so it must not keep the broker from serving.
				s.config.Logger.Warn("left alone a folder that the metadata does not know", "file", filepath.Join(dir, entry), "err", err)
				continue
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// LogQuarantined logs what was quarantined since the last call. It writes one line for each reason,
// because a broker that returns with another disk quarantines thousands of directories.
func (s *Store) LogQuarantined() {
	s.mu.Lock()
	quarantined := s.quarantined
	s.quarantined = map[string][]string{}
	s.mu.Unlock()
	for reason, dirs := range quarantined {
		slices.Sort(dirs)
		s.config.Logger.Warn("set aside folders of replicas; they are kept", "folders", len(dirs),
			"first", dirs[:min(len(dirs), MaxReported)], "in", s.quarantineDir(), "reason", reason)
	}
}
