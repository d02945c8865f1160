package client_test

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/client"
)

func ExampleAdmin_Erase() {
	c := withTopics([]string{"store.orders"})
	defer c.Close()
	ctx := context.Background()

	err := c.Produce(ctx, &client.Record{Topic: "store.orders", Key: []byte("c-7"), Value: []byte(`{"total":120}`)})
	if err != nil {
		panic(err)
	}

	number, err := c.Admin().Erase(ctx, client.ErasureSpec{Topics: []string{"store.*"}, Keys: []string{"c-7"}})
	if err != nil {
		panic(err)
	}

	status, err := c.Admin().AwaitErasure(ctx, number)
	if err != nil {
		panic(err)
	}
	fmt.Println(status.Topics, "is clean:", status.Clean)
	// Output:
	// [store.orders] is clean: true
}
