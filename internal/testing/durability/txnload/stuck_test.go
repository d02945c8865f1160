package txnload

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/durability"
)

func TestStuckIsJudgedByTheTimeInWhichTheClusterWorks(t *testing.T) {
	const timeout, never = time.Second, time.Hour
	const bound = stuckTimeouts * timeout
	for name, c := range map[string]struct {
		endsAfter     time.Duration
		commitEvery   time.Duration // of the slower writer
		noResponse    bool
		failed, stuck bool
	}{
		"ends just in time":        {endsAfter: bound - timeout/10, commitEvery: timeout / 20},
		"is freed too late":        {endsAfter: bound + timeout, commitEvery: timeout / 20, failed: true, stuck: true},
		"late on a slow machine":   {endsAfter: 5 * bound, commitEvery: timeout},
		"stuck on a slow machine":  {endsAfter: never, commitEvery: timeout, failed: true, stuck: true},
		"a writer commits nothing": {endsAfter: never, commitEvery: never, failed: true},
		"no broker responds":       {endsAfter: never, commitEvery: timeout / 20, noResponse: true, failed: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*bound)
			defer cancel()
			l := &Load{config: Config{Timeout: timeout}, faults: durability.NewFaults(), writing: []*worker{{}, {}}}
			began := time.Now()
			err := l.newWorkClock().await(ctx, "an offset", func() (bool, error) {
				l.writing[0].commits.Add(1)
				l.writing[1].commits.Store(int64(time.Since(began) / c.commitEvery))
				if time.Since(began) >= c.endsAfter {
					return false, nil
				}
				return !c.noResponse, errors.New("not yet")
			})
			if (err != nil) != c.failed || (l.faults.Counts()[durability.TX] > 0) != c.stuck {
				t.Errorf("%s: the error is %v, and the violations are %v", name, err, l.faults.Err())
			}
		})
	}
}
