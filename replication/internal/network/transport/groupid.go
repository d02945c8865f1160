package transport

import (
	"strconv"

	"github.com/millrace/millrace/segment"
)

// GroupID names a raft group in a cluster. The zero value is the metadata group;
// every other group is one partition, under its topic's id and not its name,
// because a topic may be deleted and created again.
type GroupID struct {
	// Topic is the id of the partition's topic.
	Topic segment.TopicID
	// Partition is the partition's number in its topic, from 0.
	Partition int32
}

// String is "metadata" or the topic ID and the partition, as in directory names.
func (g GroupID) String() string {
	if g == (GroupID{}) {
		return "metadata"
	}
	return g.Topic.String() + "/" + strconv.Itoa(int(g.Partition))
}
