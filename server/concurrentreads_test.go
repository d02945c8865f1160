package server

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/server/internal/api/apitest"
)

// confirmationTime is how long the leader waits for its followers after delayFollowers.
const confirmationTime = 10 * time.Millisecond

// delayFollowers delays what the followers send to the leader, once the client has its connection.
func (s staleScene) delayFollowers() {
	s.Helper()
	_, _, err := s.topic.Get(s.Context(), "k")
	apitest.Must(s.T, err)

	for _, follower := range s.followers() {
		s.network.Delay(hostName(follower), hostName(s.leader), confirmationTime)
	}
}

// wantOld makes a linearizable read of k. Any goroutine may call it.
func (s staleScene) wantOld() {
	value, _, err := s.topic.Get(s.Context(), "k")
	if err != nil || value != "old" {
		s.Errorf("a read gives %q and %v, want the old value", value, err)
	}
}

func TestConcurrentReadsOfOneClientShareConfirmations(t *testing.T) {
	onStaleScene(t, func(s staleScene) {
		const callers = 32
		s.delayFollowers()

		begun := time.Now()
		var reads sync.WaitGroup
		for range callers {
			reads.Go(s.wantOld)
		}
		reads.Wait()

		// The first few may reach the broker one by one, before it stops to read ahead.
		const allowed = 6
		confirmations := int(time.Since(begun) / confirmationTime)
		if confirmations < 1 || confirmations > allowed {
			s.Errorf("%d reads took the time of %d confirmations, want 1 to %d", callers, confirmations, allowed)
		}
	})
}

func TestReadSharesNoConfirmationThatBeganBeforeIt(t *testing.T) {
	onStaleScene(t, func(s staleScene) {
		s.delayFollowers()
		var earlier sync.WaitGroup
		defer earlier.Wait()
		earlier.Go(s.wantOld)

		// The followers have accepted that read's heartbeats, and get no others.
		apitest.Elapse(confirmationTime / 2)
		for _, follower := range s.followers() {
			s.network.Drop(hostName(s.leader), hostName(follower))
		}

		value, _, err := s.topic.Get(s.within(briefly), "k")
		if !errors.Is(err, context.DeadlineExceeded) {
			s.Errorf("the later read gives %q and %v, want no response", value, err)
		}
	})
}

func TestCanceledReadDoesNotDelayOthers(t *testing.T) {
	onStaleScene(t, func(s staleScene) {
		s.delayFollowers()
		impatient := s.within(confirmationTime / 2)
		var earlier sync.WaitGroup
		defer earlier.Wait()
		earlier.Go(func() { s.topic.Get(impatient, "k") })
		apitest.Elapse(confirmationTime / 4)

		begun := time.Now()
		s.wantOld()
		took := time.Since(begun)
		if took > 2*confirmationTime {
			s.Errorf("the read took %v, want the time of two confirmations at most", took)
		}
	})
}
