package txnload

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testing/checker"
	"github.com/millrace/millrace/internal/testing/durability/rawclient"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	// rebalanceTimeout is how long a copier has to give up a partition.
	rebalanceTimeout = 500 * time.Millisecond
	// A copier leaves its group in one round of leaveOneIn.
	leaveOneIn = 25
	// copyBytes bounds the input of one transaction.
	copyBytes = 64 << 10
)

// copier is a consume-transform-produce loop in a KIP-848 group.
type copier struct {
	*worker
	epoch     int32 // of the member; 0 before it has joined
	owned     []kmsg.ConsumerGroupHeartbeatRequestTopic
	positions map[int32]int64 // of the partitions for which the copier knows the committed offset
}

// run is the loop of a copier. It finishes its transaction when until ends.
func (c *copier) run(ctx, until context.Context) {
	c.positions = map[int32]int64{}
	for c.Pause(until, c.config.Pause) && c.ready(until) {
		if c.epoch > 0 && c.OneIn(leaveOneIn) {
			c.leave(ctx)
			c.Pause(until, rebalanceTimeout/2)
			continue
		}
		before, epoch := c.partitions(), c.epoch
		if !c.heartbeat(ctx) {
			continue
		}
		owned := c.partitions()
		if len(owned) < len(before) && c.OneIn(2) {
			// The member misses its rebalance timeout, and goes on with what it had.
			timeutil.Sleep(until, rebalanceTimeout+time.Duration(c.Rand.IntN(200)-50)*time.Millisecond)
			if memberFenced(c.copy(ctx, before[c.Rand.IntN(len(before))], epoch)) {
				c.count(ZombieFenced)
			}
		}
		if c.epoch != epoch || !slices.Equal(owned, before) {
			clear(c.positions)
		}
		if len(owned) > 0 && c.ready(until) {
			_ = c.copy(ctx, owned[c.Rand.IntN(len(owned))], c.epoch) // the next round tries again
		}
	}
}

func (c *copier) partitions() []int32 {
	if len(c.owned) == 0 {
		return nil
	}
	return c.owned[0].Partitions
}

func (c *copier) heartbeatRequest(epoch int32) *kmsg.ConsumerGroupHeartbeatRequest {
	return &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: Group, MemberID: c.name, MemberEpoch: epoch, RebalanceTimeoutMillis: int32(rebalanceTimeout.Milliseconds()),
		SubscribedTopicNames: []string{InputTopic}, Topics: append([]kmsg.ConsumerGroupHeartbeatRequestTopic{}, c.owned...),
	}
}

// heartbeat reports what the member owns, and takes its assignment. It returns false on an error.
func (c *copier) heartbeat(ctx context.Context) bool {
	req := c.heartbeatRequest(c.epoch)
	resp, err := c.Call(ctx, groupCoordinator, req)
	switch {
	case err == nil:
	case rawclient.Retriable(err):
		return false
	case rawclient.Is(err, kerr.FencedMemberEpoch, kerr.UnknownMemberID):
		c.epoch, c.owned = 0, nil
		return false
	default:
		c.Unexpected(req, err)
		return false
	}
	r := resp.(*kmsg.ConsumerGroupHeartbeatResponse)
	if c.epoch = r.MemberEpoch; r.Assignment != nil {
		c.owned = nil
		for _, t := range r.Assignment.Topics {
			c.owned = append(c.owned, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
		}
	}
	return true
}

func (c *copier) leave(ctx context.Context) {
	c.epoch, c.owned = 0, nil
	_, _ = c.Call(ctx, groupCoordinator, c.heartbeatRequest(-1)) // if it fails, the next join has the same effect
}

// copy copies what an input partition has after the committed offset, in one transaction.
func (c *copier) copy(ctx context.Context, partition, memberEpoch int32) error {
	from, known := c.positions[partition]
	delete(c.positions, partition)
	if !known {
		var err error
		if from, err = c.committed(ctx, partition); err != nil {
			return err
		}
	}
	inputs, next, err := c.fetch(ctx, checker.Partition{Topic: InputTopic, Number: partition}, from, copyBytes, 0)
	if err != nil {
		return err
	}
	if len(inputs) == 0 {
		c.positions[partition] = next
		return nil
	}
	var outputs []checker.Write
	for _, input := range inputs {
		outputs = append(outputs, checker.Write{Partition: output, Input: input.Record})
	}
	err = c.transact(ctx, func(t *transaction) error {
		if err := t.write(ctx, outputs...); err != nil {
			return err
		}
		return t.commitOffset(ctx, c.name, memberEpoch, partition, next)
	})
	if err == nil {
		c.positions[partition] = next
		c.history.Reached(committedName(partition), next)
	}
	return err
}
