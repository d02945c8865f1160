package metadata

import (
	"slices"
	"testing"
)

func TestTopicsWithPrefix(t *testing.T) {
	m := trio(t)
	for i, name := range []string{"shop", "shop.orders", "shop_stock", "shop.payments", "shoes", "the.shop"} {
		m.want(OK, create(name, byte(100+i), 1))
	}

	for prefix, want := range map[string][]string{
		"shop":  {"shop", "shop.orders", "shop.payments", "shop_stock"},
		"shop.": {"shop.orders", "shop.payments"},
		"shops": nil,
	} {
		var names []string
		for _, topic := range m.View().TopicsWithPrefix(prefix) {
			names = append(names, topic.Name)
		}

		if !slices.Equal(names, want) {
			t.Errorf("with %q begin %q, want %q", prefix, names, want)
		}
	}
}
