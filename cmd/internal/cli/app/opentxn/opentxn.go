// Package opentxn finds the open transactions that keep consumers waiting, and words the hints
// about them.
package opentxn

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// IsOpen reports whether a transactional id has a transaction that has not ended.
func IsOpen(t client.TransactionInfo) bool { return !t.Started.IsZero() }

// Age is the time since then, and negative if that is not known. A broker's clock may be ahead.
func Age(a *app.App, since time.Time) time.Duration {
	if since.IsZero() {
		return -1
	}
	return max(a.Now().Sub(since), 0)
}

// oldestFirst sorts the open transactions by their start, and the other ids after them by name.
func oldestFirst(a, b client.TransactionInfo) int {
	switch {
	case IsOpen(a) == IsOpen(b):
		return cmp.Or(a.Started.Compare(b.Started), strings.Compare(a.ID, b.ID))
	case IsOpen(a):
		return -1
	}
	return 1
}

// AbortCommand ends the transaction of an id.
func AbortCommand(id string) string { return Command("abort", id) }

// Command is the command line of a subcommand of txn for an id.
func Command(name, id string) string {
	if strings.HasPrefix(id, "-") {
		name += " --"
	}
	return "millrace txn " + name + " " + app.ShellWord(id)
}

// AbortHangingCommand ends a hanging transaction.
func AbortHangingCommand(p client.ProducerInfo) string {
	if strings.HasPrefix(p.Topic, "-") {
		return fmt.Sprintf("millrace txn abort --start-offset %d -- %s %d", p.TransactionStart, p.Topic, p.Partition)
	}
	return fmt.Sprintf("millrace txn abort %s %d --start-offset %d", p.Topic, p.Partition, p.TransactionStart)
}

// Survey returns all transactional ids, the oldest transaction first, and the hanging
// transactions of these partitions or of all. With an error it returns what the other brokers said.
func Survey(ctx context.Context, c *client.Client, only ...client.TopicPartitions) ([]client.TransactionInfo, []client.ProducerInfo, error) {
	var hanging []client.ProducerInfo
	searched := make(chan error)
	go func() { // so that a broker that does not respond is waited for once
		var err error
		hanging, err = c.Admin().HangingTransactions(ctx, only...)
		searched <- err
	}()
	ids, err := c.Admin().Transactions(ctx)
	slices.SortFunc(ids, oldestFirst)
	err = cmp.Or(err, <-searched)
	return ids, hanging, err
}
