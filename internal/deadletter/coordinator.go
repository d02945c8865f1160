package deadletter

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/timeutil"
)

const retryPause = 100 * time.Millisecond

// Brokers sends requests to a cluster. Every admin.Transport is one.
type Brokers interface {
	// Request sends a request to any broker, and returns which.
	Request(context.Context, kmsg.Request) (kmsg.Response, int32, error)
	RequestBroker(context.Context, int32, kmsg.Request) (kmsg.Response, error)
}

// coordinator finds a group's coordinator anew after each failure. A Kafka client would keep asking
// one that has fallen silent for longer than the session lasts.
type coordinator struct {
	brokers Brokers
	group   string
	node    atomic.Pointer[int32]
}

// Request implements kmsg.Requestor.
func (c *coordinator) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	node := c.node.Load()
	if node == nil {
		found, err := ops.FindCoordinator(ctx, c.brokers, c.group)
		if err != nil {
			return nil, err
		}
		if found.ErrorCode != 0 {
			return nil, kerr.ErrorForCode(found.ErrorCode)
		}
		node = &found.NodeID
		c.node.Store(node)
	}
	return c.brokers.RequestBroker(ctx, *node, request)
}

// retry calls try again while the coordinator changes or does not respond.
func (c *coordinator) retry(ctx context.Context, timeout time.Duration, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := ctx.Err(); err != nil {
		return err
	}
	for {
		err := try(ctx)
		_, responded := errors.AsType[*kerr.Error](err)
		changing := !responded || hasCode(err, kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress)
		if err == nil || !changing {
			return err
		}
		c.node.Store(nil)
		if !timeutil.Sleep(ctx, retryPause) {
			return err
		}
	}
}
