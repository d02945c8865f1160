// Package scrub finds corrupt replicas on a node and restores them from their peers.
//
// [Service] repairs what it is told about, scrubs all replicas at an interval, verifies logs and
// serves frames for its peers, and notices a replica that was restored from an older copy:
//
//	service := scrub.New(scrub.Config{Node: node, Replicas: replicas, Manager: manager, ...})
//	mux.Handle(transport.MethodFrames, service.HandleFrames)
//	mux.Handle(transport.MethodVouch, service.HandleVerify)
//	go service.Run(ctx)
//
// The caller sets log.Options.Damaged to [Service.Report], calls [Service.CheckEnd] on each log that
// it has opened, and [Service.SaveEnds] at a clean stop, after it has closed the replicas.
//
// # The order of remedies
//
// A fetch, replication, a snapshot transfer, compaction, the start or the scrubber may find a
// corrupt file. The service then tries, in this order (docs/internals/repair.md#corrupt-files):
//
//  1. To repair the file in place, with frames from the other replicas. The replica gets back what
//     it had, so it remains the same voter. Meanwhile it takes part as usual: it knows the terms of
//     its entries, and only reads of the corrupt range fail.
//  2. To transfer the leadership, if the repair takes long. It asks only a replica that knows of no
//     corruption of its own, and a replica that is asked for frames which it has lost too knows so
//     from then on. The leadership therefore does not circle.
//  3. To have the replica replaced like a lost one. That also makes its intact frames unavailable,
//     so first the leader reads and verifies its whole log.
//
// If none of these works, the service changes nothing, and tries again.
package scrub

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules/fileerr"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

// Replicas are the replicas that run on this node.
type Replicas interface {
	Get(transport.GroupID) (*replica.Replica, bool)
	All() []*replica.Replica
}

// Manager opens and replaces the node's replicas.
type Manager interface {
	// Failure returns why a replica that does not run could not be opened, or nil.
	Failure(transport.GroupID) error
	// LogOptions returns the options with which a replica's log is opened.
	LogOptions(datadir.Assignment) log.Options
	// Reopen opens a replica again, if it still fails for cause.
	Reopen(group transport.GroupID, cause *log.CorruptionError)
	// MarkLost has a replica replaced if it still fails for cause, and reports whether it did.
	MarkLost(group transport.GroupID, cause *log.CorruptionError) bool
	// Abandon has a running replica stopped and replaced; false if that was already requested.
	Abandon(*replica.Replica) bool
	// StorageFailed reports a failed write or sync in a replica's directory.
	StorageFailed(dir string, err error)
}

// Peers are the other brokers.
type Peers interface {
	transport.Network
	Up(metadata.NodeID) bool
}

// Config is what Service needs of its node.
type Config struct {
	Node     *datadir.Node
	Votes    *votes.File
	Replicas Replicas
	Manager  Manager
	Peers    Peers
	// Throttle bounds what repairs and verifications copy and read.
	Throttle *replica.Throttle
	Scrub    policies.Scrub
	// View returns the current metadata.
	View func() *metadata.View
	// Leader returns a partition's leader, if one is known and connected.
	Leader func(transport.GroupID) (metadata.NodeID, bool)
	// Successors returns the brokers that could take a leadership of this node, the best first.
	Successors func(*replica.Replica) []metadata.NodeID
	// Transfer hands a leadership of this node to another node.
	Transfer func(context.Context, transport.GroupID, metadata.NodeID) error
	// AuditOwnFiles reads node.json, the votes and the metadata.
	AuditOwnFiles func() segment.Audit
	// Opened is closed once this start has opened all replicas that it can.
	Opened <-chan struct{}
	Logger *slog.Logger
	// Fatal is called when the disk can no longer be trusted; Failed reports that it was called.
	Fatal  func(error)
	Failed func() bool
}

// assignment returns the replica that the metadata gives this node now.
func (c *Config) assignment(group transport.GroupID) (datadir.Assignment, bool) {
	return datadir.AssignmentOf(c.View(), c.Node.ID(), group)
}

// Stats counts what a node has found and repaired since it started.
type Stats struct {
	// Found is how often a file was found corrupt.
	Found int64
	// DamagedBytes is the size of the frames that were found corrupt.
	DamagedBytes int64
	// FetchedBytes is the size of the frames that came from other replicas in their place.
	FetchedBytes int64
	// UnhealedRanges is how many ranges of frames are corrupt now. A replica with other
	// corruption, or one that cannot be opened, counts as one.
	UnhealedRanges int64
	// Replaced is how many replicas were given up.
	Replaced int64
	// ScrubbedBytes is how much was read only to verify it.
	ScrubbedBytes int64
}

// counters are the running totals of Stats.
type counters struct{ found, corrupt, fetched, replaced, scrubbed atomic.Int64 }

// Unrepaired is a corrupt replica that could not be repaired at once.
type Unrepaired = tags.UnhealedReplica

// Service is a node's repair. All methods may be called concurrently.
type Service struct {
	config   Config
	counters counters
	repairer *repairer
	verifier *logVerifier
	scrubber *scrubber
	ends     *endCheckpoints
}

// New returns a node's service, and reads the log ends that the previous process has stored.
func New(config Config) *Service {
	s := &Service{config: config}
	s.repairer = newRepairer(&s.config, &s.counters)
	s.verifier = newLogVerifier(&s.config, &s.counters)
	s.scrubber = &scrubber{&s.config, &s.counters}
	s.ends = loadEnds(&s.config)
	return s
}

// Run works until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var loops sync.WaitGroup
	for _, loop := range []func(context.Context){s.repairer.run, s.repairer.transferLeaderships, s.verifier.run, s.scrubber.run, s.ends.run} {
		loops.Go(func() { loop(ctx) })
	}
	loops.Wait()
}

// Report queues a replica whose files may be corrupt. It does not block, and takes only a leaf lock.
func (s *Service) Report(id log.Identity) {
	s.repairer.add(transport.GroupID{Topic: id.TopicID, Partition: id.Partition})
}

// Stats returns the current numbers.
func (s *Service) Stats() Stats {
	n := &s.counters
	stats := Stats{Found: n.found.Load(), DamagedBytes: n.corrupt.Load(), FetchedBytes: n.fetched.Load(),
		Replaced: n.replaced.Load(), ScrubbedBytes: n.scrubbed.Load()}
	for group, task := range s.repairer.snapshot() {
		ranges := 1
		if p, runs := s.config.Replicas.Get(group); runs {
			ranges = max(1, p.Log().Health().Ranges)
		}
		if task.confirmed.Load() {
			stats.UnhealedRanges += int64(ranges)
		}
	}
	return stats
}

// Unrepaired lists the overdue repairs, ordered by group. It does not wait for the disk.
func (s *Service) Unrepaired() (all []Unrepaired) {
	tasks := s.repairer.snapshot()
	for _, group := range slices.SortedFunc(maps.Keys(tasks), raftutil.CompareGroups) {
		if u := tasks[group].overdue.Load(); u != nil {
			_, runs := s.config.Replicas.Get(group)
			unrepaired := *u
			unrepaired.Stopped = !runs
			all = append(all, unrepaired)
		}
	}
	return all
}

// Warnings tells of the replicas with a file that the broker cannot open, and so cannot verify.
func (s *Service) Warnings() []tags.Warning {
	var blocked []error
	tasks := s.repairer.snapshot()
	for _, group := range slices.SortedFunc(maps.Keys(tasks), raftutil.CompareGroups) {
		if err := tasks[group].blocked.Load(); err != nil {
			blocked = append(blocked, *err)
		}
	}
	if len(blocked) == 0 {
		return nil
	}

	path, cause := fileerr.Call(blocked[0])
	w := tags.Warning{
		Name: tags.BlockedFileWarning, Failure: true,
		Message: fmt.Sprintf("%d of its replicas have a file that it cannot use: %s: %v", len(blocked), path, cause),
	}
	return []tags.Warning{w.WithRemedy(diskerr.Unblock(blocked[0], s.config.Node.Dir()))}
}
