package opentxn

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
)

// UnstableLog is a partition in which an open transaction keeps records from consumers with
// read_committed.
type UnstableLog struct {
	app.PartitionOfTopic
	Stable, high int64 // the last stable offset, and the high watermark
}

// FindUnstable returns the partitions of these topics that have an open transaction, sorted. It
// leaves out those whose leader does not respond.
func FindUnstable(ctx context.Context, c *client.Client, topics ...string) (all []UnstableLog) {
	if len(topics) == 0 {
		return nil // kadm would ask for all
	}
	// In the other order, records that arrive in between would look like an open transaction.
	highs, _ := c.Admin().Kadm().ListEndOffsets(ctx, topics...)
	stables, _ := c.Admin().Kadm().ListCommittedOffsets(ctx, topics...)
	for _, o := range highs.Offsets().Sorted() {
		stable, high := probe.OffsetOr(stables, o.Topic, o.Partition), probe.OffsetOr(highs, o.Topic, o.Partition)
		if stable >= 0 && stable < high {
			all = append(all, UnstableLog{app.PartitionOfTopic{Topic: o.Topic, Partition: o.Partition}, stable, high})
		}
	}
	return all
}

// DescribeUnstable says where an open transaction holds records back. logs is not empty.
func DescribeUnstable(logs []UnstableLog) string {
	l := logs[0]
	text := fmt.Sprintf("an open transaction holds back %s of topic %q partition %d, from offset %d",
		app.Count(l.high-l.Stable, "offset"), l.Topic, l.Partition, l.Stable)
	if len(logs) > 1 {
		text += ", and more in " + app.Count(len(logs)-1, "other partition")
	}
	return text
}

// SeeUnstable is the command that lists the transactions of logs, which are sorted.
func SeeUnstable(logs []UnstableLog) string {
	if logs[0].Topic != logs[len(logs)-1].Topic {
		return "millrace txn list"
	}
	return ListInTopic(logs[0].Topic)
}

// ListInTopic is the command that lists the transactions of a topic.
func ListInTopic(topic string) string { return "millrace txn list --topic " + app.ShellWord(topic) }
