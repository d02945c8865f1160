package deadletter

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/deadletter"
)

var (
	// ErrLocked reports that the group has a member already.
	ErrLocked = deadletter.ErrLocked
	// ErrLockLost reports that the coordinator has removed the member.
	ErrLockLost = deadletter.ErrLockLost
)

// Brokers sends requests to a cluster. Every admin.Transport is one.
type Brokers interface {
	// Request sends a request to any broker, and returns which.
	Request(context.Context, kmsg.Request) (kmsg.Response, int32, error)
	RequestBroker(context.Context, int32, kmsg.Request) (kmsg.Response, error)
}

// Lock is the right to redrive a topic. Its holder is the one member of the topic's Group.
type Lock struct{ held *deadletter.Lock }

// Acquire takes the lock of a topic, which lasts until Release, however ctx ends. timeout limits
// each wait for the coordinator.
func Acquire(ctx context.Context, brokers Brokers, topic string, timeout time.Duration) (*Lock, error) {
	held, err := deadletter.Acquire(ctx, brokers, topic, timeout)
	if err != nil {
		return nil, err
	}
	return &Lock{held: held}, nil
}

// Check fails unless the lock is still held. Nothing fences a write, so one comes before each.
func (l *Lock) Check(ctx context.Context) error { return l.held.Check(ctx) }

// Offset is a Progress as it is committed.
type Offset struct {
	At       int64
	Metadata string
}

// Commit stores the progress of some partitions, unless the lock is lost.
func (l *Lock) Commit(ctx context.Context, topicID [16]byte, offsets map[int32]Offset) error {
	converted := map[int32]deadletter.Offset{}
	for number, o := range offsets {
		converted[number] = deadletter.Offset(o)
	}
	return l.held.Commit(ctx, topicID, converted)
}

// Release frees the lock.
func (l *Lock) Release() { l.held.Release() }
