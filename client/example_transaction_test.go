package client_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/client"
)

// printAll prints what a topic has now.
func printAll(topic *client.TypedTopic[string]) {
	ctx := context.Background()
	err := topic.Run(ctx, func(_ context.Context, m *client.Message[string]) error {
		fmt.Println(topic.Name()+":", m.Value)
		return nil
	}, client.Until(client.End()))
	if err != nil {
		panic(err)
	}
}

func ExampleTransactor_Transact() {
	ctx, c := context.Background(), withTopics([]string{"debits", "credits"})
	defer c.Close()
	debits, credits := client.NewTopic(c, "debits", client.String(), nil), client.NewTopic(c, "credits", client.String(), nil)

	transactor, err := c.Transactor(ctx, "teller-1")
	if err != nil {
		panic(err)
	}
	defer transactor.Close()

	err = transactor.Transact(ctx, func(ctx context.Context) error {
		if _, err := debits.Send(ctx, "ann 450"); err != nil {
			return err
		}
		_, err := credits.Send(ctx, "bob 450")
		return err // nil commits
	})
	if err != nil {
		panic(err)
	}
	err = transactor.Transact(ctx, func(ctx context.Context) error {
		if _, err := debits.Send(ctx, "ann 900"); err != nil {
			return err
		}
		return errors.New("no such account")
	})
	fmt.Println(errors.Is(err, client.ErrAborted), err)
	printAll(debits)
	printAll(credits)
	// Output:
	// true transaction of "teller-1": aborted: no such account
	// debits: ann 450
	// credits: bob 450
}

func ExampleTransactor_Transact_offsets() {
	ctx, c := context.Background(), withTopics([]string{"originals", "copies"}, "one", "two")
	defer c.Close()
	transactor, err := c.Transactor(ctx, "copier-1")
	if err != nil {
		panic(err)
	}
	sub, err := c.Subscribe(ctx, client.Topics("originals"), client.Group("copier"), client.CommitManually(), client.Until(client.End()))
	if err != nil {
		panic(err)
	}
	for record, err := range sub.Records(ctx) {
		if err == nil {
			err = transactor.Transact(ctx, func(ctx context.Context) error {
				c.ProduceAsync(ctx, &client.Record{Topic: "copies", Value: record.Value}, nil)
				return sub.Commit(ctx, record)
			})
		}
		if err != nil {
			panic(err)
		}
	}
	printAll(client.NewTopic(c, "copies", client.String(), nil))
	// Output:
	// copies: one
	// copies: two
}

func ExampleExactlyOnce() {
	ctx, c := context.Background(), withTopics([]string{"sales", "sales.receipts"}, `{"customer":"ann","cents":450}`)
	defer c.Close()
	sales := client.NewTopic(c, "sales", client.JSON[Purchase](), nil)
	receipts := client.NewTopic(c, "sales.receipts", client.String(), nil)

	err := sales.Run(ctx, func(ctx context.Context, m *client.Message[Purchase]) error {
		_, err := receipts.Send(ctx, fmt.Sprintf("%s paid %d", m.Value.Customer, m.Value.Cents))
		return err
	}, client.Group("till"), client.ExactlyOnce(), client.Until(client.End()))
	if err != nil {
		panic(err)
	}
	printAll(receipts)
	// Output: sales.receipts: ann paid 450
}

func ExampleConsumerProtocol() {
	ctx, c := context.Background(), withTopics([]string{"postcards"}, "greetings")
	defer c.Close()

	err := c.Admin().AlterConfigs(ctx, client.GroupResource("carrier"),
		client.SetConfig("consumer.session.timeout.ms", "60000"))
	if err != nil {
		panic(err)
	}
	err = c.Run(ctx, func(_ context.Context, r *client.Record) error {
		fmt.Printf("%s\n", r.Value)
		return nil
	}, client.Topics("postcards"), client.Group("carrier"), client.ConsumerProtocol(), client.Until(client.End()))
	if err != nil {
		panic(err)
	}
	// Output: greetings
}
