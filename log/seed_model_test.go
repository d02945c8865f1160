package log

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
)

// seedOther seeds the replica on another disk from the log as it is, and lets it catch up.
func (m *machine) seedOther(t *rapid.T, disk *crashfs.FS) {
	at, term, found := m.l.SeedEnd()
	if !found {
		return
	}
	source, err := m.l.OpenSeed(at)
	if err != nil {
		t.Fatal(err)
	}
	o := replicaOptions(disk.Mount())
	if err := errors.Join(copySeed(o, source, 3000), undamaged(o)); err != nil {
		t.Fatal(err)
	}
	l, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	gone := m.l.FirstIndex() - 1
	if err := errors.Join(checkInvariants(l, m.visible[gone:at]), checkProducers(l, m.visible[:at])); err != nil || l.LastTerm() != term {
		t.Fatalf("seeded up to term %d of %d: %v", l.LastTerm(), term, err)
	}
	for _, s := range m.visible[at:] {
		if _, err := appendTo(l, draft{term: s.term, kind: s.kind, frame: s.frame}); err != nil {
			t.Fatal(err)
		}
	}
	if m.applied > at {
		_, err = l.Apply(m.applied)
	}
	if err := errors.Join(err, checkInvariants(l, m.visible[gone:]), checkProducers(l, m.visible)); err != nil {
		t.Fatal(err)
	}
	state := func(l *Log) []any {
		c, _ := l.configurationAtLocked(m.applied)
		return []any{l.terms, c.index, c.content, l.HighWatermark()}
	}
	if diff := cmp.Diff(state(m.l), state(l), cmpopts.EquateEmpty()); diff != "" {
		t.Fatalf("terms, configuration and high watermark (-source +seeded):\n%s", diff)
	}
	if start := l.StartOffset(); start < startAsOf(m.visible, m.applied) || start > m.start {
		t.Fatalf("log start %d, that of the source is %d", start, m.start)
	}
}

// loseIndex removes the index of a sealed segment.
func (m *machine) loseIndex(t *rapid.T) {
	if p := m.l.segments[rapid.IntRange(0, len(m.l.segments)-1).Draw(t, "segment")]; p.sealed.Load() {
		quiet(m.l.files)
		if err := removeIfThere(m.disk, filepath.Join(testDir, segment.IndexName(p.base))); err != nil {
			t.Fatal(err)
		}
	}
}

// TestModelSeeded: whatever a log has been through, it can be copied, and its indexes made anew.
func TestModelSeeded(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newMachine(t, rapid.SampledFrom([]time.Duration{0, time.Hour}).Draw(t, "interval"))
		other := crashfs.New(2)
		actions := m.actions()
		actions["flush"] = m.flush
		actions["change"] = m.change
		actions["append large"] = func(t *rapid.T) {
			m.seed++
			m.commit(t, []draft{batchOfRecords(m.term, 1, rapid.IntRange(3000, 9000).Draw(t, "size"), m.seed, int64(m.seed))})
		}
		actions["seed"] = func(t *rapid.T) { m.seedOther(t, other) }
		actions["lose index"] = m.loseIndex
		t.Repeat(actions)
		m.seedOther(t, crashfs.New(3))
		_ = m.l.Close()
	})
}
