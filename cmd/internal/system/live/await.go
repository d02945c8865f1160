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
// unreachable are the other brokers. Without any that responds, it fails.
func (c *Cluster) Await(ctx context.Context, want *declared.System) (unreachable []int32, _ error) {
	brokers, _, err := c.describeCluster(ctx)
	if err != nil {
		return nil, err
	}

	for _, id := range brokers {
		one := *c
		one.broker = &id

		var difference error
		difference, err = one.awaitMatch(ctx, want)
		switch {
		case err == nil && difference != nil:
			return nil, difference
		case err == nil:
			// This broker shows all changes.
		case ctx.Err() != nil, isFinal(err):
			return nil, err
		default:
			// A broker that is down reads the changes before it serves again.
			unreachable = append(unreachable, id)
		}
	}

	if len(unreachable) == len(brokers) {
		return nil, err
	}
	return unreachable, nil
}

// awaitMatch reads the state until it is as declared, for at most the timeout. It returns what still
// differs, or the error of a read.
func (c *Cluster) awaitMatch(ctx context.Context, want *declared.System) (difference, _ error) {
	deadline := time.Now().Add(c.Timeout)

	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		state, err := c.Read(ctx, want)
		if err != nil {
			return nil, err
		}

		difference = firstDifference(want, state)
		if difference == nil || time.Now().After(deadline) {
			return difference, nil
		}
		if !timeutil.Sleep(ctx, pause) {
			return nil, ctx.Err()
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
