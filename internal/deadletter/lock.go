package deadletter

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	heartbeatInterval, heartbeatTime = time.Second, 2 * time.Second
	// joinTime is the room that a join gets for group.initial.rebalance.delay.ms.
	joinTime = 30 * time.Second
	// leaveTime is short, since the session's end frees the lock too.
	leaveTime = 3 * time.Second
)

// sessionTimeouts are tried in turn, since reading the broker's limits would take another ACL.
var sessionTimeouts = []time.Duration{10 * time.Second, 6 * time.Second, 45 * time.Second, 5 * time.Minute, 30 * time.Minute}

var (
	// ErrLocked reports that the group has a member already.
	ErrLocked = errors.New("another redrive of this topic is under way, or was killed moments ago")
	// ErrLockLost reports that the coordinator has removed the member.
	ErrLockLost = errors.New("this redrive is no longer its member, so another may have begun")
)

// Lock is the right to redrive a topic. Its holder is the one member of the topic's Group: it
// offers a protocol that nobody else knows, so the coordinator rejects every other join, and every
// commit but its own.
//
// The member is static, so that it can repeat or undo a join whose response it did not get.
type Lock struct {
	coordinator *coordinator
	topic       string
	timeout     time.Duration
	name        string // of the instance and of its protocol
	member      string
	generation  int32

	stop       context.CancelFunc
	heartbeats sync.WaitGroup
}

// Acquire takes the lock of a topic, which lasts until Release, however ctx ends. timeout limits
// each wait for the coordinator.
func Acquire(ctx context.Context, brokers Brokers, topic string, timeout time.Duration) (*Lock, error) {
	held, stop := context.WithCancel(context.WithoutCancel(ctx))
	l := &Lock{coordinator: &coordinator{brokers: brokers, group: rules.RedriveGroup(topic)}, topic: topic, timeout: timeout, name: "redrive-" + rand.Text(), stop: stop}
	err := l.coordinator.retry(ctx, timeout+joinTime, func(ctx context.Context) error {
		err := l.join(ctx)
		if err == nil {
			err = l.sync(ctx)
		}
		if fenced(err) { // a new coordinator knows only the members that have synced
			return kerr.NotCoordinator
		}
		return err
	})
	if err != nil {
		l.Release()
		return nil, l.explain("join", err)
	}
	l.heartbeats.Go(func() {
		for timeutil.Sleep(held, heartbeatInterval) {
			_ = l.coordinator.retry(held, heartbeatTime, l.heartbeat) // Check and Commit report a loss
		}
	})
	return l, nil
}

// join joins as a consumer of the topic, since Kafka's tools show and reset no other kind of group.
func (l *Lock) join(ctx context.Context) error {
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{l.topic}}
	for _, session := range sessionTimeouts {
		request := kmsg.JoinGroupRequest{Group: l.coordinator.group, InstanceID: &l.name, ProtocolType: "consumer",
			SessionTimeoutMillis: int32(session.Milliseconds()), RebalanceTimeoutMillis: int32(joinTime.Milliseconds()),
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: l.name, Metadata: subscription.AppendTo(nil)}}}
		response, err := request.RequestWith(ctx, l.coordinator)
		if err != nil {
			return err
		}
		if response.ErrorCode != kerr.InvalidSessionTimeout.Code {
			l.member, l.generation = response.MemberID, response.Generation
			return kerr.ErrorForCode(response.ErrorCode)
		}
	}
	return kerr.InvalidSessionTimeout
}

// sync has the member stored, so that the lock outlasts a change of coordinator.
func (l *Lock) sync(ctx context.Context) error {
	request := kmsg.SyncGroupRequest{Group: l.coordinator.group, InstanceID: &l.name, MemberID: l.member, Generation: l.generation,
		ProtocolType: new("consumer"), Protocol: &l.name,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: l.member, MemberAssignment: new(kmsg.ConsumerMemberAssignment).AppendTo(nil)}}}
	response, err := request.RequestWith(ctx, l.coordinator)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(response.ErrorCode)
}

func (l *Lock) heartbeat(ctx context.Context) error {
	request := kmsg.HeartbeatRequest{Group: l.coordinator.group, InstanceID: &l.name, MemberID: l.member, Generation: l.generation}
	response, err := request.RequestWith(ctx, l.coordinator)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(response.ErrorCode)
}

// Check fails unless the lock is still held. Nothing fences a write, so one comes before each.
func (l *Lock) Check(ctx context.Context) error {
	return l.explain("send a heartbeat to", l.coordinator.retry(ctx, l.timeout, l.heartbeat))
}

// Offset is a Progress as it is committed.
type Offset struct {
	At       int64
	Metadata string
}

// Commit stores the progress of some partitions, unless the lock is lost.
func (l *Lock) Commit(ctx context.Context, topicID [16]byte, offsets map[int32]Offset) error {
	member := kmsg.OffsetCommitRequest{InstanceID: &l.name, MemberID: l.member, Generation: l.generation}
	return l.explain("store the progress in", l.commit(ctx, l.coordinator, member, topicID, offsets))
}

// CommitPage stores a page of some partitions. Its group has no member, so this checks the lock first.
func (l *Lock) CommitPage(ctx context.Context, topicID [16]byte, page int, offsets map[int32]Offset) error {
	if err := l.Check(ctx); err != nil {
		return err
	}

	at := &coordinator{brokers: l.coordinator.brokers, group: rules.RedrivePageGroup(l.topic, page)}
	err := l.commit(ctx, at, kmsg.OffsetCommitRequest{Generation: -1}, topicID, offsets)
	if err != nil {
		return &PageError{Group: at.group, Err: err}
	}
	return nil
}

// commit commits offsets of the topic for a coordinator's group. from is a request that has only the member.
func (l *Lock) commit(ctx context.Context, at *coordinator, from kmsg.OffsetCommitRequest, topicID [16]byte, offsets map[int32]Offset) error {
	topic := kmsg.OffsetCommitRequestTopic{Topic: l.topic, TopicID: topicID}
	for number, o := range offsets {
		topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: number, Offset: o.At, LeaderEpoch: -1, Metadata: &o.Metadata})
	}

	return at.retry(ctx, l.timeout, func(ctx context.Context) error {
		request := from
		request.Group = at.group
		request.Topics = []kmsg.OffsetCommitRequestTopic{topic}
		response, err := request.RequestWith(ctx, at)
		if err != nil {
			return err
		}
		for _, t := range response.Topics {
			for _, p := range t.Partitions {
				err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
			}
		}
		return err
	})
}

// Release frees the lock.
func (l *Lock) Release() {
	l.stop()
	l.heartbeats.Wait()
	_ = l.coordinator.retry(context.Background(), leaveTime, func(ctx context.Context) error {
		request := kmsg.LeaveGroupRequest{Group: l.coordinator.group, Members: []kmsg.LeaveGroupRequestMember{{InstanceID: &l.name}}}
		response, err := request.RequestWith(ctx, l.coordinator)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(response.ErrorCode)
	})
}

func (l *Lock) explain(action string, err error) error {
	switch {
	case err == nil:
		return nil
	case hasCode(err, kerr.InconsistentGroupProtocol, kerr.GroupMaxSizeReached):
		return fmt.Errorf("group %q is in use: %w", l.coordinator.group, ErrLocked)
	case fenced(err):
		err = ErrLockLost
	}
	return fmt.Errorf("%s group %q: %w", action, l.coordinator.group, err)
}

func fenced(err error) bool {
	return hasCode(err, kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.FencedInstanceID, kerr.RebalanceInProgress, kerr.GroupIDNotFound)
}

func hasCode(err error, codes ...*kerr.Error) bool {
	code, _ := errors.AsType[*kerr.Error](err)
	return slices.Contains(codes, code)
}
