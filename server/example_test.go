package server_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/server"
)

// A program with a broker inside, which it uses as any other client does.
func Example() {
	dir, err := os.MkdirTemp("", "events-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := embed(ctx, dir); err != nil {
		log.Fatal(err)
	}
	// Output: tea
}

func embed(ctx context.Context, dir string) error {
	broker, err := server.Open(ctx, server.Config{
		DataDir:   dir,
		KafkaAddr: "127.0.0.1:0", // any free port
		RPCAddr:   "127.0.0.1:0",
		HTTPAddr:  "none",
	})
	if err != nil {
		return err
	}
	defer broker.Close()
	if err := broker.WaitReady(ctx); err != nil {
		return err
	}
	c, err := client.Open(ctx, []string{broker.KafkaAddr()})
	if err != nil {
		return err
	}
	defer c.Close()

	if _, _, err := c.Admin().Ensure(ctx, client.TopicSpec{Name: "orders"}); err != nil {
		return err
	}
	if err := c.Produce(ctx, &client.Record{Topic: "orders", Value: []byte("tea")}); err != nil {
		return err
	}
	sub, err := c.Subscribe(ctx, client.Topics("orders"), client.Until(client.End()))
	if err != nil {
		return err
	}
	for record, err := range sub.Records(ctx) {
		if err != nil {
			return err
		}
		fmt.Println(string(record.Value))
	}
	return nil
}
