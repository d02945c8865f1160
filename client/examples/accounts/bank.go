package main

import (
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/client"
)

// Event changes a balance: a deposit, or the payment of an invoice.
type Event struct {
	Cents   int    `json:"cents"`
	Invoice string `json:"invoice,omitempty"`
}

// Invoice is what an account owes.
type Invoice struct {
	ID      string `json:"id"`
	Account string `json:"account"`
	Cents   int    `json:"cents"`
}

// account is the sum of a key's events.
type account struct {
	version int64
	cents   int
	paid    map[string]bool
}

type bank struct {
	events    *client.TypedTopic[Event]
	reminders *client.TypedTopic[Invoice]
}

var errNoFunds = errors.New("the balance is too low")

func (b bank) load(ctx context.Context, name string) (account, error) {
	a := account{version: client.NoVersion, paid: map[string]bool{}}
	for m, err := range b.events.History(ctx, name, 0) {
		if err != nil {
			return a, err
		}
		a.version = m.Record.Offset
		a.cents += m.Value.Cents
		a.paid[m.Value.Invoice] = true
	}
	return a, nil
}

func (b bank) bill(ctx context.Context, invoice Invoice, due time.Time) error {
	return b.reminders.Schedule(ctx, invoice.ID, due, invoice)
}

// pay may be repeated after any error: the event names its invoice, which is thus paid once.
func (b bank) pay(ctx context.Context, invoice Invoice) (canceled bool, err error) {
	for {
		a, err := b.load(ctx, invoice.Account)
		switch {
		case err != nil:
			return false, err
		case a.paid[invoice.ID]:
			return b.reminders.Cancel(ctx, invoice.ID)
		case a.cents < invoice.Cents:
			return false, errNoFunds
		}
		_, err = b.events.Append(ctx, invoice.Account, a.version, Event{-invoice.Cents, invoice.ID})
		if err != nil && !errors.As(err, new(*client.ConflictError)) && !errors.Is(err, client.ErrOutcomeUnknown) {
			return false, err
		}
	}
}

// remind checks the account, since a payment may come too late to cancel, or crash before it does.
func (b bank) remind(ctx context.Context, invoice Invoice, send func(Invoice)) error {
	a, err := b.load(ctx, invoice.Account)
	if err == nil && !a.paid[invoice.ID] {
		send(invoice)
	}
	return err
}
