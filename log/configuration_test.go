package log

import (
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
)

// TestUncommittedConfiguration (M10): checkpoints are written and segments begun behind a
// configuration that is not committed, and then cut. No start and no seed takes it for the group's.
func TestUncommittedConfiguration(t *testing.T) {
	o := smallOptions(crashfs.New(1).Mount())
	l := create(t, o)
	defer func() { _ = l.Close() }()
	fill := func(term segment.Term) {
		for before := len(l.segments); len(l.segments) < before+2; {
			mustAppend(t, l, batchOfRecords(term, 2, 900, 1, 0))
		}
	}
	check := func(when string, latest segment.Index) {
		t.Helper()
		must(t, l.Close())
		reopened, err := Open(o)
		must(t, err)
		l = reopened
		if got := l.ConfigurationIndex(); got != latest {
			t.Errorf("%s: the latest configuration is entry %d, want %d", when, got, latest)
		}
		end, _, _ := l.SeedEnd()
		source, other := openSeed(t, l, end), replicaOptions(crashfs.New(2).Mount())
		must(t, copySeed(other, source, 1<<20))
		seeded, err := Open(other)
		must(t, err)
		defer seeded.Close()
		for name, c := range map[string]Checkpoint{"checkpoint": l.Checkpoint(), "seed": seeded.Checkpoint()} {
			if string(c.Configuration) != "committed" || c.ConfigurationIndex != 1 {
				t.Errorf("%s: the %s has configuration %q of entry %d", when, name, c.Configuration, c.ConfigurationIndex)
			}
		}
	}
	mustAppend(t, l, internalFrame(1, segment.KindConfiguration, "committed"))
	fill(1)
	mustAppend(t, l, internalFrame(1, segment.KindConfiguration, "proposed"))
	proposed := l.LastIndex()
	_, err := l.Apply(proposed - 1)
	must(t, err)
	fill(1)
	check("before the cut", proposed)
	must(t, l.TruncateSuffix(proposed))
	fill(2)
	_, err = l.Apply(l.LastIndex())
	must(t, err)
	check("after the cut", 1)
}
