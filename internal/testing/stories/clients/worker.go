package clients

import (
	"context"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/testing/stories/stage"
)

const (
	// keyedHandling is how long the handler takes for a record with a key. That is longer than a service's
	// round, so the backlog of each key grows. Other records take unkeyedHandling.
	keyedHandling   = 7 * time.Second
	unkeyedHandling = 10 * time.Millisecond
	// handlers is more than a story has keys, so no partition waits for a free handler.
	handlers = 128
)

func (a *application) workWithSDK(ctx context.Context) error {
	c, err := a.openSDK(ctx)
	if err != nil {
		return err
	}
	defer c.Close()

	options := []client.RunOption{client.Topics(a.Topic), client.Group(a.Group), client.ByKey(handlers)}
	if a.isOnVirtualTime() {
		options = append(options, client.ConsumerProtocol())
	}
	return c.Run(ctx, a.handle, options...)
}

// handle takes its time for a record, unless ctx ends first.
func (a *application) handle(ctx context.Context, r *client.Record) error {
	// The records of a flood are quick, or they would fill the worker's buffer for many minutes.
	takes := unkeyedHandling
	if r.Key != nil && len(r.Value) < floodRecord {
		takes = keyedHandling
	}

	began := time.Now()
	pause(ctx, takes)
	err := ctx.Err()

	a.report.Handled(stage.Handling{Partition: int(r.Partition), Offset: r.Offset, Value: startOfValue(r), Began: began, IsFinished: err == nil})
	return err
}
