package replicaset

import (
	"errors"
	"fmt"
	"testing"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
)

var group = transport.GroupID{Partition: 3}

// signaled reports whether ch has a signal, and takes it.
func signaled(ch chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

// watched returns a set with a channel for each of its notifications.
func watched(t *testing.T) (s *Set, failures, requests chan struct{}) {
	s, failures, requests = New(), make(chan struct{}, 1), make(chan struct{}, 1)
	t.Cleanup(s.WatchFailures(failures))
	t.Cleanup(s.WatchRequests(requests))
	return s, failures, requests
}

// The reconciler skips the replicas for which Has is true, and must retry a failed creation.
func TestCreateErrorIsNoFailure(t *testing.T) {
	s, full := New(), errors.New("full")
	s.SetCreateError(group, full)
	if s.Has(group) || s.Err(group) != full {
		t.Errorf("Has = %t, Err = %v", s.Has(group), s.Err(group))
	}
	s.SetCreateError(group, nil)
	if err := s.Err(group); err != nil {
		t.Errorf("after the creation: %v", err)
	}
}

// A repair takes time, in which the replica may fail for another reason, such as a forced recovery.
func TestRepairAppliesOnlyToItsCause(t *testing.T) {
	s, failures, requests := watched(t)
	cause, other := &log.CorruptionError{Detail: "first"}, &log.CorruptionError{Detail: "second"}
	corrupt := Failure{Incarnation: 7, Err: fmt.Errorf("open: %w", cause)}
	s.SetFailed(group, corrupt)
	if !signaled(failures) {
		t.Error("a failure is not signaled")
	}

	s.RetryCorrupt(group, other)
	if s.MarkCorruptLost(group, other) || s.Err(group) != corrupt.Err || signaled(failures) || signaled(requests) {
		t.Errorf("the repair of another cause took effect: %v", s.Err(group))
	}

	s.RetryCorrupt(group, cause)
	if s.Has(group) || !signaled(requests) {
		t.Error("a repaired replica is not reopened")
	}

	s.SetFailed(group, corrupt)
	signaled(failures)
	marked := s.MarkCorruptLost(group, cause)
	if f, _ := s.Failure(group); !marked || !f.Lost() || f.Incarnation != 7 || !signaled(failures) {
		t.Errorf("a replica that was given up is not replaced: %+v", f)
	}
}

func TestMarkLostCountsEachReplicaOnce(t *testing.T) {
	s, _, requests := watched(t)
	a, b := new(replica.Replica), new(replica.Replica)
	if first, second := s.MarkLost(a), s.MarkLost(a, b); first != 1 || second != 1 || !signaled(requests) {
		t.Errorf("marked %d, then %d", first, second)
	}
	if first, second := s.TakeLost(), s.TakeLost(); len(first) != 2 || len(second) != 0 {
		t.Errorf("took %d, then %d", len(first), len(second))
	}
}

// Who has kept a replica from Get learns that it is gone, although it may not be closed yet.
func TestUnpublishedReplicaIsNotRunning(t *testing.T) {
	for name, unpublish := range map[string]func(*Set, transport.GroupID){
		"removed":  (*Set).Remove,
		"failed":   func(s *Set, id transport.GroupID) { s.SetFailed(id, Failure{Err: ErrLostReplica}) },
		"replaced": func(s *Set, _ transport.GroupID) { s.Add(&replica.Replica{}) },
	} {
		s, p := New(), &replica.Replica{}
		s.Add(p)
		if !p.Running() {
			t.Fatal("a published replica is not running")
		}

		unpublish(s, p.ID())
		if p.Running() {
			t.Errorf("a %s replica is still running", name)
		}
	}
}
