package opentxn

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/ops"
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
	// In the other order, records that arrive in between would look like an open transaction.
	highs := ops.OffsetsOfTopics(ctx, c.Kgo(), ops.HighWatermark, topics...)
	stables := ops.OffsetsOfTopics(ctx, c.Kgo(), ops.StableEnd, topics...)
	for _, topic := range slices.Sorted(maps.Keys(highs)) {
		for _, partition := range slices.Sorted(maps.Keys(highs[topic].Found)) {
			stable := stables[topic].Of(partition)
			high := highs[topic].Of(partition)
			if stable >= 0 && stable < high {
				all = append(all, UnstableLog{app.PartitionOfTopic{Topic: topic, Partition: partition}, stable, high})
			}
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
		var more int64
		for _, l := range logs[1:] {
			more += l.high - l.Stable
		}
		text += fmt.Sprintf(", and %d more in %s", more, app.Count(len(logs)-1, "other partition"))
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

// NoteLag tells where open transactions hold records back from a group. Lag ends at them, so a
// group that is stuck would seem to have read everything.
func NoteLag(a *app.App, g client.GroupLag) {
	var logs []UnstableLog
	for _, p := range g.Partitions {
		if from := max(p.End, p.Committed); p.Withheld > 0 {
			logs = append(logs, UnstableLog{app.PartitionOfTopic{Topic: p.Topic, Partition: p.Partition}, from, from + p.Withheld})
		}
	}
	if len(logs) > 0 {
		a.Notef("%s, which LAG does not count; see: %s", DescribeUnstable(logs), SeeUnstable(logs))
	}
}

// NotInside leaves out the partitions in which a group has read into an open transaction. Its
// offset is beyond the last stable one there, and yet within the log.
func NotInside(ctx context.Context, c *client.Client, partitions []client.PartitionLag) []client.PartitionLag {
	var topics []string
	for _, p := range partitions {
		if p.Records >= 0 && p.Committed > p.End {
			topics = append(topics, p.Topic)
		}
	}
	logs := FindUnstable(ctx, c, slices.Compact(topics)...)
	return slices.DeleteFunc(slices.Clone(partitions), func(p client.PartitionLag) bool {
		return p.Committed > p.End && slices.ContainsFunc(logs, func(l UnstableLog) bool {
			return l.Topic == p.Topic && l.Partition == p.Partition && p.Committed <= l.high
		})
	})
}

// NoteWithheld is NoteLag for a group in a list.
func NoteWithheld(a *app.App, group string, offsets int64) {
	if offsets > 0 {
		a.Notef("an open transaction holds back %s from group %q, which LAG does not count; see: millrace txn list", app.Count(offsets, "offset"), group)
	}
}
