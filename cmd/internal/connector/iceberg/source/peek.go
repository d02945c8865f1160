package source

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/table"
)

// peekWithin bounds the reading that a check does.
const peekWithin = 10 * time.Second

// peek reads until isDone says so, the topic has no more, or the time is over.
func peek(ctx context.Context, cluster *client.Client, from table.Position, isDone func(Update) bool) error {
	reading, stop := context.WithTimeout(ctx, peekWithin)
	defer stop()

	updates := make(chan Update)
	ended := make(chan error, 1)
	go func() { ended <- Read(reading, cluster, from, updates) }()

	for {
		select {
		case update := <-updates:
			if isDone(update) || !update.Behind {
				stop()
			}

		case err := <-ended:
			if errors.Is(err, reading.Err()) {
				return ctx.Err()
			}
			return err
		}
	}
}

// compareLastRecords makes the comparisons with which Read begins. It leaves to that the partitions that do
// not answer in time.
func compareLastRecords(ctx context.Context, cluster *client.Client, from table.Position) error {
	return peek(ctx, cluster, from, func(update Update) bool { return update.isCompared })
}

// FirstValue returns a record from the beginning that is no tombstone, or nil if it finds none.
func FirstValue(ctx context.Context, cluster *client.Client, from table.Position) (first *kgo.Record, err error) {
	err = peek(ctx, cluster, from, func(update Update) bool {
		for _, page := range update.Pages {
			for _, record := range page.Records {
				if first == nil && record.Value != nil {
					first = record
				}
			}
		}
		return first != nil
	})
	return first, err
}
