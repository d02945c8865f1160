package client_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/client"
)

func TestPauseOnOutage(t *testing.T) {
	t.Parallel()
	const keys = "abcabcdefdef"
	pause := client.PauseOnOutage(time.Hour)
	type options = []client.RunOption
	for name, test := range map[string]struct {
		keys      string // capitals are bad records
		outage    int    // how many calls fail
		dead, log string
		options   options
	}{
		"in order":     {keys, 50, "", "Run pauses", options{pause}},
		"ends ahead":   {keys, 51, "", "pause is over", options{pause}},
		"one key":      {"aaaa", 12, "", "Run pauses", options{pause}},
		"by key":       {"abcdef", 50, "", "Run pauses", options{pause, client.ByKey(4)}},
		"batches":      {keys, 50, "", "Run pauses", options{pause, client.Batch(5, 0)}},
		"exactly once": {keys, 51, "", "Run pauses", options{pause, client.ExactlyOnce()}},
		"retry topics": {keys, 50, "", "Run pauses", options{pause, client.RetryTopics(time.Hour)}},
		"bad records":  {"AbCDEfgHi", 0, "ACDEH", "", options{pause}},
		"alone":        {"a", 12, "", "Run pauses", options{pause}},
		"alone bad":    {"aB", 0, "B", "longer than PauseOnOutage", options{client.PauseOnOutage(10 * time.Millisecond)}},
		"until":        {"a", 12, "", "Run pauses", options{pause}},
		"until bad":    {"aB", 0, "B", "", options{pause}},
		"both":         {"Abcd", 50, "A", "Run pauses", options{pause}},
		"too long":     {"ABC", 0, "ABC", "longer than PauseOnOutage", options{client.PauseOnOutage(10 * time.Millisecond)}},
		"no option":    {"ABC", 0, "ABC", "option PauseOnOutage", nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var w warnings
			var moved, handled trail
			c := open(t, w.option(), client.WithHooks(client.Hooks{Forwarded: func(f client.Forward) { moved.note("%s", f.Record.Key) }}))
			topic := newTopic(t, c, 1)
			keyed(t, c, topic, test.keys)
			var mu sync.Mutex
			next := map[byte]int64{}
			handle := func(_ context.Context, records []*client.Record) error {
				mu.Lock()
				defer mu.Unlock()
				if test.outage--; test.outage >= 0 || records[0].Key[0] < 'a' {
					return errors.New("failed")
				}
				for _, r := range records {
					if handled.note("%d", r.Offset); r.Offset < next[r.Key[0]] {
						t.Errorf("out of order: %s", handled.all())
					}
					next[r.Key[0]] = r.Offset + 1
				}
				return nil
			}
			all := slices.Concat(test.options, options{client.Topics(topic), client.Group(topic), client.DeadLetter(newTopic(t, c, 1)), quickRetry})
			var err error
			one := func(ctx context.Context, r *client.Record) error { return handle(ctx, []*client.Record{r}) }
			if strings.HasPrefix(name, "until") {
				err = c.Run(limited(t), one, append(all, client.Until(client.End()))...)
			} else if name == "batches" {
				err = c.RunBatches(limited(t), handle, append(all, client.Until(client.End()))...)
			} else {
				stop := start(t, c, one, all...)
				waitUntil(t, "all are finished", func() bool { return len(moved.all())+len(handled.all()) == len(test.keys) })
				err = stop()
			}
			if got := strings.Join(moved.all(), ""); err != nil || got != test.dead || !w.has(test.log) || groupOffset(t, c, topic) != int64(len(test.keys)) {
				t.Errorf("moved %q, committed %d: %v; log: %s", got, groupOffset(t, c, topic), err, w.text.String())
			}
		})
	}
}
