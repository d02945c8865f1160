package main

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/examples/internal/exampletest"
	"github.com/millrace/millrace/client/millracetest"
)

func TestOrders(t *testing.T) {
	cluster, _ := exampletest.Run(t, run,
		"order 3, attempt 2: charged",
		"order 4, attempt 3: charged",
		"4 of 5 orders are paid, with 4 charges of 3700 cents in all.",
		`Order 5 is a dead letter: unknown currency "EURO".`)
	for topic, want := range map[string][]int{
		orders.Name(): {1, 1, 2, 3, 4, 5},
		client.RetryTopic(orders.Name(), billingGroup, 1): {4},
		deadLetters: {5},
	} {
		var ids []int
		for _, m := range millracetest.ReadValues(cluster, client.NewTopic(nil, topic, client.JSON[Order](), nil), len(want)) {
			ids = append(ids, m.Value.ID)
		}
		if slices.Sort(ids); !slices.Equal(ids, want) {
			t.Errorf("%s has the orders %v, want %v", topic, ids, want)
		}
	}
	if n := len(cluster.Read(payments.Name(), 4)); n != 4 {
		t.Errorf("%d payments, want 4", n)
	}
}
