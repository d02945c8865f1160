package devcluster

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/client"
)

// The sample events are those of a small web shop.

const (
	customerCount = 200
	// wavePeriod is the time from one peak of the traffic to the next.
	wavePeriod = 2 * time.Minute
)

var (
	countries = []string{"US", "US", "US", "DE", "DE", "GB", "FR", "JP", "BR", "IN"}
	devices   = []string{"phone", "phone", "desktop", "tablet"}
	tiers     = []string{"basic", "basic", "basic", "plus", "pro"}
	products  = []struct {
		name  string
		cents int
	}{
		{"green-tea", 650}, {"coffee", 1290}, {"mug", 900}, {"teapot", 3400},
		{"filters", 420}, {"grinder", 5900}, {"kettle", 4500}, {"scale", 2750},
	}
)

// wave swings between 0 and 1, so that rates and lag have something to show.
func wave(at time.Time) float64 {
	phase := float64(at.UnixMilli()%wavePeriod.Milliseconds()) / float64(wavePeriod.Milliseconds())
	return (1 + math.Sin(2*math.Pi*phase)) / 2
}

// eventsIn is how many events there are in a span that begins at a time, for a mean rate a second.
func eventsIn(span time.Duration, at time.Time, rate float64) int {
	return int(rate*span.Seconds()*(0.5+wave(at)) + rand.Float64())
}

func pick[T any](from []T) T { return from[rand.IntN(len(from))] }

// anyCustomer prefers low numbers: some customers come more often than others.
func anyCustomer() int { return 1 + min(rand.IntN(customerCount), rand.IntN(customerCount)) }

func customerID(n int) string { return fmt.Sprintf("c-%03d", n) }

func countryOf(customer int) string { return countries[customer%len(countries)] }

// event is a record with a customer's id as its key and JSON as its value.
func event(customer int, at time.Time, value any) *client.Record {
	text, _ := json.Marshal(value) // of strings and integers
	return &client.Record{Key: []byte(customerID(customer)), Value: text, Timestamp: at}
}

func newOrder(at time.Time) *client.Record {
	customer, product, quantity := anyCustomer(), pick(products), 1+min(rand.IntN(4), rand.IntN(4))
	r := event(customer, at, struct {
		ID       string `json:"id"`
		Customer string `json:"customer"`
		Product  string `json:"product"`
		Quantity int    `json:"quantity"`
		Cents    int    `json:"total_cents"`
		Country  string `json:"country"`
	}{fmt.Sprintf("o-%08x", rand.Uint32()), customerID(customer), product.name, quantity, quantity * product.cents, countryOf(customer)})
	r.Headers = []client.Header{{Key: "source", Value: []byte(pick([]string{"web", "web", "app"}))}}
	return r
}

func newClick(at time.Time) *client.Record {
	customer, page := anyCustomer(), "/products/"+pick(products).name
	if rand.IntN(2) == 0 {
		page = pick([]string{"/", "/", "/search", "/search", "/cart", "/checkout"})
	}
	return event(customer, at, struct {
		Customer string `json:"customer"`
		Page     string `json:"page"`
		Device   string `json:"device"`
		Millis   int    `json:"load_ms"`
	}{customerID(customer), page, devices[customer%len(devices)], 40 + int(120*rand.ExpFloat64())})
}

func newCustomerUpdate(at time.Time) *client.Record {
	customer := anyCustomer()
	return event(customer, at, struct {
		ID         string `json:"id"`
		Country    string `json:"country"`
		Tier       string `json:"tier"`
		Newsletter bool   `json:"newsletter"`
	}{customerID(customer), countryOf(customer), pick(tiers), rand.IntN(3) == 0})
}

// newPoints returns an event of a customer's account of loyalty points.
func newPoints(at time.Time) *client.Record {
	return event(anyCustomer(), at, struct {
		Points int    `json:"points"`
		Reason string `json:"reason"`
	}{10 * (1 + rand.IntN(5)), pick([]string{"order", "order", "review"})})
}
