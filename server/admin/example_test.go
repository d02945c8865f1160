package admin_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/server/admin"
)

// A rolling restart drains one broker at a time, and stops it only if nothing depends on it.
func Example() {
	client, err := kgo.NewClient(kgo.SeedBrokers("localhost:9092"))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	service := admin.New(admin.KgoTransport(client))

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	status, err := service.Drain(ctx, 2, admin.DrainOptions{})
	if err != nil {
		log.Fatal(err)
	}
	if !status.SafeToStop {
		log.Fatalf("%d partitions have no quorum without broker 2", len(status.NoQuorum))
	}
	// Restart broker 2 here.
	if _, err := service.Undrain(ctx, 2, admin.DrainOptions{}); err != nil {
		log.Fatal(err)
	}
}

func ExampleService_Move() {
	client, err := kgo.NewClient(kgo.SeedBrokers("localhost:9092"))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	service, ctx := admin.New(admin.KgoTransport(client)), context.Background()

	moves, err := service.PlanBalance(ctx, "orders")
	if err != nil {
		log.Fatal(err)
	}
	err = service.Move(ctx, moves, admin.MoveOptions{
		Throttle: 50 << 20,
		Progress: func(p admin.MoveProgress) { fmt.Println(p.Running+p.Waiting, "partitions left") },
	})
	if err != nil {
		log.Fatal(err)
	}
}
