package main

import (
	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/examples/internal/example"
)

// Order is the event that the shop publishes.
type Order struct {
	ID       int    `json:"id"`
	Customer string `json:"customer"`
	Item     string `json:"item"`
	Cents    int    `json:"cents"`
	Currency string `json:"currency"`
}

// Payment is the event that billing publishes.
type Payment struct {
	Order    int    `json:"order"`
	Customer string `json:"customer"`
}

// The topics need no client: the services send only through their outboxes.
var (
	orders   = client.NewTopic(nil, example.Name("orders"), client.JSON[Order](), func(o Order) string { return o.Customer })
	payments = client.NewTopic(nil, example.Name("payments"), client.JSON[Payment](), func(p Payment) string { return p.Customer })
)

var (
	deadLetters  = example.Name("orders.dlq")
	shopGroup    = example.Name("shop")
	billingGroup = example.Name("billing")
)
