package records

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
)

const (
	// damageLook is after how long a consumer first asks for damage; it doubles up to damageLookMost.
	damageLook     = 2 * time.Second
	damageLookMost = time.Minute
)

// watchDamage tells, once, of damage on the leader of a partition that is read. The client retries
// a fetch that meets it, rightly, and without a word.
func (o *consumeOptions) watchDamage(ctx context.Context, c *client.Client) (stop func()) {
	ctx, cancel := context.WithCancel(ops.Optional(ctx))
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for pause := damageLook; ; pause = min(2*pause, damageLookMost) {
			select {
			case <-ctx.Done():
				return
			case <-time.After(pause):
			}
			if !probe.MayDescribeCluster(ctx, c) {
				return
			}
			topics := o.topics.all()
			brokers, _ := ops.BrokerIDs(ctx, c.Kgo()) // without them nobody is asked
			if w, found := archiveFailure(ctx, c, brokers, topics); found {
				fmt.Fprintf(o.app.Err, "note: %s\nnote: reading waits there; %s\n", app.Escape(w.Message), app.Escape(w.Hint))
				return
			}
			for _, d := range app.Service(c).DiskFaults(ctx, brokers).Corrupt {
				read := slices.Contains(topics, d.Topic) && (len(o.partitions) == 0 || slices.Contains(o.partitions, d.Partition))
				if read && leads(ctx, c, d.Broker, d.Topic, d.Partition) {
					fmt.Fprintf(o.app.Err, "note: %v\nnote: reading waits at damaged records; %s\n", probe.ToDamagedReplica(d), probe.HintDamage)
					return
				}
			}
		}
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}

// archiveFailure returns a broker's warning that it cannot read one of the topics from the archive.
func archiveFailure(ctx context.Context, c *client.Client, brokers []int32, topics []string) (tags.Warning, bool) {
	ctx, cancel := context.WithTimeout(ctx, damageLook)
	defer cancel()
	for _, broker := range brokers {
		status, _, _ := ops.Status(ctx, c.Kgo().Broker(int(broker)))
		if status == nil {
			continue
		}
		for _, w := range status.Warnings {
			if w.Name == tags.ArchiveWarning && w.Failure && slices.ContainsFunc(topics, func(t string) bool { return strings.Contains(w.Message, " "+t+"-") }) {
				return w, true
			}
		}
	}
	return tags.Warning{}, false
}

// leads reports whether a broker is known to lead a partition.
func leads(ctx context.Context, c *client.Client, broker int32, topic string, partition int32) bool {
	response, err := ops.MetadataQuery{Topics: []string{topic}}.AskCached(ctx, c.Kgo())
	if err != nil {
		return false
	}
	return slices.ContainsFunc(ops.TopicsByName(response)[topic].Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
		return p.Partition == partition && p.Leader == broker
	})
}
