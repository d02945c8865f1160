package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/keyed"
)

// keyedClient is the ops.Transport for keyed topics and schedules. It has a franz-go client of its
// own, so that a call waits behind no poll or bulk write, and no option weakens its acks.
type keyedClient struct {
	client *Client

	mu     sync.Mutex
	kgo    *kgo.Client // nil until a call needs it
	topics map[string]*keyedTopic
}

// keyedTopic remembers leaders for all TypedTopics of one name.
type keyedTopic struct {
	*keyed.Topic
	schedule *keyed.Schedule
}

func (k *keyedClient) topic(name string) (_ *keyedTopic, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	c := k.client
	if c.isClosed() {
		return nil, ErrClosed
	}
	if k.kgo == nil {
		if k.kgo, err = c.dialer.newClient(append(c.config.onlyProducerOptions(), kgo.RequiredAcks(kgo.AllISRAcks()))...); err != nil {
			return nil, err
		}
		k.topics = map[string]*keyedTopic{}
	}
	if k.topics[name] == nil {
		k.topics[name] = &keyedTopic{keyed.NewTopic(k, name), keyed.NewSchedule(k, name)}
	}
	return k.topics[name], nil
}

func (k *keyedClient) close() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.kgo != nil {
		k.kgo.Close()
	}
}

// Request implements ops.Transport.
func (k *keyedClient) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, int32, error) {
	response, broker, err := ops.KgoTransport(k.kgo).Request(ctx, request)
	return response, broker, k.orClosed(err)
}

// RequestBroker implements ops.Transport. franz-go cuts the connection when the context of a request
// ends, which would leave the outcome of all other appends unknown. So only the caller gives up.
func (k *keyedClient) RequestBroker(ctx context.Context, broker int32, request kmsg.Request) (kmsg.Response, error) {
	response, err := abandoning(ctx, func() (kmsg.Response, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), retryLimit)
		defer cancel()
		return k.kgo.Broker(int(broker)).Request(ctx, request)
	})
	if err != nil && asRejection(err, "", login{}) != nil {
		err = fmt.Errorf("%w: %w", keyed.ErrNotSent, err)
	}
	return response, k.orClosed(err)
}

// orClosed corrects franz-go, which may report its own end as a canceled context.
func (k *keyedClient) orClosed(err error) error {
	if err != nil && k.kgo.Context().Err() != nil {
		return kgo.ErrClientClosed
	}
	return err
}

// callKeyed makes a call within retryLimit, and waits a moment for a topic that was just created.
func callKeyed[R any](ctx context.Context, c *Client, topic string, a access, call func(context.Context, *keyedTopic) (R, error)) (none R, _ error) {
	t, err := c.keyed.topic(topic)
	if err != nil {
		return none, err
	}
	return retry(ctx, func(ctx context.Context) (R, error) {
		result, err := call(ctx, t)
		return result, c.keyedError(err, a)
	})
}

// keyedError gives an error of package keyed the types of this one.
func (c *Client) keyedError(err error, a access) error {
	if err == nil {
		return nil
	} else if conflict, ok := errors.AsType[*keyed.ConflictError](err); ok {
		return (*ConflictError)(conflict)
	} else if missing, ok := errors.AsType[*keyed.NoScheduleError](err); ok {
		return fmt.Errorf("%w, or pass ScheduleOf to Admin.Ensure: %w", missing, ErrUnknownTopic)
	}
	if both, ok := err.(interface{ Unwrap() []error }); ok && len(both.Unwrap()) == 2 { // an outcome and its cause
		outcome, cause := both.Unwrap()[0], both.Unwrap()[1]
		if outcome == keyed.ErrUnknownOutcome {
			outcome = ErrOutcomeUnknown
		}
		return fmt.Errorf("%w: %w", outcome, c.keyedError(cause, a))
	}
	if errors.Is(err, keyed.ErrUnknownOutcome) {
		return fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
	} else if errors.Is(err, keyed.ErrNotKeyed) {
		return fmt.Errorf("%w: %q: %w, or with TopicSpec.Keyed", ErrInvalidTopic, a.topic, err)
	}
	rejected, _ := errors.AsType[*keyed.Error](err)
	typed := withMessage(err, cmp.Or(rejected, new(keyed.Error)).Message, a.topic)
	if rejected == keyed.ErrAppendTooLarge {
		return bufferError{typed}
	}
	return c.explain(typed, a)
}
