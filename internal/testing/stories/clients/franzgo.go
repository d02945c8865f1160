package clients

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/stories/stage"
)

// openKgo returns a client that gives up all its requests when ctx ends.
func (a *application) openKgo(ctx context.Context, options ...kgo.Opt) (*kgo.Client, error) {
	options = append(options, kgo.SeedBrokers(a.Bootstrap...), kgo.WithContext(ctx), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if a.isOnVirtualTime() {
		options = append(options, kgo.Dialer(a.dial.ForKgo()))
	}
	return kgo.NewClient(a.Login.Options(options...)...)
}

// Send produces a record and waits for its outcome, or until ctx ends. franz-go itself does not give up a record
// that a broker may have got.
func Send(ctx context.Context, client *kgo.Client, record *kgo.Record) error {
	outcome := make(chan error, 1)
	client.Produce(ctx, record, func(_ *kgo.Record, err error) { outcome <- err })

	select {
	case err := <-outcome:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// isRefusal reports whether a broker has answered with an error that clients do not retry.
func isRefusal(err error) bool {
	answer, answered := errors.AsType[*kerr.Error](err)
	return answered && !answer.Retriable
}

func (a *application) produceWithKgo(ctx context.Context) error {
	client, err := a.openKgo(ctx)
	if err != nil {
		return err
	}
	defer client.Close()

	for ctx.Err() == nil {
		record := a.nextRecord()
		err := Send(ctx, client, record)

		switch {
		case err == nil:
			a.acknowledged(record)
		case isRefusal(err):
			a.report.Refused(string(record.Value), err)
		case ctx.Err() == nil:
			a.report.Failed(err)
		}
		pause(ctx, stage.Pause)
	}
	return nil
}

func (a *application) transactWithKgo(ctx context.Context) error {
	client, err := a.openKgo(ctx, kgo.TransactionalID(a.Name))
	if err != nil {
		return err
	}
	defer client.Close()

	for ctx.Err() == nil {
		err := client.BeginTransaction()
		if err != nil {
			return fmt.Errorf("begin a transaction: %w", err)
		}

		// After any error the application starts anew, which aborts the open transaction.
		record := a.nextRecord()
		err = Send(ctx, client, record)
		if err != nil {
			return fmt.Errorf("produce in a transaction: %w", err)
		}

		err = client.EndTransaction(ctx, kgo.TryCommit)
		if err != nil {
			return fmt.Errorf("commit: %w", err)
		}

		a.acknowledged(record)
		pause(ctx, stage.Pause)
	}
	return nil
}

func (a *application) consumeWithKgo(ctx context.Context) error {
	options := []kgo.Opt{kgo.ConsumerGroup(a.Group), kgo.ConsumeTopics(a.Topic)}
	if a.Role == stage.Reader {
		start := map[int32]kgo.Offset{int32(a.Partition): kgo.NewOffset().AtStart()}
		options = []kgo.Opt{kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{a.Topic: start})}
	}

	client, err := a.openKgo(ctx, options...)
	if err != nil {
		return err
	}
	defer client.Close()

	for {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil
		}

		fetches.EachRecord(a.consumed)
		for _, failure := range fetches.Errors() {
			a.report.Failed(failure.Err)
			pause(ctx, restartPause)
		}
	}
}
