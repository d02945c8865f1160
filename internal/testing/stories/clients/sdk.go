package clients

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops/simnet"
	"github.com/millrace/millrace/internal/testing/stories/stage"
)

func (a *application) openSDK(ctx context.Context) (*client.Client, error) {
	options := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner())}
	if a.isOnVirtualTime() {
		options = append(options, simnet.On(a.dial.ForKgo()))
	}

	settings := []client.Option{client.WithKgo(options...), client.WithLogger(slog.New(slog.DiscardHandler))}
	if a.Login.TLS != nil {
		settings = append(settings, client.WithTLS(a.Login.TLS), client.WithSCRAM(a.Login.User, a.Login.Password))
	}
	return client.Open(ctx, a.Bootstrap, settings...)
}

func (a *application) produceWithSDK(ctx context.Context) error {
	c, err := a.openSDK(ctx)
	if err != nil {
		return err
	}
	defer c.Close()

	for ctx.Err() == nil {
		record := a.nextRecord()
		err := c.Produce(ctx, record)

		switch {
		case err == nil:
			a.acknowledged(record)
		case ctx.Err() != nil:
			return nil
		case client.Retryable(err), errors.Is(err, client.ErrOutcomeUnknown):
			a.report.Failed(err)
		default:
			a.report.Refused(string(record.Value), err)
		}
		pause(ctx, stage.Pause)
	}
	return nil
}

func (a *application) transactWithSDK(ctx context.Context) error {
	c, err := a.openSDK(ctx)
	if err != nil {
		return err
	}
	defer c.Close()

	transactor, err := c.Transactor(ctx, a.Name)
	if err != nil {
		return err
	}
	defer transactor.Close()

	for ctx.Err() == nil {
		// Within a transaction the SDK judges a timestamp by the process's clock, which no story steps.
		record := a.nextRecord()
		record.Timestamp = time.Time{}

		err := transactor.Transact(ctx, func(ctx context.Context) error { return c.Produce(ctx, record) })

		switch {
		case err == nil:
			a.acknowledged(record)
		case client.Retryable(err):
			a.report.Failed(err)
		default:
			return err
		}
		pause(ctx, stage.Pause)
	}
	return nil
}

func (a *application) consumeWithSDK(ctx context.Context) error {
	c, err := a.openSDK(ctx)
	if err != nil {
		return err
	}
	defer c.Close()

	options := []client.SubscribeOption{client.Topics(a.Topic)}
	switch {
	case a.Role == stage.Reader:
		options = append(options, client.Partitions(int32(a.Partition)))
	case a.isOnVirtualTime():
		options = append(options, client.Group(a.Group), client.ConsumerProtocol())
	default:
		options = append(options, client.Group(a.Group))
	}

	subscription, err := c.Subscribe(ctx, options...)
	if err != nil {
		return err
	}
	defer subscription.Close()

	// The loop ends by itself after an error that is final.
	for record, err := range subscription.Records(ctx) {
		switch {
		case err == nil:
			a.consumed(record)
		case ctx.Err() == nil:
			a.report.Failed(err)
			pause(ctx, restartPause)
		}
	}
	return nil
}
