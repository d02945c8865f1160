package browsertest

import (
	"net/url"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestErasingACustomer goes from a search through the preview to the status and the list. The key is markup.
func TestErasingACustomer(t *testing.T) {
	t.Parallel()
	c, kafka := startCluster(t, 1, false)
	b := openBrowser(t, "http://"+c.HTTPAddr(1))

	admin := kadm.NewClient(kafka)
	_, err := admin.CreateTopic(t.Context(), 1, 1, nil, "shop.orders")
	must(t, err)
	_, err = admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, "shop.customers")
	must(t, err)

	for _, topic := range []string{"shop.orders", "shop.orders", "shop.customers"} {
		chosen := &kgo.Record{Topic: topic, Key: []byte(markup), Value: []byte("secret")}
		other := &kgo.Record{Topic: topic, Key: []byte("c-8"), Value: []byte("stays")}
		must(t, kafka.ProduceSync(t.Context(), chosen, other).FirstErr())
	}

	b.open("search?topics=shop.*&key=" + url.QueryEscape(markup))
	b.check("erase-search", "3 found")
	b.follow("Erase…")
	b.check("erase-preview", "Erase 3 records from 2 topics? This cannot be undone.", "gets 1 tombstone", "class=injected")

	b.follow("Erase records", "confirm", "erase")
	b.check("erase-status", "Erasure 1 waits for older copies to expire", "2 of 2 are clean", "Not reached")
	b.follow("Erasures")
	b.check("erase-list", "Erasure 1", "shop.customers, shop.orders")

	b.open("search?text=secret", "No record matches")
	b.open("search?text=stays", "3 found")
}
