package live

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/cmd/internal/system/declared"
	"github.com/millrace/millrace/cmd/internal/system/plan"
	"github.com/millrace/millrace/internal/timeutil"
)

// Await returns when each broker that responds describes the cluster as it is declared, so that a diff is
// empty whichever one it asks. It disregards the changes that limit the caller, which are made after it.
func (c *Cluster) Await(ctx context.Context, want *declared.System) error {
	brokers, _, err := c.describeCluster(ctx)
	if err != nil {
		return err
	}

	var silence error
	confirmed := false
	for _, id := range brokers {
		one := *c
		one.broker = &id

		state, err := one.Read(ctx, want)
		if err != nil && !isAnswer(err) {
			// A broker that is down reads the changes before it serves again.
			silence = err
			continue
		}
		if err != nil {
			return err
		}

		if err := one.awaitMatch(ctx, want, state); err != nil {
			return err
		}
		confirmed = true
	}

	if !confirmed {
		return silence
	}
	return nil
}

// awaitMatch reads the state again while it differs, for at most the timeout.
func (c *Cluster) awaitMatch(ctx context.Context, want *declared.System, state *plan.State) error {
	deadline := time.Now().Add(c.Timeout)

	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		difference := firstDifference(want, state)
		if difference == nil || time.Now().After(deadline) {
			return difference
		}

		if !timeutil.Sleep(ctx, pause) {
			return ctx.Err()
		}

		var err error
		state, err = c.Read(ctx, want)
		if err != nil {
			return err
		}
	}
}

// firstDifference returns what is not as declared, or nil.
func firstDifference(want *declared.System, state *plan.State) error {
	left, err := plan.Make(want, state, plan.Options{})
	if err != nil {
		return err
	}

	i := slices.IndexFunc(left.Changes, func(c plan.Change) bool { return !c.LimitsCaller })
	if i < 0 {
		return nil
	}
	change := left.Changes[i]
	return fmt.Errorf("%s: %s %s still differs; somebody else may be changing it", change.At, change.Kind, change.Name)
}
