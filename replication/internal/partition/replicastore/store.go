// Package replicastore creates, opens, removes and quarantines what a replica keeps on disk: its
// directory under topics/ and its record in the vote file.
//
// A Store orders these writes so that a crash at any point leaves a state that the next start
// recognizes. It runs no replica and does not read the metadata group. The caller says which
// replica it means with a datadir.Assignment:
//
//	store := replicastore.New(config)
//	created, err := store.Create(assignments, mayCreate, report) // for new replicas
//	l, err := store.Open(assignment)                             // for one that must exist
//	err = store.Remove(assignment)
//
// The caller must close a replica before it opens, removes or quarantines its directory, and must
// not work on one replica from two goroutines. Package manager explains which replica may take
// part in its group, and what a crash leaves of a topic deletion.
package replicastore

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/partition/replicaset"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/internal/storage/diskspace"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment/vfs"
)

// ErrVotesInDoubt means that the vote file was truncated at a position that may have held a granted
// vote (see votes.File). The replica could vote twice in one term, so it counts as lost.
var ErrVotesInDoubt = errors.New("the replica's last vote may be lost")

// ErrOldLog accompanies the loss of a replica whose directory still has a log, from before the node
// became a new incarnation. A forced recovery can continue with that log.
var ErrOldLog = errors.New("its log from before is still here")

// Config holds the dependencies of a Store.
type Config struct {
	// FS is for the replicas' directories, and Logs for the files of their logs.
	FS      vfs.FS
	Logs    LogDisk
	DataDir string
	Node    *datadir.Node
	Votes   *votes.File
	Space   *diskspace.Tracker
	// LogOptions holds the options that all logs share. The Store adds those of each replica.
	LogOptions log.Options
	// Loaded reports whether the node has opened the replicas that it had at its start.
	Loaded func() bool
	// Policy returns the current policy of a topic.
	Policy func(*metadata.Topic) policies.Topic
	// CheckEnd compares the end of a log that was just opened with what is recorded outside it.
	CheckEnd func(datadir.Assignment, *log.Log) error
	Logger   *slog.Logger
	// Fatal stops the broker when the disk can no longer be trusted.
	Fatal func(error)
}

// LogDisk is the disk as logs use it. replication/internal/storage/doc.go draws its layers.
type LogDisk interface {
	// LogFS returns the file system of a log.
	LogFS() vfs.FS
	// NewBatch returns a file system for new logs that leaves their syncs to settle, which takes
	// their directories. The errors are those of vfs.Batch.
	NewBatch() (fsys vfs.FS, settle func(dirs []string) error, err error)
	// SyncedBeforeOpen returns log.Options.Synced for a log that a killed process has left.
	SyncedBeforeOpen(dir string) bool
}

// Store manages the replica directories and vote records of one node.
type Store struct {
	config    Config
	tornTails atomic.Int64

	mu          sync.Mutex          // guards quarantined; a leaf
	quarantined map[string][]string // directories that LogQuarantined has yet to log, by reason
}

// New returns a Store. It does not touch the disk.
func New(config Config) *Store {
	return &Store{config: config, quarantined: map[string][]string{}}
}

// TopicsDir returns the directory that holds one directory for each topic.
func TopicsDir(dataDir string) string { return filepath.Join(dataDir, "topics") }

func (s *Store) topicsDir() string { return TopicsDir(s.config.DataDir) }

// Dir returns the directory of a replica.
func (s *Store) Dir(a datadir.Assignment) string { return a.Dir(s.config.DataDir) }

// LogOptions returns the options with which the log of a replica is opened.
func (s *Store) LogOptions(a datadir.Assignment) log.Options {
	policy := s.config.Policy(a.Topic) // in force until the reconciler sets a later one
	node, options := s.config.Node, s.config.LogOptions
	options.FS = s.config.Logs.LogFS()
	options.Dir = s.Dir(a)
	options.Identity = log.Identity{Cluster: node.ClusterID(), Topic: a.Topic.Name, TopicID: a.Topic.ID,
		Partition: a.Partition, Incarnation: a.Replica.Incarnation}
	options.Quarantine = s.quarantineDir()
	options.FlushInterval = policy.FlushInterval
	options.SegmentBytes, options.SegmentAge = policy.SegmentBytes, policy.SegmentAge
	options.SameBoot, options.CleanStop = node.SameBoot(), node.CleanStop()
	return options
}

// Open opens the log of a replica that was created earlier. The error wraps
// replicaset.ErrLostReplica unless the metadata, the vote file and the directory all name the same
// incarnation.
func (s *Store) Open(a datadir.Assignment) (*log.Log, error) {
	if planted.NoIncarnation {
		if err := s.recreateLost(a); err != nil {
			return nil, err
		}
	}
	if err := s.checkIdentity(a); err != nil {
		return nil, err
	}

	options := s.LogOptions(a)
	if !options.CleanStop && !s.config.Loaded() {
		options.Synced = s.config.Logs.SyncedBeforeOpen(options.Dir)
	}
	l, err := log.Open(options)
	if err != nil {
		return nil, err
	}
	if err := s.config.CheckEnd(a, l); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	if l.Recovery().CutBytes > 0 {
		s.tornTails.Add(1)
	}
	return l, nil
}

// checkIdentity verifies that the disk, the vote record and the directory are those of a.
func (s *Store) checkIdentity(a datadir.Assignment) error {
	lost := replicaset.ErrLostReplica
	if a.Replica.NodeIncarnation != s.config.Node.Incarnation() {
		err := fmt.Errorf("%w: the metadata names another incarnation of this node, whose disk was replaced", lost)
		if s.HasManifest(s.Dir(a)) {
			return fmt.Errorf("%w; %w", err, ErrOldLog)
		}
		return err
	}
	if s.config.Votes.InDoubt(a.Group()) {
		return fmt.Errorf("%w: %w: the end of votes.log was damaged and cut; what was cut is kept as votes.log%s",
			lost, ErrVotesInDoubt, votes.TornSuffix)
	}
	incarnation, voted := s.config.Votes.Incarnation(a.Group())
	if !voted || incarnation != a.Replica.Incarnation {
		return fmt.Errorf("%w: votes.log has no record of incarnation %016x", lost, a.Replica.Incarnation)
	}
	identity, err := s.ReadIdentity(a)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: no folder", lost)
	}
	if err != nil {
		return err
	}
	return s.checkOwner(identity, a.Replica.Incarnation)
}

// checkOwner verifies that a directory belongs to this cluster and to the given incarnation.
func (s *Store) checkOwner(identity log.Identity, incarnation uint64) error {
	if identity.Incarnation != incarnation || identity.Cluster != s.config.Node.ClusterID() {
		return fmt.Errorf("%w: the folder belongs to cluster %s, incarnation %016x",
			replicaset.ErrLostReplica, identity.Cluster, identity.Incarnation)
	}
	return nil
}

// OpenStopped opens the log of a replica that does not run, without consulting the vote file. The
// log must be that of the given incarnation; 0 accepts any.
func (s *Store) OpenStopped(a datadir.Assignment, incarnation uint64) (*log.Log, error) {
	options, err := s.stoppedOptions(a, incarnation)
	if err != nil {
		return nil, err
	}
	return log.Open(options)
}

// ReadEnd returns the end that OpenStopped would find in the directory of a, whichever replica of
// the partition it belongs to. It changes nothing, so any goroutine may call it at any time.
func (s *Store) ReadEnd(a datadir.Assignment) (log.End, error) {
	options, err := s.stoppedOptions(a, 0)
	if err != nil {
		return log.End{}, err
	}
	return log.ReadEnd(options)
}

// stoppedOptions returns the options for the log of a replica that does not run.
func (s *Store) stoppedOptions(a datadir.Assignment, incarnation uint64) (log.Options, error) {
	identity, err := s.ReadIdentity(a)
	if err != nil {
		return log.Options{}, err
	}
	options := s.LogOptions(a)
	if incarnation == 0 {
		incarnation = identity.Incarnation
	}
	if err := s.checkOwner(identity, incarnation); err != nil {
		return log.Options{}, err
	}
	options.Identity.Incarnation = incarnation
	// This process may have opened the log before, and not closed it.
	options.SameBoot, options.CleanStop = false, false
	return options, nil
}

// ReadIdentity reads which replica the directory of a belongs to.
func (s *Store) ReadIdentity(a datadir.Assignment) (log.Identity, error) {
	return log.ReadIdentity(s.config.FS, s.Dir(a))
}

// HasManifest reports whether a replica directory has its manifest. If that cannot be determined
// it returns true, so that a read error never makes a replica count as lost.
func (s *Store) HasManifest(dir string) bool {
	found, err := log.HasManifest(s.config.FS, dir)
	return found || err != nil
}

// IsEmpty reports whether a replica directory is known to hold no record.
func (s *Store) IsEmpty(dir string) bool {
	empty, _ := log.HalfMade(s.config.FS, dir)
	return empty
}

// TornTails returns how many logs had an incomplete last write truncated when they were opened.
func (s *Store) TornTails() int64 { return s.tornTails.Load() }

// checkFatal returns err, and stops the broker if err means that the disk can no longer be trusted.
// A retry would use the same files, and its success would prove nothing.
func (s *Store) checkFatal(err error) error {
	if errors.As(err, new(*log.FatalError)) {
		s.config.Fatal(err)
	}
	return err
}
