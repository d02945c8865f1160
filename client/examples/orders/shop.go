package main

import (
	"context"
	"database/sql"
	"errors"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/outbox"
)

const shopTables = `
	CREATE TABLE stock (item TEXT PRIMARY KEY, count INTEGER);
	CREATE TABLE orders (id INTEGER PRIMARY KEY, paid BOOLEAN DEFAULT FALSE);
	INSERT INTO stock VALUES ('tea', 10), ('teapot', 1)`

var errSoldOut = errors.New("sold out")

// shop takes orders, and notes which are paid.
type shop struct{ *service }

// place stores an order and its event, or neither. It works while the cluster is down.
func (s shop) place(ctx context.Context, order Order) error {
	event, err := orders.Record(order)
	if err != nil {
		return err
	}
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err := tx.ExecContext(ctx, `INSERT INTO orders (id) VALUES (?)`, order.ID); err != nil {
		return err
	}
	if err := s.outbox.Add(ctx, tx, event); err != nil {
		return err
	}
	var left int
	err = tx.QueryRowContext(ctx, `UPDATE stock SET count = count - 1 WHERE item = ? RETURNING count`, order.Item).Scan(&left)
	if err != nil {
		return err
	}
	if left < 0 {
		return errSoldOut
	}
	return tx.Commit()
}

// run reads payments until ctx ends.
func (s shop) run(ctx context.Context, c *client.Client) error {
	return c.Run(ctx, outbox.TypedHandler(s.inbox, payments, s.markPaid), client.Topics(payments.Name()), client.Group(shopGroup))
}

func (s shop) markPaid(ctx context.Context, tx *sql.Tx, m *client.Message[Payment]) error {
	s.log.Printf("shop     order %d is paid", m.Value.Order)
	_, err := tx.ExecContext(ctx, `UPDATE orders SET paid = TRUE WHERE id = ?`, m.Value.Order)
	return err
}
