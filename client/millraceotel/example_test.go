package millraceotel_test

import (
	"context"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millraceotel"
)

var addresses = []string{"127.0.0.1:9092"}

func bill(context.Context, *client.Record) error { return nil }

func ExampleOption() {
	ctx := context.Background()
	c, err := client.Open(ctx, addresses, millraceotel.Option())
	if err != nil {
		panic(err)
	}
	defer c.Close()
	// The context that bill gets has a span in the trace of the record's producer.
	if err := c.Run(ctx, bill, client.Topics("orders"), client.Group("billing")); err != nil {
		panic(err)
	}
}

func ExampleTelemetry_Process() {
	ctx := context.Background()
	telemetry := millraceotel.New()
	c, err := client.Open(ctx, addresses, telemetry.Option())
	if err != nil {
		panic(err)
	}
	defer c.Close()
	sub, err := c.Subscribe(ctx, client.Topics("orders"), client.Group("billing"))
	if err != nil {
		panic(err)
	}
	for record, err := range sub.Records(ctx) {
		if err != nil {
			panic(err)
		}
		ctx, done := telemetry.Process(ctx, "billing", record)
		err := bill(ctx, record)
		done(err)
		if err != nil {
			panic(err)
		}
	}
}
