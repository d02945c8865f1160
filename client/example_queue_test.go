package client_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/client"
)

func ExampleClient_RunQueue() {
	c := withTopics([]string{"thumbnails"}, "cat.png")
	defer c.Close()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	err := c.Admin().ConfigureQueue(ctx, "resizer", client.QueueSpec{Backoff: 50 * time.Millisecond, DeadLetter: "dlq.thumbnails"})
	if err != nil {
		panic(err)
	}
	err = c.RunQueue(ctx, func(ctx context.Context, r *client.Record) error {
		if client.Attempt(ctx) == 1 {
			return errors.New("the store is busy")
		}
		fmt.Printf("%s in delivery %d\n", r.Value, client.Attempt(ctx))
		stop() // as Ctrl-C would
		return nil
	}, client.Topics("thumbnails"), client.Group("resizer"), client.Concurrency(20))
	fmt.Println(err)
	// Output:
	// cat.png in delivery 2
	// <nil>
}
