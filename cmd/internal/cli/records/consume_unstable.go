package records

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app/opentxn"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
)

// unstable is opentxn.FindUnstable for the partitions that consume reads.
func (o *consumeOptions) unstable(ctx context.Context, c *client.Client) []opentxn.UnstableLog {
	return slices.DeleteFunc(opentxn.FindUnstable(ctx, c, o.topics.all()...), func(l opentxn.UnstableLog) bool {
		return len(o.partitions) > 0 && !slices.Contains(o.partitions, l.Partition)
	})
}

// findWithheld looks for the records that a consume with an end will leave out, because they are
// behind an open transaction. Call it before the subscription fixes its end. It holds that up only
// briefly, so that a leader that does not respond is not waited for twice; result waits for the rest.
func (o *consumeOptions) findWithheld(ctx context.Context, c *client.Client) (result func() []opentxn.UnstableLog, stop func()) {
	if !o.ends || o.uncommitted {
		return func() []opentxn.UnstableLog { return nil }, func() {}
	}
	ctx, cancel := context.WithTimeout(ctx, o.app.Timeout)
	var logs []opentxn.UnstableLog
	found := make(chan struct{})
	go func() {
		defer close(found)
		if logs = o.unstable(ctx, c); o.until == client.End() {
			return
		}
		ends := map[string]map[int32]int64{}
		logs = slices.DeleteFunc(logs, func(l opentxn.UnstableLog) bool { // the range may end before the transaction
			if _, asked := ends[l.Topic]; !asked {
				ends[l.Topic], _ = c.Offsets(ctx, l.Topic, o.until, o.partitions...)
			}
			end, known := ends[l.Topic][l.Partition]
			return known && end <= l.Stable
		})
	}()
	select {
	case <-found:
	case <-time.After(probe.Timeout):
	}
	return func() []opentxn.UnstableLog { <-found; return logs }, func() { cancel(); <-found }
}

// unstableNote is what consume says about logs.
func unstableNote(logs []opentxn.UnstableLog) string {
	return fmt.Sprintf("%s; read on with --read-uncommitted, or see: %s", opentxn.DescribeUnstable(logs), opentxn.SeeUnstable(logs))
}
