// Package replicaset records the state of the replicas that are assigned to this node.
//
// A Set knows each replica in one of three states: running, failed (it stays out of its raft
// group) or not yet created. The reconciler of package manager moves replicas between the states.
// Most other components only read:
//
//	set := replicaset.New()
//	if p, ok := set.Get(group); ok {
//		fmt.Println(p.Leadership())
//	} else if err := set.Err(group); err != nil {
//		fmt.Println("the replica does not run:", err)
//	}
//
// A component that finds a replica unusable, or has repaired one, reports that with MarkLost,
// MarkCorruptLost or RetryCorrupt. The Set never starts or closes a replica, so a caller must
// expect that a replica it got from Get or All has been closed since.
package replicaset

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// ErrLostReplica means that the metadata assigns a replica to this node, but its directory or vote
// record is missing or belongs to another incarnation. Such a replica has forgotten its votes and
// acknowledgements, and must not take part under its old identity
// (docs/internals/repair.md#replica-identity). Nothing is deleted; a new replica replaces it.
var ErrLostReplica = errors.New("the replica's folder or vote record is lost")

// ErrBeingRecovered is why a replica does not run while its partition is being recovered.
var ErrBeingRecovered = errors.New("the partition is being recovered: its replicas are stopped until it is known whose log goes on")

// Failure records why a replica stays out of its group.
type Failure struct {
	Incarnation uint64 // of the replica
	Err         error
}

// Lost reports whether the replica has to be replaced.
func (f Failure) Lost() bool { return errors.Is(f.Err, ErrLostReplica) }

// Blocked reports whether the replica's files could not be used, but may be intact. The reconciler
// tries again to open it.
func (f Failure) Blocked() bool { return diskerr.Blocked(f.Err) }

// Set holds the replicas of one node. It is safe for concurrent use.
type Set struct {
	failures syncutil.Notifier // see WatchFailures
	requests syncutil.Notifier // see WatchRequests

	// mu guards the fields below. It is a leaf, except that Err calls Replica.Failed under it.
	mu        sync.RWMutex
	running   map[transport.GroupID]*replica.Replica
	failed    map[transport.GroupID]Failure
	uncreated map[transport.GroupID]error // why the last attempt to create the replica failed
	lost      []*replica.Replica          // marked by MarkLost, and not yet taken by TakeLost

	unled sync.Map // its keys are the groups that Leaderless has to look at
}

// New returns an empty set.
func New() *Set {
	return &Set{
		running:   map[transport.GroupID]*replica.Replica{},
		failed:    map[transport.GroupID]Failure{},
		uncreated: map[transport.GroupID]error{},
	}
}

// Get returns the running replica of a group.
func (s *Set) Get(group transport.GroupID) (*replica.Replica, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	p, ok := s.running[group]
	return p, ok
}

// All returns the running replicas, in no particular order.
func (s *Set) All() []*replica.Replica {
	s.mu.RLock()
	defer s.mu.RUnlock()
	all := make([]*replica.Replica, 0, len(s.running))
	for _, p := range s.running {
		all = append(all, p)
	}
	return all
}

// Len returns the number of running replicas.
func (s *Set) Len() int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.running)
}

// OfTopic returns the running replicas of a topic, which may have been deleted from the metadata.
func (s *Set) OfTopic(id segment.TopicID) []*replica.Replica {
	return slices.DeleteFunc(s.All(), func(p *replica.Replica) bool { return p.ID().Topic != id })
}

// OfTopics returns the running replicas of the given topics, each with its topic.
func (s *Set) OfTopics(topics []*metadata.Topic) map[*replica.Replica]*metadata.Topic {
	s.mu.RLock()
	defer s.mu.RUnlock()
	running := map[*replica.Replica]*metadata.Topic{}
	for _, topic := range topics {
		for i := range topic.Partitions {
			if p, ok := s.running[transport.GroupID{Topic: topic.ID, Partition: int32(i)}]; ok {
				running[p] = topic
			}
		}
	}
	return running
}

// Has reports whether the replica of a group is running or failed.
func (s *Set) Has(group transport.GroupID) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	_, running := s.running[group]
	_, failed := s.failed[group]
	return running || failed
}

// Err returns why the replica of a group is out of that group, in any of the three states. It
// returns nil for a healthy replica and for an unknown one.
func (s *Set) Err(group transport.GroupID) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if p, ok := s.running[group]; ok {
		return p.Failed()
	}
	return cmp.Or(s.failed[group].Err, s.uncreated[group])
}

// Failure returns the failure of a failed replica.
func (s *Set) Failure(group transport.GroupID) (Failure, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	f, ok := s.failed[group]
	return f, ok
}

// Failures returns a snapshot of the failed replicas.
func (s *Set) Failures() map[transport.GroupID]Failure {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return maps.Clone(s.failed)
}

// Add publishes a started replica.
func (s *Set) Add(p *replica.Replica) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unpublishLocked(p.ID())
	delete(s.failed, p.ID()) // it may have been blocked
	s.running[p.ID()] = p
	s.MarkLeaderless(p.ID())
}

// MarkLeaderless records that the replica of a group may know no leader. It does not block.
func (s *Set) MarkLeaderless(group transport.GroupID) { s.unled.Store(group, nil) }

// Leaderless returns the running replicas that know no leader, of those that are new or were
// marked. Only one goroutine may call it.
func (s *Set) Leaderless() (found []*replica.Replica) {
	leaderless := func(group any) *replica.Replica {
		if p, ok := s.Get(group.(transport.GroupID)); ok {
			if _, none := p.Leaderless(); none {
				return p
			}
		}
		return nil
	}
	for group := range s.unled.Range {
		if p := leaderless(group); p != nil {
			found = append(found, p)
			continue
		}
		s.unled.Delete(group)
		if leaderless(group) != nil { // it was marked again just before the deletion
			s.unled.Store(group, nil)
		}
	}
	return found
}

// Remove unpublishes a running replica. The caller closes it.
func (s *Set) Remove(group transport.GroupID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unpublishLocked(group)
}

// unpublishLocked removes the running replica of a group, if there is one, and marks it for those
// who have kept it from Get.
func (s *Set) unpublishLocked(group transport.GroupID) {
	if p, ok := s.running[group]; ok {
		p.Unpublish()
		delete(s.running, group)
	}
}

// SetFailed records that a replica does not run, and why. The reconciler does not open it again
// until the failure is cleared.
func (s *Set) SetFailed(group transport.GroupID, f Failure) {
	s.mu.Lock()
	s.unpublishLocked(group)
	s.failed[group] = f
	s.mu.Unlock()
	s.failures.Notify()
}

// ClearFailure lets the reconciler open or create the replica of a group again.
func (s *Set) ClearFailure(group transport.GroupID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.failed, group)
}

// SetCreateError records why a replica could not be created, or with nil that it was. Unlike a
// failure, the error does not keep the reconciler from retrying.
func (s *Set) SetCreateError(group transport.GroupID, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.uncreated, group)
	if err != nil {
		s.uncreated[group] = err
	}
}

// Forget drops the errors of a group that no longer has a replica on this node.
func (s *Set) Forget(group transport.GroupID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.failed, group)
	delete(s.uncreated, group)
}

// MarkLost asks the reconciler to stop running replicas and to fail them as lost. It returns how
// many of them were not marked already.
func (s *Set) MarkLost(replicas ...*replica.Replica) (marked int) {
	s.mu.Lock()
	for _, p := range replicas {
		if !slices.Contains(s.lost, p) {
			s.lost = append(s.lost, p)
			marked++
		}
	}
	s.mu.Unlock()
	s.requests.Notify()
	return marked
}

// TakeLost returns the replicas that MarkLost has marked since the last call.
func (s *Set) TakeLost() []*replica.Replica {
	s.mu.Lock()
	defer s.mu.Unlock()
	lost := s.lost
	s.lost = nil
	return lost
}

// RetryCorrupt asks the reconciler to reopen a replica that failed with cause and has been
// repaired. It does nothing if the replica's state has changed since.
func (s *Set) RetryCorrupt(group transport.GroupID, cause *log.CorruptionError) {
	s.mu.Lock()
	current := s.failedWithLocked(group, cause)
	if current {
		delete(s.failed, group)
	}
	s.mu.Unlock()
	if current {
		s.requests.Notify()
	}
}

// MarkCorruptLost gives up a replica that failed with cause and cannot be repaired, so that it is
// replaced. It does nothing and returns false if the replica's state has changed since.
func (s *Set) MarkCorruptLost(group transport.GroupID, cause *log.CorruptionError) bool {
	s.mu.Lock()
	current := s.failedWithLocked(group, cause)
	if current {
		s.failed[group] = Failure{s.failed[group].Incarnation, fmt.Errorf("%w: %s", ErrLostReplica, cause.Error())}
	}
	s.mu.Unlock()
	if current {
		s.failures.Notify()
	}
	return current
}

func (s *Set) failedWithLocked(group transport.GroupID, cause *log.CorruptionError) bool {
	return diskerr.Corruption(s.failed[group].Err) == cause
}

// WatchFailures makes a non-blocking send on ch whenever a replica fails or is given up.
func (s *Set) WatchFailures(ch chan<- struct{}) (cancel func()) { return s.failures.Watch(ch) }

// WatchRequests makes a non-blocking send on ch whenever MarkLost or RetryCorrupt has left work
// for the reconciler.
func (s *Set) WatchRequests(ch chan<- struct{}) (cancel func()) { return s.requests.Watch(ch) }
