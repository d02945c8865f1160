package configs

import (
	"log/slog"
	"strings"
	"testing"
)

func TestMemoryLowersOnlyDefaults(t *testing.T) {
	plain, err := NewBroker(map[string]string{"millrace.max.groups": "999999"})
	if err != nil {
		t.Fatal(err)
	}
	small := plain.WithMemory(256e6).Overlay(nil, map[string]string{"log.retention.ms": "1000"})
	if b := small.Budgets(); small.RequestMemory != 32e6 || b.Cache != 8e6 || b.Peer != 16e6 || small.Topic(nil, false).InflatedBytes != 25.6e6 {
		t.Errorf("%d for requests, and %+v", small.RequestMemory, b)
	}
	if b := plain.Budgets(); plain.RequestMemory != 256<<20 || b.Cache != 64<<20 || b.HTTP != 64<<20 {
		t.Errorf("without a limit: %d for requests, and %+v", plain.RequestMemory, b)
	}
	for name := range sizedKeys {
		key, _ := findKey(brokerKeys, name)
		if shown := small.resolve(key).value; shown != small.text(name) || key.check(shown) != nil {
			t.Errorf("%s is %s, and shown as %s", name, small.text(name), shown)
		}
		if lowered := small.Number(name) < plain.Number(name); lowered == (name == "millrace.max.groups") {
			t.Errorf("%s is %d", name, small.Number(name))
		}
		if got := plain.WithMemory(1 << 50).Number(name); got != plain.Number(name) {
			t.Errorf("%s is %d with plenty of memory", name, got)
		}
	}
	var log strings.Builder
	small.LogMemory(slog.New(slog.NewTextHandler(&log, nil)))
	if got := log.String(); !strings.Contains(got, "requests=32000000") || strings.Count(got, "WARN") != 1 || !strings.Contains(got, "millrace.max.groups") {
		t.Errorf("the log has:\n%s", got)
	}
}
