package scan

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/search"
)

// Topic is a topic as the cluster's metadata has it.
type Topic struct {
	Name string
	// ID is zero with brokers before Kafka 2.8.
	ID [16]byte
	// Leaders has that of each partition, or a negative number for none.
	Leaders []int32

	missing bool // it was asked for by name, and does not exist
}

// ListTopics returns the topics with these names, or without names all that the user may describe.
func ListTopics(ctx context.Context, cluster ops.Transport, names ...string) ([]Topic, error) {
	request := &kmsg.MetadataRequest{}
	for _, name := range names {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	response, _, err := cluster.Request(ctx, request)
	if err != nil {
		return nil, err
	}

	var topics []Topic
	for _, t := range response.(*kmsg.MetadataResponse).Topics {
		if t.Topic != nil {
			topics = append(topics, topicOf(t))
		}
	}
	return topics, nil
}

func topicOf(t kmsg.MetadataResponseTopic) Topic {
	topic := Topic{
		Name:    *t.Topic,
		ID:      t.TopicID,
		Leaders: slices.Repeat([]int32{-1}, len(t.Partitions)),
		missing: t.ErrorCode == kerr.UnknownTopicOrPartition.Code,
	}
	for _, p := range t.Partitions {
		if p.Partition >= 0 && int(p.Partition) < len(topic.Leaders) {
			topic.Leaders[p.Partition] = p.Leader
		}
	}
	return topic
}

// startRefresh asks for the current leaders of the topics that have a failing partition.
func (s *scanner) startRefresh(ctx context.Context) {
	if s.refreshing || time.Now().Before(s.refreshAt) {
		return
	}

	var failing []string
	for _, p := range s.queue {
		if p.failure != nil {
			failing = append(failing, p.topic)
		}
	}
	if len(failing) == 0 {
		return
	}
	slices.Sort(failing)

	s.refreshing = true
	go func() {
		limited, cancel := context.WithTimeout(ctx, s.Timeout/2)
		defer cancel()

		// After an error the partitions keep their leaders, and the next refresh asks again.
		current, _ := ListTopics(limited, s.Cluster, slices.Compact(failing)...)
		s.refreshed <- current
	}()
}

var errTopicDeleted = fmt.Errorf("it was %w", search.ErrDeleted)

// applyRefresh gives the waiting partitions their current leaders, and gives up those of deleted topics.
func (s *scanner) applyRefresh(current []Topic) {
	s.refreshing = false
	s.refreshAt = time.Now().Add(retryPause)

	byName := map[string]Topic{}
	for _, t := range current {
		byName[t.Name] = t
	}

	for _, p := range s.queue {
		t := byName[p.topic]
		listed := int(p.number) < len(t.Leaders)
		switch {
		case t.missing, listed && t.ID != p.topicID:
			s.giveUp(p, errTopicDeleted)
		case listed:
			p.leader = t.Leaders[p.number]
		}
	}
	s.queue = slices.DeleteFunc(s.queue, func(p *partition) bool { return p.state == finished })
}
