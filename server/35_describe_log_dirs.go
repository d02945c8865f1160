package server

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/tags"
)

// LowSpaceTag is a tagged field of Millrace's own on a directory of DescribeLogDirs. It is there
// while the broker refuses records for lack of space, and holds a line for people.
const LowSpaceTag = tags.LowSpace

// UnhealedTag is another, while replicas stay damaged: a list of replication.Unhealed, as JSON.
const UnhealedTag = tags.Unhealed

// DescribeLogDirs (key 35). Version 2 is flexible, 3 adds an error code of the
// whole, 4 the size of the volume, 5 whether the directory is cordoned, which that of a drained
// broker is. A broker has one directory, its data folder, and answers for the replicas on itself;
// what is copied for one counts.
func handleDescribeLogDirs(ctx context.Context, n *node, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.DescribeLogDirsRequest)
	view := n.cluster.View()
	dir := kmsg.NewDescribeLogDirsResponseDir()
	dir.Dir, dir.IsCordoned = n.dataDir, view.Drained(n.cluster.Node())
	space := n.cluster.DiskSpace()
	dir.TotalBytes, dir.UsableBytes = space.Total, space.Free
	if space.Low {
		dir.UnknownTags.Set(LowSpaceTag, []byte(space.String()))
	}
	if unhealed := n.cluster.Unhealed(); len(unhealed) > 0 {
		list, _ := json.Marshal(unhealed) // texts and numbers
		dir.UnknownTags.Set(UnhealedTag, list)
	}
	if body.Topics == nil {
		for t := range view.Topics() {
			dir.Topics = appendLogs(dir.Topics, n, t, nil)
		}
	}
	wanted := map[string][]int32{} // a request may repeat topics and partitions
	for _, t := range body.Topics {
		wanted[t.Topic] = append(wanted[t.Topic], t.Partitions...)
	}
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		if t, ok := view.TopicNamed(name); ok && len(wanted[name]) > 0 {
			slices.Sort(wanted[name])
			dir.Topics = appendLogs(dir.Topics, n, t, slices.Compact(wanted[name]))
		}
	}
	body.UnknownTags.Each(func(tag uint32, _ []byte) {
		if tag == UsageTag {
			addUsage(ctx, n, view, dir.Topics)
		}
	})
	resp := kmsg.NewPtrDescribeLogDirsResponse()
	resp.Dirs = append(resp.Dirs, dir)
	return resp, nil
}

// appendLogs adds the replicas of a topic that are on this node; numbers nil
// stands for all partitions.
func appendLogs(all []kmsg.DescribeLogDirsResponseDirTopic, n *node, t *metadata.Topic, numbers []int32) []kmsg.DescribeLogDirsResponseDirTopic {
	if numbers == nil {
		for i := range t.Partitions {
			numbers = append(numbers, int32(i))
		}
	}
	answer := kmsg.NewDescribeLogDirsResponseDirTopic()
	answer.Topic = t.Name
	for _, number := range numbers {
		p, ok := n.cluster.Partition(t.ID, number)
		if !ok {
			continue
		}
		sp := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
		sp.Partition, sp.Size = number, p.Log().Size()+p.Copied()
		answer.Partitions = append(answer.Partitions, sp)
	}
	if len(answer.Partitions) == 0 {
		return all
	}
	return append(all, answer)
}

// UsageTag is a tagged field of Millrace's own. A DescribeLogDirs that has it gets a log.Usage, as
// JSON, in the same field of each partition.
const UsageTag = tags.Usage

// What one request may cost: places that are sampled in a topic (but one in each partition) and in a
// partition, and time.
const (
	topicSamples     = 256
	partitionSamples = 32
	samplingTime     = 2 * time.Second
)

// addUsage fills in UsageTag. One request at a time samples, which bounds the memory for it.
func addUsage(ctx context.Context, n *node, view *metadata.View, topics []kmsg.DescribeLogDirsResponseDirTopic) {
	ctx, cancel := context.WithTimeout(ctx, samplingTime)
	defer cancel()
	n.sampling.Lock()
	defer n.sampling.Unlock()
	for _, answer := range topics {
		t, _ := view.TopicNamed(answer.Topic) // the answer was made of this view
		places := min(1+topicSamples/len(answer.Partitions), partitionSamples)
		for i := range answer.Partitions {
			if p, ok := n.cluster.Partition(t.ID, answer.Partitions[i].Partition); ok {
				usage, _ := json.Marshal(p.Log().Usage(ctx, places)) // numbers alone
				answer.Partitions[i].UnknownTags.Set(UsageTag, usage)
			}
		}
	}
}
