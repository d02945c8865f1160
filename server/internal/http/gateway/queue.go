package gateway

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
	"github.com/millrace/millrace/server/internal/queue/sharestate"
	"github.com/millrace/millrace/server/internal/relay"
)

const (
	// A receive that finds nothing asks again after a pause that doubles up to maxReceivePause.
	minReceivePause, maxReceivePause = 10 * time.Millisecond, 200 * time.Millisecond
	// The gateway remembers up to maxBegun queues for begunTime, and waits beginTime for their leaders.
	maxBegun, begunTime, beginTime = 1000, 10 * time.Second, time.Second
	// slotWait is how long a receive waits for its turn at one leader before it tries the others.
	slotWait = 500 * time.Millisecond
	// recordLimit is the ShareAcquireMode in which MaxRecords is exact.
	recordLimit = 1
)

// Queue is one caller's access to a topic through a share group.
type Queue struct {
	topic *Topic
	group string
}

// Queue returns the topic as a share group sees it. The brokers authorize the group.
func (t *Topic) Queue(group string) (*Queue, error) {
	if strings.TrimSpace(group) == "" || len(group) > sharegroup.MaxID {
		return nil, errorf(kerr.InvalidGroupID, "the id of a share group has 1 to %d bytes", sharegroup.MaxID)
	}
	return &Queue{t, group}, nil
}

// Delivery is a record that is locked for whoever has its receipt.
type Delivery struct {
	Record  *kgo.Record
	Receipt Receipt
	Count   int16
	// LockedUntil is counted from the request, so the lock does not time out sooner.
	LockedUntil time.Time
}

// Receive locks up to limit records, all at one leader, and calls deliver once unless there are
// none within wait. It releases them if deliver fails. check is called before each request.
//
// It asks one leader at a time, and never with a long poll. Polls at several leaders would lock
// more than limit, and another broker is not told that a caller has gone: its poll would lock the
// next record for nobody.
func (q *Queue) Receive(ctx context.Context, limit int32, wait time.Duration, check func() error, deliver func([]Delivery) error) error {
	began, r := time.Now(), &receive{Queue: q, member: memberID{rand.Uint64(), rand.Uint64()}, limit: limit}
	defer r.hold(0)
	r.begin(ctx)
	for pause := minReceivePause; ; pause = min(2*pause, maxReceivePause) {
		byLeader, failure := q.leaders()
		nodes := slices.Collect(maps.Keys(byLeader))
		for _, i := range rand.Perm(len(nodes)) { // so that none starves
			if err := cmp.Or(context.Cause(ctx), check()); err != nil {
				return err
			}
			if failure = cmp.Or(r.ask(ctx, nodes[i], byLeader[nodes[i]]), failure); len(r.locked) > 0 {
				return r.finish(ctx, deliver)
			}
			if r.hold(0); failure != nil && !failure.Code.Retriable {
				return failure
			}
		}
		left, throttled := wait-time.Since(began), q.topic.throttleLeft()
		switch {
		case failure != nil && (byLeader == nil || left <= 0 && time.Since(began) > leaderTimeout):
			return failure
		case throttled > max(left, 0):
			return q.topic.overQuota(throttled)
		case failure == nil && left <= 0:
			return nil
		}
		select {
		case <-time.After(max(pause, throttled)):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// leaders returns the partitions that have a leader, or nil if the topic is gone.
func (q *Queue) leaders() (byLeader map[metadata.NodeID][]kmsg.ShareFetchRequestTopicPartition, failure *Error) {
	now, exists := q.topic.gateway.config.Cluster.View().Topic(q.topic.meta.ID)
	if !exists {
		return nil, errorf(kerr.UnknownTopicOrPartition, "topic %q was deleted", q.topic.Name())
	}
	byLeader = map[metadata.NodeID][]kmsg.ShareFetchRequestTopicPartition{}
	for partition := range int32(now.Announced()) {
		if node, led := q.topic.leader(partition); led && q.topic.gateway.config.Cluster.Alive(node) {
			byLeader[node] = append(byLeader[node], kmsg.ShareFetchRequestTopicPartition{Partition: partition})
		} else {
			failure = unreachable(partition, "it has no leader")
		}
	}
	return byLeader, failure
}

// receive is one call of Receive.
type receive struct {
	*Queue
	member memberID
	limit  int32
	memory int64
	locked []Delivery
	// unusable says why what is locked cannot be delivered.
	unusable error
}

// hold changes the memory that is held, unless there is too little.
func (r *receive) hold(memory int64) bool {
	g := r.topic.gateway
	if memory = min(memory, g.config.ReadMemory); memory <= r.memory {
		g.memory.Release(r.memory - memory)
	} else if !g.memory.TryAcquire(memory - r.memory) {
		return false
	}
	r.memory = memory
	return true
}

// await is hold that waits. The slots bound the responses that are uncounted meanwhile.
func (r *receive) await(ctx context.Context, memory int64, atMost time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, atMost)
	defer cancel()
	r.hold(0)
	g := r.topic.gateway
	if memory = min(memory, g.config.ReadMemory); g.memory.Acquire(ctx, memory) != nil {
		return false
	}
	r.memory = memory
	return true
}

func (r *receive) request(partitions []kmsg.ShareFetchRequestTopicPartition, records int32) kmsg.Request {
	request := &kmsg.ShareFetchRequest{Version: 2, GroupID: &r.group, MemberID: new(r.member.String()), MaxBytes: fetchBytes, MaxRecords: records,
		ShareAcquireMode: recordLimit, Topics: []kmsg.ShareFetchRequestTopic{{TopicID: r.topic.meta.ID, Partitions: partitions}}}
	request.UnknownTags.Set(tags.Sessionless, nil)
	return request
}

// begin asks every leader for no records, unless that was done lately. A group has only the
// partitions that were asked for, and the figures of a new one would otherwise lack the rest.
func (r *receive) begin(ctx context.Context) {
	g, key := r.topic.gateway, [2]string{r.group, r.topic.Name()}
	g.mu.Lock()
	due := time.Since(g.begun[key]) > begunTime
	if due {
		if len(g.begun) == maxBegun {
			clear(g.begun)
		}
		g.begun[[2]string{strings.Clone(key[0]), key[1]}] = time.Now() // not a part of a long URL
	}
	g.mu.Unlock()
	if !due {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, beginTime)
	defer cancel()
	var asking sync.WaitGroup
	byLeader, _ := r.leaders()
	for node, partitions := range byLeader {
		asking.Go(func() { _, _ = r.topic.request(ctx, node, r.request(partitions, 0), maxResponse) }) // ask reports failures
	}
	asking.Wait()
}

// ask takes the memory for a usual response first, so that it seldom has to give records back.
func (r *receive) ask(ctx context.Context, node metadata.NodeID, partitions []kmsg.ShareFetchRequestTopicPartition) *Error {
	slots, first := r.topic.gateway.slotsOf(fetchKind{node, kmsg.ShareFetch}), partitions[0].Partition
	turn, cancel := context.WithTimeout(ctx, slotWait)
	defer cancel()
	if slots.Acquire(turn, 1) != nil {
		return unreachable(first, "its leader is busy with other receives")
	}
	defer slots.Release(1)
	if !r.hold(decodedBytes) {
		return unreachable(first, errNoReadMemory)
	}
	sent := time.Now()
	got, err := r.topic.request(context.WithoutCancel(ctx), node, r.request(partitions, r.limit), maxResponse) // to learn what to release
	if errors.Is(err, relay.ErrTooLarge) {
		return errorf(kerr.RecordListTooLarge, "the records have more than %d MiB: receive fewer, or use a Kafka client", maxResponse>>20)
	} else if err != nil {
		return unreachable(first, err)
	}
	response := got.(*kmsg.ShareFetchResponse)
	if response.ErrorCode != 0 {
		return errorOf("", response.ErrorCode, response.ErrorMessage)
	}
	return r.take(ctx, response, sent.Add(time.Duration(response.AcquisitionLockTimeoutMillis)*time.Millisecond))
}

// take notes what a response has locked, and returns the failure of one of its partitions.
func (r *receive) take(ctx context.Context, response *kmsg.ShareFetchResponse, until time.Time) (failure *Error) {
	var memory int64
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			failure = cmp.Or(failure, partitionError(p.Partition, p.ErrorCode, p.ErrorMessage))
			decoded, _ := ops.DecodeRecords(kgo.ProcessFetchPartitionOpts{Topic: r.topic.Name(), Partition: p.Partition},
				&kmsg.FetchResponseTopicPartition{Partition: p.Partition, RecordBatches: p.Records}, decompressor)
			records := map[int64]*kgo.Record{}
			for _, record := range decoded.Records {
				records[record.Offset], memory = record, memory+int64(Memory(record))
			}
			for _, a := range p.AcquiredRecords {
				for offset := a.FirstOffset; offset <= a.LastOffset; offset++ {
					if records[offset] == nil {
						r.unusable = errorf(kerr.UnknownServerError, "offset %d of partition %d cannot be decoded: %v", offset, p.Partition, decoded.Err)
					}
					r.locked = append(r.locked, Delivery{records[offset], Receipt{r.member, p.Partition, offset}, a.DeliveryCount, until})
				}
			}
		}
	}
	if !r.hold(memory) && !r.await(ctx, memory, time.Until(until)/2) {
		r.unusable = errorf(kerr.BrokerNotAvailable, "the queue is not available: %v", errNoReadMemory)
	}
	return failure
}

func (r *receive) finish(ctx context.Context, deliver func([]Delivery) error) error {
	err := r.unusable
	if err == nil {
		err = deliver(r.locked)
	}
	if err != nil {
		var receipts []Receipt
		for _, d := range r.locked {
			receipts = append(receipts, d.Receipt)
		}
		r.locked = nil
		outcome := sharestate.Release
		if failure, ok := errors.AsType[*Error](err); ctx.Err() != nil || ok && failure.Code == kerr.BrokerNotAvailable {
			outcome = sharestate.Unhandled // the records are not at fault
		}
		r.Acknowledge(ctx, receipts, outcome, "") // if that fails, the locks time out
	}
	return err
}

// Figures returns those of each partition that the group has begun. It fails if a leader does not
// respond: the sum of the others would look like a queue that drains.
func (q *Queue) Figures(ctx context.Context) (map[int32]tags.QueueFigures, error) {
	request := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: q.group}}}
	request.UnknownTags.Set(tags.Queue, nil)
	response, err := AtCoordinator(ctx, Client{q.topic.caller}, q.group, request, func(r *kmsg.DescribeShareGroupOffsetsResponse) error {
		return Check(r.Groups[0].ErrorCode, r.Groups[0].ErrorMessage)
	})
	if err != nil {
		return nil, err
	}
	all := map[int32]tags.QueueFigures{}
	for _, t := range response.Groups[0].Topics {
		if t.TopicID != q.topic.meta.ID {
			continue
		}
		for _, p := range t.Partitions {
			p.UnknownTags.Each(func(tag uint32, value []byte) {
				if f := (tags.QueueFigures{}); tag == tags.Queue && json.Unmarshal(value, &f) == nil {
					all[p.Partition] = f
				}
			})
			if _, known := all[p.Partition]; !known {
				return nil, cmp.Or(partitionError(p.Partition, p.ErrorCode, p.ErrorMessage), unreachable(p.Partition, "its leader does not respond"))
			}
		}
	}
	return all, nil
}
