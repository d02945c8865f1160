package client_test

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/client"
)

// openWithBacklog makes a topic with five records that are an hour old, and a group that has
// committed the first three.
func openWithBacklog(ctx context.Context, topic, group string) *client.Client {
	c, err := client.Open(ctx, addresses)
	if err == nil {
		err = c.Admin().Create(ctx, client.TopicSpec{Name: topic, Partitions: 1})
	}
	for i := 0; i < 5 && err == nil; i++ {
		err = c.Produce(ctx, &client.Record{Topic: topic, Timestamp: time.Now().Add(-time.Hour)})
	}
	if err == nil {
		_, err = c.Admin().Seek(ctx, group, client.GroupOffsets{topic: {0: 3}})
	}
	if err != nil {
		panic(err)
	}
	return c
}

func ExampleAdmin_Lag() {
	ctx := context.Background()
	c := openWithBacklog(ctx, "invoices", "accounting")
	defer c.Close()

	lags, err := c.Admin().Lag(ctx, "accounting")
	if err != nil {
		panic(err)
	}
	for _, g := range lags {
		if g.Err != nil { // a leader is away: some figures are negative
			fmt.Println(g.Name, g.Err)
			continue
		}
		fmt.Println(g.Name, "is", g.Records, "records and", g.Time.Round(time.Hour), "behind")
	}
	// Output: accounting is 2 records and 1h0m0s behind
}

func ExampleAdmin_PlanSeek() {
	ctx := context.Background()
	c := openWithBacklog(ctx, "parcels", "tracking")
	defer c.Close()

	admin := c.Admin()
	plan, err := admin.PlanSeek(ctx, "tracking", client.Shift(-2), client.TopicPartitions{Topic: "parcels"})
	if err != nil {
		panic(err) // client.ErrGroupInUse while the group has members
	}
	for _, m := range plan.Moves {
		fmt.Println(m.Topic, m.Partition, "from", m.Committed, "to", m.To)
	}
	if err := admin.ApplySeek(ctx, plan); err != nil {
		panic(err)
	}
	fmt.Println(admin.Committed(ctx, "tracking"))
	// Output:
	// parcels 0 from 3 to 1
	// map[parcels:map[0:1]] <nil>
}
