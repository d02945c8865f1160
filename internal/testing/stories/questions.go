package stories

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testing/stories/story"
)

const (
	// noticeLimit bounds the wait of a step that names no time.
	noticeLimit = 30 * time.Second
	// pollInterval is the pause between two questions, and so the precision of what steps measure.
	pollInterval = 20 * time.Millisecond
)

// poll calls a check until it passes. It returns the last failure if none has passed by the deadline.
func poll(ctx context.Context, deadline time.Time, check func() error) error {
	for {
		err := check()
		if err == nil || time.Now().After(deadline) {
			return err
		}

		interrupted := sleep(ctx, pollInterval)
		if interrupted != nil {
			return interrupted
		}
	}
}

// soon returns the deadline of a step that names no time.
func soon() time.Time { return time.Now().Add(noticeLimit) }

// responsive returns the brokers that can answer a client. A question to any other would add its
// time-out to what a step measures.
func (w *world) responsive() []int {
	return w.where(func(m *machine) bool { return m.process == running && !m.poweredOff })
}

// describeAt returns the partitions of a topic as one broker has them, by their numbers.
func (o *watcher) describeAt(ctx context.Context, id int, topic string) ([]kmsg.MetadataResponseTopicPartition, error) {
	response, err := o.request(ctx, id, &kmsg.MetadataRequest{Version: 8, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}})
	if err != nil {
		return nil, fmt.Errorf("ask broker %d: %w", id, err)
	}

	topics := response.(*kmsg.MetadataResponse).Topics
	if len(topics) != 1 || len(topics[0].Partitions) == 0 {
		return nil, fmt.Errorf("broker %d has no partitions of %s", id, topic)
	}

	partitions := topics[0].Partitions
	slices.SortFunc(partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return int(a.Partition - b.Partition) })
	return partitions, nil
}

// describe returns the partitions of a topic, each with the newest leader that one of some brokers knows.
// A broker that cannot reach a leader names none, and a leader that is cut off still names itself.
func (o *watcher) describe(ctx context.Context, ids []int, topic string) ([]kmsg.MetadataResponseTopicPartition, error) {
	var newest []kmsg.MetadataResponseTopicPartition
	failures := []error{errors.New("no broker answers")}

	for _, id := range ids {
		partitions, err := o.describeAt(ctx, id, topic)
		if err != nil {
			failures = append(failures, err)
			continue
		}
		if newest == nil {
			newest = partitions
		}

		for i, partition := range partitions {
			isNewer := newest[i].Leader == noLeader || partition.LeaderEpoch > newest[i].LeaderEpoch
			if partition.Leader != noLeader && isNewer {
				newest[i] = partition
			}
		}
	}

	if newest == nil {
		return nil, errors.Join(failures...)
	}
	return newest, nil
}

// describeLed is describe, and fails unless one of those brokers leads each partition.
func (o *watcher) describeLed(ctx context.Context, ids []int, topic string) ([]kmsg.MetadataResponseTopicPartition, error) {
	partitions, err := o.describe(ctx, ids, topic)
	if err != nil {
		return nil, err
	}

	for _, partition := range partitions {
		if !slices.Contains(ids, int(partition.Leader)) {
			return nil, fmt.Errorf("the leader of %s/%d is %d", topic, partition.Partition, partition.Leader)
		}
	}
	return partitions, nil
}

// awaitLeaders returns the partitions of a topic once each has a leader that can answer.
func (o *watcher) awaitLeaders(ctx context.Context, topic string) (partitions []kmsg.MetadataResponseTopicPartition, err error) {
	err = poll(ctx, soon(), func() error {
		partitions, err = o.describeLed(ctx, ask(o.player, (*world).responsive), topic)
		return err
	})
	return partitions, err
}

// endAt returns where a broker says that a partition's committed records end.
func (o *watcher) endAt(ctx context.Context, id int, partition partitionID) (int64, error) {
	response, err := o.request(ctx, id, offsetRequest(partition, highWatermark))
	if err != nil {
		return 0, err
	}
	return offsetIn(response.(*kmsg.ListOffsetsResponse))
}

// awaitEnds returns where the leaders say that the partitions of a topic end.
func (o *watcher) awaitEnds(ctx context.Context, topic string) (ends []int64, err error) {
	err = poll(ctx, soon(), func() error {
		partitions, err := o.describeLed(ctx, ask(o.player, (*world).responsive), topic)
		if err != nil {
			return err
		}

		ends = make([]int64, len(partitions))
		for i, partition := range partitions {
			ends[i], err = o.endAt(ctx, int(partition.Leader), partitionID{topic, i})
			if err != nil {
				return fmt.Errorf("ask for the end of %s/%d: %w", topic, i, err)
			}
		}
		return nil
	})
	return ends, err
}

// findRole returns the broker that has the role which a step names.
func (p *player) findRole(ctx context.Context, step story.Step) (id int, err error) {
	if step.Kind == story.LetCommit {
		return p.awaitCommitter(ctx)
	}

	o := p.newWatcher()
	defer o.close()

	err = poll(ctx, soon(), func() error {
		brokers := ask(p, (*world).responsive)
		id, err = o.askRole(ctx, brokers, step)
		if err == nil && !slices.Contains(brokers, id) {
			return fmt.Errorf("that role is with %d", id)
		}
		return err
	})
	return id, err
}

// awaitCommitter returns a coordinator as soon as it has confirmed a commit to the load of transactions.
func (p *player) awaitCommitter(ctx context.Context) (int, error) {
	select {
	case id := <-p.transactions().Commits():
		return int(id), nil
	case <-time.After(loadTimeout):
		return 0, errors.New("no transaction is committed")
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// askRole asks some brokers once who has a role.
func (o *watcher) askRole(ctx context.Context, ids []int, step story.Step) (int, error) {
	switch {
	case len(ids) == 0:
		return 0, errors.New("no broker runs")
	case step.Kind == story.LetLeadMetadata:
		return o.askQuorum(ctx, ids[0])[theMetadata].leader, nil
	case step.Kind == story.LetCoordinate:
		response, err := o.request(ctx, ids[0], &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: step.Group})
		if err != nil {
			return 0, err
		}
		found := response.(*kmsg.FindCoordinatorResponse)
		return int(found.NodeID), kerr.ErrorForCode(found.ErrorCode)
	}

	partitions, err := o.describe(ctx, ids, step.Topic)
	if err != nil {
		return 0, err
	}
	return int(partitions[step.Partition].Leader), nil
}
