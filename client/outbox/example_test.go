package outbox_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/outbox"
)

// The examples take these as given.
var (
	ctx   = context.Background()
	db    *sql.DB
	c     *client.Client
	box   *outbox.Outbox
	inbox *outbox.Inbox
)

func ExampleNew() {
	box, err := outbox.New(db, outbox.PostgreSQL)
	if err != nil {
		log.Fatal(err)
	}
	if err := box.CreateTables(ctx); err != nil {
		log.Fatal(err)
	}
	go func() {
		if err := box.Relay(ctx, c); err != nil { // nil when ctx has ended
			log.Print(err)
		}
	}()
}

func ExampleOutbox_Add() {
	cancelOrder := func(ctx context.Context, id string) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		if _, err := tx.ExecContext(ctx, `UPDATE orders SET state = 'canceled' WHERE id = $1`, id); err != nil {
			return err
		}
		event := &client.Record{Topic: "orders", Key: []byte(id), Value: []byte("canceled")}
		if err := box.Add(ctx, tx, event); err != nil {
			return err
		}
		return tx.Commit()
	}
	if err := cancelOrder(ctx, "17"); err != nil {
		log.Fatal(err)
	}
}

func ExampleOutbox_Backlog() {
	backlog, err := box.Backlog(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(backlog.Events, "events wait, the oldest for", backlog.Age)
	for _, f := range backlog.Failures {
		fmt.Println(f.ID, f.Topic, f.Attempts, f.Error)
	}
}

func ExampleInbox_Handler() {
	inbox, err := outbox.NewInbox(db, outbox.PostgreSQL, "statistics")
	if err != nil {
		log.Fatal(err)
	}
	if err := inbox.CreateTables(ctx); err != nil {
		log.Fatal(err)
	}
	count := inbox.Handler(func(ctx context.Context, tx *sql.Tx, record *client.Record) error {
		_, err := tx.ExecContext(ctx, `UPDATE totals SET n = n + 1 WHERE state = $1`, string(record.Value))
		return err
	})
	err = c.Run(ctx, count, client.Topics("orders"), client.Group("statistics"))
	if err != nil {
		log.Fatal(err)
	}
}

func ExampleTypedHandler() {
	type Payment struct{ Order, Cents int }
	payments := client.NewTopic(c, "payments", client.JSON[Payment](), nil)
	book := outbox.TypedHandler(inbox, payments, func(ctx context.Context, tx *sql.Tx, m *client.Message[Payment]) error {
		_, err := tx.ExecContext(ctx, `UPDATE orders SET paid = paid + $1 WHERE id = $2`, m.Value.Cents, m.Value.Order)
		return err
	})
	if err := c.Run(ctx, book, client.Topics(payments.Name()), client.Group("statistics")); err != nil {
		log.Fatal(err)
	}
}

func ExampleInbox_Prune() {
	for range time.Tick(time.Hour) {
		if _, err := inbox.Prune(ctx, 30*24*time.Hour); err != nil {
			log.Print(err)
		}
	}
}
