package live

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/cmd/internal/system/declared"
	"github.com/millrace/millrace/cmd/internal/system/plan"
	"github.com/millrace/millrace/internal/timeutil"
)

// difference is the error for a broker that responds, and does not show what is declared.
type difference struct{ error }

func (d difference) Unwrap() error { return d.error }

// Await returns when each broker that responds describes the cluster as it is declared, so that a diff is
// empty whichever one it asks. It disregards the changes that limit the caller, which are made after it.
// unreachable are the other brokers. Without any that responds, it fails.
func (c *Cluster) Await(ctx context.Context, want *declared.System) (unreachable []int32, _ error) {
	brokers, _, err := c.describeCluster(ctx)
	if err != nil {
		return nil, err
	}

	var lastOutage error
	for _, id := range brokers {
		one := *c
		one.broker = &id

		err := one.awaitMatch(ctx, want)
		if err == nil {
			continue
		}
		if errors.As(err, new(difference)) || isFinalRejection(err) || ctx.Err() != nil {
			return nil, err
		}

		// A broker that is down reads the changes before it serves again.
		unreachable = append(unreachable, id)
		lastOutage = err
	}

	if len(unreachable) == len(brokers) {
		return nil, lastOutage
	}
	return unreachable, nil
}

// awaitMatch reads the state until it is as declared. After the timeout it returns a [difference].
func (c *Cluster) awaitMatch(ctx context.Context, want *declared.System) error {
	deadline := time.Now().Add(c.Timeout)

	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		state, err := c.Read(ctx, want)
		if err != nil {
			return err
		}

		first := firstDifference(want, state)
		if first == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return difference{first}
		}

		if !timeutil.Sleep(ctx, pause) {
			return ctx.Err()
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
