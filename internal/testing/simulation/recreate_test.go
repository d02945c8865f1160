package simulation

import (
	"context"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/durability"
)

// TestRecreatedTopicLoses: whatever recreatedTopic loses is found before it is deleted.
func TestRecreatedTopicLoses(t *testing.T) {
	for name, c := range map[string]struct {
		lose func(t *testing.T, m *nemesis, leader *node)
		lost bool
	}{
		"nothing": {func(*testing.T, *nemesis, *node) {}, false},
		"its leader": {func(_ *testing.T, _ *nemesis, leader *node) {
			leader.crash(crashfs.CrashOptions{Keep: crashfs.KeepEverything})
		}, false},
		"its leader and the last record": {func(_ *testing.T, m *nemesis, leader *node) {
			m.recreated.acked[3] = "the last" // as if it had been there
			leader.crash(crashfs.CrashOptions{Keep: crashfs.KeepEverything})
		}, true},
		"a record, to the next one": {func(_ *testing.T, m *nemesis, _ *node) {
			m.recreated.acked[3] = "the last"
			m.writeRecreated("the next")
		}, true},
		"its beginning": {func(t *testing.T, m *nemesis, leader *node) {
			r, _ := leader.replicaOf(m.recreated.topic.ID, 0)
			if start, err := r.Trim(context.Background(), 1); start != 1 || err != nil {
				t.Errorf("trimmed to %d: %v", start, err)
			}
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, leader := withRecreated(t)
				c.lose(t, m, leader)
				if !m.deleteRecreated() {
					t.Errorf("%s is not deleted:\n%s", recreatedTopic, m.trace)
				}
				if lost := m.faults.Counts()[durability.NL] > 0; lost != c.lost {
					t.Errorf("found a loss: %v; %v", lost, m.faults.Err())
				}
			})
		})
	}
}

// TestUnreadTopicStays: a topic that cannot be checked is not deleted.
func TestUnreadTopicStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, leader := withRecreated(t)
		for _, n := range m.others(leader) {
			n.crash(crashfs.CrashOptions{Keep: crashfs.KeepEverything})
		}
		if m.deleteRecreated() || m.recreated == nil {
			t.Error("deleted without a majority that could say what it holds")
		}
	})
}

// withRecreated starts three nodes and a recreatedTopic of three records, and returns its leader.
func withRecreated(t *testing.T) (*nemesis, *node) {
	t.Helper()
	m := &nemesis{cluster: newCluster(1, newTrace(), durability.NewFaults()), rng: rand.New(rand.NewPCG(1, 1))}
	t.Cleanup((&simulation{cluster: m.cluster}).stopNodes)
	m.latency()
	if err := m.startAll(); err != nil {
		t.Fatal(err)
	}
	if err := m.ready(recovery); err != nil {
		t.Fatal(err)
	}
	made, err := m.create(recreatedTopic, 1, nil, m.rng.Uint64)
	if err != nil {
		t.Fatal(err)
	}
	m.recreated = &topicInstance{topic: made, sent: map[string]bool{}, acked: map[int64]string{}}
	for _, value := range strings.Fields("one two three") {
		for before := len(m.recreated.acked); len(m.recreated.acked) == before; {
			m.writeRecreated(value)
		}
	}
	for _, n := range m.nodes {
		if r, _ := n.replicaOf(made.ID, 0); r != nil && r.Leadership().Ready {
			return m, n
		}
	}
	t.Fatal("nobody leads")
	return nil, nil
}
