package groups

import (
	"github.com/millrace/millrace/segment"
)

// Topic is what the coordinator needs to know about a topic.
type Topic struct {
	// Name is the name, which the keys of committed offsets hold.
	Name string
	// ID is the id, which newer requests use instead.
	ID segment.TopicID
	// Created is the metadata index of the record that created the topic. A topic
	// deleted and created again under its name has a larger one.
	Created uint64
	// FirstEpoch is its lowest leader epoch, which is above those of earlier topics of its name.
	FirstEpoch int32
	// Partitions is the number of partitions, numbered from 0.
	Partitions int32
}
