package routing

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
)

// State that only a leader knows (the log end, the end of an epoch, a group's committed offsets) is
// read from memory, where it may be stale: this broker may be partitioned or paused while another
// one leads (docs/internals/failover.md#leader-confirmation). So every such value is read first and
// then confirmed by a round trip to a majority of the replicas. Two kinds of response need no
// confirmation: an acknowledgment itself takes a majority, and records below the high watermark are
// committed no matter which broker leads.

const (
	// confirmWait bounds how long a request waits for a majority to confirm that this broker leads.
	// A client that gets NOT_LEADER_OR_FOLLOWER retries, and may find the next leader meanwhile.
	confirmWait = time.Second
	// confirmsAtOnce bounds how many partitions one request confirms concurrently.
	confirmsAtOnce = 128
)

// LeaderRead is a value that was read from a replica while it led in Term.
type LeaderRead struct {
	Partition Partition
	Term      segment.Term
	Withdraw  func(code int16) // replaces the value in the response with an error
}

// ConfirmAll withdraws those reads of a request that no majority confirms.
func ConfirmAll(ctx context.Context, reads []LeaderRead) {
	ctx, cancel := context.WithTimeout(ctx, confirmWait)
	defer cancel()
	slots := make(chan struct{}, confirmsAtOnce)
	var waits sync.WaitGroup // each partition needs a round of its own Raft group
	for _, c := range reads {
		slots <- struct{}{}
		waits.Go(func() {
			defer func() { <-slots }()
			if c.Partition.Confirm(ctx, c.Term) != nil {
				c.Withdraw(kerr.NotLeaderForPartition.Code)
			}
		})
	}
	waits.Wait()
}

// Confirm returns nil if a majority confirms that p still leads in term, so that a value read
// before the call may be sent. Otherwise it returns the error for the client.
func Confirm(ctx context.Context, p Partition, term segment.Term) *apierror.Error {
	ctx, cancel := context.WithTimeout(ctx, confirmWait)
	defer cancel()
	if p.Confirm(ctx, term) != nil {
		return apierror.New(kerr.NotLeaderForPartition, "")
	}
	return nil
}
