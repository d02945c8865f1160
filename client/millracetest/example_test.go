package millracetest_test

import (
	"context"
	"errors"
	"testing"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
)

// A test of a handler, with one broker.
func Example() {
	_ = TestBilling // go test runs it, and the other tests of this file
}

func TestBilling(t *testing.T) {
	cluster := millracetest.Start(t) // it ends with the test
	cluster.CreateTopic("orders", 1)
	cluster.CreateTopic("invoices", 1)
	c := cluster.Client()
	bill := func(ctx context.Context, order *client.Record) error {
		invoice := "for " + string(order.Value)
		return c.Produce(ctx, &client.Record{Topic: "invoices", Value: []byte(invoice)})
	}
	go c.Run(t.Context(), bill, client.Topics("orders"), client.Group("billing"))

	cluster.Send("orders", "tea", "milk")
	cluster.Expect("invoices", "for tea", "for milk")
}

type Order struct {
	Customer string
	Cents    int
}

func TestTypedOrders(t *testing.T) {
	cluster := millracetest.Start(t)
	cluster.CreateTopic("orders", 3)
	byCustomer := func(o Order) string { return o.Customer }
	orders := client.NewTopic(nil, "orders", client.JSON[Order](), byCustomer)

	millracetest.SendValues(cluster, orders, Order{"alice", 650})
	got := millracetest.ExpectValues(cluster, orders, Order{"alice", 650})
	if got[0].Key != "alice" {
		t.Errorf("the key is %q", got[0].Key)
	}
}

func TestOrdersSurviveANetworkPartition(t *testing.T) {
	cluster := millracetest.Start(t, millracetest.Nodes(3))
	cluster.CreateTopic("orders", 1)
	cluster.Send("orders", "tea")

	cluster.Isolate(cluster.Leader("orders", 0))
	cluster.Leader("orders", 0) // waits until the other two have elected one
	cluster.Send("orders", "milk")

	cluster.Heal()
	cluster.Expect("orders", "tea", "milk")
}

func TestBillingMayNotWriteOrders(t *testing.T) {
	cluster := millracetest.Start(t, millracetest.Secure())
	cluster.CreateTopic("orders", 1)
	user := cluster.CreateUser("billing",
		millracetest.Consumes("orders", "billing"), millracetest.Produces("invoices"))
	c := cluster.Client(user.Login()) // anything else fails with client.ErrDenied

	if err := c.Produce(t.Context(), &client.Record{Topic: "orders"}); !errors.Is(err, client.ErrDenied) {
		t.Errorf("a write to orders: %v", err)
	}
}
