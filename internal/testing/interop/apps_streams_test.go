//go:build interop

package interop

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// shop writes the input of drivers/apps/Orders.java, and knows what its output must be.
type shop struct {
	client       *kgo.Client
	customers    []string // of each order
	orders       map[string]int
	counts, paid []*kgo.Record
}

func (h *shop) order(t *testing.T, customers ...string) {
	t.Helper()
	var all []*kgo.Record
	for _, customer := range customers {
		all = append(all, text("orders", fmt.Sprint("order-", len(h.customers)), customer))
		h.customers = append(h.customers, customer)
		h.orders[customer]++
		h.counts = append(h.counts, text("counts", customer, fmt.Sprint(h.orders[customer])))
	}
	h.produce(t, all)
}

// pay pays the oldest orders that are unpaid.
func (h *shop) pay(t *testing.T, count int) {
	t.Helper()
	var all []*kgo.Record
	for range count {
		n := len(h.paid)
		id, amount := fmt.Sprint("order-", n), fmt.Sprint(100+n)
		all = append(all, text("payments", id, amount))
		h.paid = append(h.paid, text("paid", id, h.customers[n]+" "+amount))
	}
	h.produce(t, all)
}

func (h *shop) produce(t *testing.T, all []*kgo.Record) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	check(t, h.client.ProduceSync(ctx, all...).FirstErr())
}

// streams: an application counts and joins. The broker that coordinates its transactions is killed,
// and then the application, within a transaction. Half of the orders are paid only after that, so
// the second instance needs the restored stores for the join as for the count.
func streams(t *testing.T, s *stage) string {
	const last = "last-customer"
	for _, topic := range []string{"orders", "payments", "counts", "paid"} {
		s.create(t, topic)
	}
	h := &shop{client: s.witness(t), orders: map[string]int{}}
	defer h.client.Close()
	feed := func() int {
		h.order(t, "a", "b", "c", "d", "e", "f", "g", "a")
		h.pay(t, 4)
		return len(h.counts)
	}
	file, _ := s.properties(t, "Kafka Streams", "", "state.dir=state", "session.timeout.ms=15000")
	first := launch(t, filepath.Dir(file), "Orders", file, last)
	feed()
	first.until(t, func() error { return s.hasCommitted(t, "counts", len(h.counts)) })
	node := s.coordinatorOf(t, "shop-")
	s.flow(t, first, "counts", feed)
	check(t, s.nodes.Kill(node))
	s.flow(t, first, "counts", feed)

	h.order(t, last)
	first.until(t, func() error {
		if !slices.ContainsFunc(s.stored(t, "counts"), func(r *kgo.Record) bool { return string(r.Key) == last }) {
			return errors.New("the last customer is not counted")
		}
		return nil
	})
	first.kill()
	second := launch(t, filepath.Dir(file), "Orders", file, "")
	feed()
	h.order(t, last)
	h.pay(t, len(h.customers)-len(h.paid))
	second.until(t, func() error {
		return errors.Join(s.hasCommitted(t, "counts", len(h.counts)), s.hasCommitted(t, "paid", len(h.paid)))
	})
	// With the input's offsets committed, nothing more can follow.
	for _, topic := range []string{"orders", "payments"} {
		s.committed(t, "shop", topic, recordsOf(s.stored(t, topic)))
	}
	second.until(t, func() error { return s.drained(t, "shop", "shop-count-repartition") })

	check(t, judge(recordsOf(h.counts), s.readCommitted(t, "counts")))
	check(t, judge(recordsOf(h.paid), s.readCommitted(t, "paid")))
	aborted := len(s.stored(t, "counts")) - len(h.counts)
	if aborted == 0 {
		t.Error("no count was aborted")
	}
	for _, store := range []string{"count", "paid-this-join-store", "paid-other-join-store"} {
		if !strings.Contains(second.printed(t), "restored "+store+"\n") {
			t.Errorf("the store %s was not restored from its changelog:\n%s", store, second.printed(t))
		}
	}
	return fmt.Sprintf("%d counts and %d joins exactly once, %d counts aborted", len(h.counts), len(h.paid), aborted)
}

// drained is an error unless a group has committed all of a topic but the last markers. It reads no
// records, since Streams deletes those of a repartition topic.
func (s *stage) drained(t *testing.T, group, topic string) error {
	listed, err := s.admin.ListEndOffsets(t.Context(), topic)
	fetched, fetchErr := s.admin.FetchOffsets(t.Context(), group)
	for p := range int32(partitions) {
		if at, end := fetched[topic][p].At, listed[topic][p].Offset; at < end-1 {
			err = errors.Join(err, fmt.Errorf("group %s stands at %d of %d in partition %d of %s", group, at, end, p, topic))
		}
	}
	return errors.Join(err, fetchErr, listed.Error())
}
