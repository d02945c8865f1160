// Accounts keeps balances as events in a keyed topic, and schedules a reminder that a payment
// cancels. It needs no database.
//
//	millrace dev
//	go run ./client/examples/accounts
package main

import (
	"context"
	"errors"
	"log"
	"sync"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/examples/internal/example"
)

func main() { example.Main(run) }

func run(ctx context.Context, c *client.Client, _ string, out *log.Logger) error {
	b := bank{
		events:    client.NewTopic(c, example.Name("accounts"), client.JSON[Event](), nil),
		reminders: client.NewTopic(c, example.Name("reminders"), client.JSON[Invoice](), func(i Invoice) string { return i.Account }),
	}
	err := example.CreateTopics(ctx, c, client.TopicSpec{Name: b.events.Name(), Partitions: 3, Keyed: true},
		client.TopicSpec{Name: b.reminders.Name(), Partitions: 1}, client.ScheduleOf(b.reminders.Name()))
	if err != nil {
		return err
	}
	if _, err := b.events.Append(ctx, "a1", client.NoVersion, Event{Cents: 1000}); err != nil {
		return err
	}
	invoices := []Invoice{{"rent", "a1", 700}, {"power", "a1", 700}}
	for _, invoice := range invoices {
		if err := b.bill(ctx, invoice, time.Now().Add(24*time.Hour)); err != nil {
			return err
		}
	}
	out.Print("Account a1 has 1000 cents, and two invoices of 700 are due tomorrow. It pays both at once:")
	var payments sync.WaitGroup
	errs := make([]error, len(invoices))
	for i, invoice := range invoices {
		payments.Go(func() {
			canceled, err := b.pay(ctx, invoice)
			if errors.Is(err, errNoFunds) {
				out.Printf("  %s is not paid: %v", invoice.ID, err)
				err = b.bill(ctx, invoice, time.Now().Add(100*time.Millisecond)) // replaces tomorrow's
			} else if canceled {
				out.Printf("  %s is paid, and its reminder is canceled", invoice.ID)
			}
			errs[i] = err
		})
	}
	payments.Wait()
	a, err := b.load(ctx, "a1")
	if err := errors.Join(append(errs, err)...); err != nil {
		return err
	}
	out.Printf("\n%d cents are left. The other reminder is brought forward:", a.cents)
	running, stop := context.WithCancel(ctx)
	defer stop()
	return b.reminders.Run(running, func(ctx context.Context, m *client.Message[Invoice]) error {
		defer stop() // a service has a Group, and goes on
		return b.remind(ctx, m.Value, func(i Invoice) { out.Printf("  %s, please pay %d cents for %s", i.Account, i.Cents, i.ID) })
	})
}
