package probe

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/redrive"
	"github.com/millrace/millrace/internal/rules"
)

// concurrentCounts bounds the queues whose dead letters are read at once.
const concurrentCounts = 8

// DeadCounts has the result of [rules.Loss.StillDead] for each queue, by name.
type DeadCounts map[string]rules.LetterCount

// StillDead counts the records that are dead now, in those of the groups that are queues.
func StillDead(ctx context.Context, a *app.App, c *client.Client, groups []client.GroupLag) DeadCounts {
	// A dead-letter topic without a leader must not hold up the other figures for long.
	ctx, cancel := context.WithTimeout(ctx, a.Timeout/4)
	defer cancel()

	losses := map[string]*rules.Loss{}
	var counting errgroup.Group
	counting.SetLimit(concurrentCounts)
	for _, g := range groups {
		if !g.IsQueue() {
			continue
		}

		loss := &rules.Loss{Dead: g.Queue.Dead}
		losses[g.Name] = loss
		counting.Go(func() error {
			failed, err := redrive.FindGroup(ctx, c, g.GroupInfo)
			if err == nil {
				loss.Letters, loss.LettersKnown = countLetters(ctx, a, c, failed)
			}
			return nil
		})
	}
	_ = counting.Wait() // a failure leaves LettersKnown false

	counts := DeadCounts{}
	for name, loss := range losses {
		counts[name] = loss.StillDead()
	}
	return counts
}
