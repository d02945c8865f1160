package txnload

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/testing/checker"
	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/rawclient"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	// stuckTimeouts is for how many of the longest timeouts a transaction may stay open without
	// faults. The coordinator aborts after one. The rest is for leaderships that still move, and
	// for markers that wait for a backoff.
	stuckTimeouts = 4
	// roundsPerTimeout is the number of rounds that a workClock counts in one timeout, at most.
	roundsPerTimeout = 8
)

// workClock measures the time in which a cluster works. A round ends when its share of the timeout
// has passed and every writer has committed in it, so a slow or paused machine stretches the rounds.
type workClock struct {
	*Load
	rounds int
	began  time.Time // of the current round
	before []int64   // the writers' commits at that time
}

func (l *Load) newWorkClock() *workClock {
	return &workClock{Load: l, began: time.Now(), before: l.writerCommits()}
}

// overdue ends the round if it can, and reports whether a transaction that was open when the clock
// started must have ended.
func (w *workClock) overdue() bool {
	if time.Since(w.began) >= w.config.Timeout/roundsPerTimeout && w.allCommitted(w.before) == nil {
		w.rounds, w.began, w.before = w.rounds+1, time.Now(), w.writerCommits()
	}
	return w.rounds >= stuckTimeouts*roundsPerTimeout
}

// AwaitEnded waits until the transactions that are open now have ended, while the load goes on. The
// caller must have healed its faults, and must inject none meanwhile: a later fault, or the end of
// the load, might free what is stuck. A transaction that outlives stuckTimeouts is a violation.
func (l *Load) AwaitEnded(ctx context.Context) error {
	c := l.newClient()
	defer c.Disconnect()
	ends := make([]int64, len(l.partitions))
	for i, p := range l.partitions {
		err := rawclient.Await(ctx, func() (err error) {
			ends[i], err = c.LogEnd(ctx, p.Partition, rawclient.ReadUncommitted)
			return err
		})
		if err != nil {
			return fmt.Errorf("the end of %s: %w", p.Partition, err)
		}
	}
	clock := l.newWorkClock()
	for i, p := range l.partitions {
		err := clock.await(ctx, stableName(p.Partition), func() (bool, error) {
			stable, err := c.lastStable(ctx, p.Partition)
			if err == nil && stable < ends[i] {
				return true, fmt.Errorf("it stays at %d, and the high watermark was %d", stable, ends[i])
			}
			return false, err
		})
		if err != nil {
			return err
		}
	}
	for p := range l.config.Partitions {
		err := clock.await(ctx, committedName(p), func() (bool, error) {
			_, err := c.committed(ctx, p)
			return rawclient.Is(err, kerr.UnstableOffsetCommit), err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// await polls until ask returns no error. ask also reports whether the error is a broker's response
// that a transaction is open. Only such a response, to a request that was sent when the transaction
// was overdue, is a violation.
func (w *workClock) await(ctx context.Context, what string, ask func() (open bool, err error)) error {
	for {
		overdue := w.overdue()
		open, err := ask()
		if err == nil {
			return nil
		}
		if open && overdue {
			w.faults.Add(durability.TX, "%s: %s, after %v without faults: %v", checker.Stuck, what, stuckTimeouts*w.config.Timeout, err)
		} else if timeutil.Sleep(ctx, rawclient.PollInterval) {
			continue
		}
		return fmt.Errorf("%s: %w", what, err)
	}
}
