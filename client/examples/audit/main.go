// Audit keeps an audit trail on a compacted topic.
//
//	millrace dev
//	go run ./client/examples/audit
//
// Compaction keeps the last record of each key. With the account as the key it would destroy the
// history, so each entry has a key of its own. Then an entry stays for ever, one that was written
// twice counts once, and a tombstone can erase a single entry.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"maps"
	"slices"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/examples/internal/example"
)

// Entry is one change of an account. Version counts the account's changes.
type Entry struct {
	Account string `json:"account"`
	Version int    `json:"version"`
	By      string `json:"by"`
	Change  string `json:"change"`
}

func (e Entry) key() string { return fmt.Sprintf("%s/%d", e.Account, e.Version) }

func main() { example.Main(run) }

func run(ctx context.Context, c *client.Client, _ string, out *log.Logger) error {
	trail := client.NewTopic(c, example.Name("audit"), client.JSON[Entry](), Entry.key)
	err := example.CreateTopics(ctx, c, client.TopicSpec{Name: trail.Name(), Partitions: 1, Configs: map[string]string{
		"cleanup.policy":        "compact",
		"max.compaction.lag.ms": "86400000", // an erased entry is due for removal after a day
	}})
	if err != nil {
		return err
	}
	entries := []Entry{
		{"a1", 1, "signup", "created for one@example.com"},
		{"a2", 1, "signup", "created for two@example.com"},
		{"a1", 2, "admin", "role set to editor"},
		{"a2", 2, "support", "email set to second@example.com"},
		{"a1", 3, "admin", "role set to viewer"},
	}
	if _, err := trail.SendAll(ctx, append(entries, entries[2])); err != nil {
		return err
	}
	out.Print("Five changes are recorded, one of them twice:")
	if err := show(ctx, c, trail, out); err != nil {
		return err
	}

	if err := erase(ctx, c, trail, "a2"); err != nil {
		return err
	}
	out.Print("\nThe owner of a2 asks to be forgotten:")
	return show(ctx, c, trail, out)
}

// replay reads the whole trail. The result is the same before and after compaction.
func replay(ctx context.Context, c *client.Client, trail *client.TypedTopic[Entry]) ([]Entry, error) {
	entries := map[string]Entry{}
	apply := trail.Handler(func(_ context.Context, m *client.Message[Entry]) error {
		if m.IsTombstone() {
			delete(entries, m.Key)
		} else {
			entries[m.Key] = m.Value
		}
		return nil
	})
	if err := c.Run(ctx, apply, client.Topics(trail.Name()), client.Until(client.End())); err != nil {
		return nil, err
	}
	return slices.SortedFunc(maps.Values(entries), func(a, b Entry) int {
		return cmp.Or(cmp.Compare(a.Account, b.Account), a.Version-b.Version)
	}), nil
}

// erase replaces an account's entries by one that says so. It writes that one first: a crash must
// not leave a gap that nothing explains.
func erase(ctx context.Context, c *client.Client, trail *client.TypedTopic[Entry], account string) error {
	entries, err := replay(ctx, c, trail)
	entries = slices.DeleteFunc(entries, func(e Entry) bool { return e.Account != account })
	if err != nil || len(entries) == 0 {
		return err
	}
	if _, err := trail.Send(ctx, Entry{account, entries[len(entries)-1].Version + 1, "privacy", "earlier entries erased"}); err != nil {
		return err
	}
	for _, e := range entries {
		if _, err := trail.SendTombstone(ctx, e.key()); err != nil {
			return err
		}
	}
	return nil
}

func show(ctx context.Context, c *client.Client, trail *client.TypedTopic[Entry], out *log.Logger) error {
	entries, err := replay(ctx, c, trail)
	for _, e := range entries {
		out.Printf("  %s  %-7s  %s", e.key(), e.By, e.Change)
	}
	return err
}
