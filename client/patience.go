package client

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client/internal/liveness"
	"github.com/millrace/millrace/internal/ops"
)

// A question about many groups or partitions goes to many brokers in several steps. One broker that
// is down must not use up the time of the steps that follow, so each step has a limit of its own.

const (
	// brokerPatience bounds one step.
	brokerPatience = 5 * time.Second
	// frozenPause is the pause before a read that met a frozen broker is repeated.
	frozenPause = 200 * time.Millisecond
)

// errLeftOut is the error of a group or a partition that was asked for and is not in the answer.
var errLeftOut = errors.New("the broker's answer does not name it")

// patient ends after a limit, or after half of the time that ctx has left.
func patient(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	return context.WithTimeout(ctx, limit)
}

// pastFrozen repeats a read that needs one particular broker for as long as that is frozen, or
// until ctx ends. Within seconds the cluster gives the groups of a frozen broker to others.
func pastFrozen[T any](ctx context.Context, a *Admin, read func() (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, retryLimit)
	defer cancel()
	for {
		result, err := read()
		if !frozen(err) {
			if errors.As(err, new(*kadm.ShardErrors)) { // or the next call would ask a dead coordinator again
				a.client.kgo.ForceMetadataRefresh()
			}
			return result, err
		}
		select {
		case <-ctx.Done():
			return result, err
		case <-time.After(frozenPause):
			a.metadata(ctx, nil) // franz-go forgets a coordinator only when it is no longer listed
		}
	}
}

// frozen reports whether a request, or a part of it, failed because of a frozen broker.
func frozen(err error) bool {
	if parts, ok := errors.AsType[*kadm.ShardErrors](err); ok {
		return slices.ContainsFunc(parts.Errs, func(part kadm.ShardError) bool { return frozen(part.Err) })
	}
	return errors.Is(err, liveness.ErrFrozen)
}

// askBroker sends a request to one broker. It tries a second time, at once, since the first may
// have met a connection that the broker had closed.
func askBroker[R kmsg.Response](ctx context.Context, a *Admin, node int32, request kmsg.Request) (R, error) {
	broker := a.client.kgo.Broker(int(node))
	answer, err := broker.Request(ctx, request)
	if transient(err) && ctx.Err() == nil {
		answer, err = broker.Request(ctx, request)
	}
	typed, _ := answer.(R)
	return typed, Typed(err)
}

// metadata asks for the brokers and these topics, and turns to another broker if one is silent.
func (a *Admin) metadata(ctx context.Context, topics []string) (*kmsg.MetadataResponse, error) {
	return retry(ctx, func(ctx context.Context) (*kmsg.MetadataResponse, error) {
		ctx, cancel := patient(ctx, brokerPatience)
		defer cancel()
		answer, err := ops.MetadataQuery{Topics: topics}.Ask(ctx, a.client.prompt())
		return answer, Typed(err)
	})
}
