package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/client"
)

// unstableLog is a partition in which an open transaction keeps records from consumers with
// read_committed.
type unstableLog struct {
	partitionOfTopic
	stable, high int64 // the last stable offset, and the high watermark
}

// findUnstable returns the partitions of these topics that have an open transaction, sorted. It
// leaves out those whose leader does not respond.
func findUnstable(ctx context.Context, c *client.Client, topics ...string) (all []unstableLog) {
	if len(topics) == 0 {
		return nil // kadm would ask for all
	}
	// In the other order, records that arrive in between would look like an open transaction.
	highs, _ := c.Admin().Kadm().ListEndOffsets(ctx, topics...)
	stables, _ := c.Admin().Kadm().ListCommittedOffsets(ctx, topics...)
	for _, o := range highs.Offsets().Sorted() {
		stable, high := offsetOr(stables, o.Topic, o.Partition), offsetOr(highs, o.Topic, o.Partition)
		if stable >= 0 && stable < high {
			all = append(all, unstableLog{partitionOfTopic{o.Topic, o.Partition}, stable, high})
		}
	}
	return all
}

// describeUnstable says where an open transaction holds records back. logs is not empty.
func describeUnstable(logs []unstableLog) string {
	l := logs[0]
	text := fmt.Sprintf("an open transaction holds back %s of topic %q partition %d, from offset %d",
		count(l.high-l.stable, "offset"), l.Topic, l.Partition, l.stable)
	if len(logs) > 1 {
		text += ", and more in " + count(len(logs)-1, "other partition")
	}
	return text
}

// seeUnstable is the command that lists the transactions of logs, which are sorted.
func seeUnstable(logs []unstableLog) string {
	if logs[0].Topic != logs[len(logs)-1].Topic {
		return "millrace txn list"
	}
	return listInTopic(logs[0].Topic)
}

func listInTopic(topic string) string { return "millrace txn list --topic " + shellWord(topic) }

// unstable is findUnstable for the partitions that consume reads.
func (o *consumeOptions) unstable(ctx context.Context, c *client.Client) []unstableLog {
	return slices.DeleteFunc(findUnstable(ctx, c, o.topics.all()...), func(l unstableLog) bool {
		return len(o.partitions) > 0 && !slices.Contains(o.partitions, l.Partition)
	})
}

// findWithheld looks for the records that a consume with an end will leave out, because they are
// behind an open transaction. Call it before the subscription fixes its end. It holds that up only
// briefly, so that a leader that does not respond is not waited for twice; result waits for the rest.
func (o *consumeOptions) findWithheld(ctx context.Context, c *client.Client) (result func() []unstableLog, stop func()) {
	if !o.ends || o.uncommitted {
		return func() []unstableLog { return nil }, func() {}
	}
	ctx, cancel := context.WithTimeout(ctx, o.app.timeout)
	var logs []unstableLog
	found := make(chan struct{})
	go func() {
		defer close(found)
		if logs = o.unstable(ctx, c); o.until == client.End() {
			return
		}
		ends := map[string]map[int32]int64{}
		logs = slices.DeleteFunc(logs, func(l unstableLog) bool { // the range may end before the transaction
			if _, asked := ends[l.Topic]; !asked {
				ends[l.Topic], _ = c.Offsets(ctx, l.Topic, o.until, o.partitions...)
			}
			end, known := ends[l.Topic][l.Partition]
			return known && end <= l.stable
		})
	}()
	select {
	case <-found:
	case <-time.After(probeTimeout):
	}
	return func() []unstableLog { <-found; return logs }, func() { cancel(); <-found }
}

// unstableNote is what consume says about logs.
func unstableNote(logs []unstableLog) string {
	return fmt.Sprintf("%s; read on with --read-uncommitted, or see: %s", describeUnstable(logs), seeUnstable(logs))
}
