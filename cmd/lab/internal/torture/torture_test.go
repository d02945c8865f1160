package torture

import (
	"maps"
	"os"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

// TestSites: a helper's callers are told apart, a wrapper is a site of its own, and what no
// stack has is found in the source.
func TestSites(t *testing.T) {
	src, err := readSource(fstest.MapFS{"log/a.go": {Data: []byte(`package log
func (w wrapper) Sync() { w.file.Sync() }
func writeManifest() { file.Sync() }
func roll() {
	writeManifest()
	writeManifest()
}
func compact() { writeManifest() }
func later() { run(fsys.SyncDir) }
func (c *cache) add() { c.list() }
`)}})
	if err != nil {
		t.Fatal(err)
	}
	const at = module + "log/a.go:"
	sites := findSites(src, []*test{{stacks: [][]string{
		{"crashfs.go:1", at + "2", at + "3", at + "5", "a_test.go:1"},
		{"crashfs.go:1", at + "3", at + "6", "a_test.go:1"},
		{"crashfs.go:1", at + "3", "a_test.go:2"},
	}}})
	got := map[string][]string{}
	for name, s := range sites {
		got[name] = slices.Sorted(maps.Keys(s.pieces))
	}
	want := map[string][]string{
		"log.wrapper.Sync Sync":           {at + "2"},
		"log.roll writeManifest > Sync":   {at + "3 " + at + "5"},
		"log.roll writeManifest#2 > Sync": {at + "3 " + at + "6"},
		"log.compact writeManifest":       nil,
		"log.later SyncDir":               nil,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestVerdicts(t *testing.T) {
	hit, missed := &site{pieces: map[string]bool{"a.go:1": true}}, &site{}
	for _, tt := range []struct {
		site          *site
		name, failing string
		ok            bool
	}{
		{hit, "any", "TestAny", true},
		{hit, "any", "", false},
		{missed, "any", "", false},
		{missed, systemCalls[0], "", true},
	} {
		if verdict, ok := tt.site.judge(tt.name, tt.failing); ok != tt.ok {
			t.Errorf("%s, failing %q: %s, %v", tt.name, tt.failing, verdict, ok)
		}
	}
}

func TestMinima(t *testing.T) {
	least := map[string]int{"roll": 10}
	if err := judgeCases(least, least); err != nil {
		t.Error(err)
	}
	for _, counts := range []map[string]int{nil, {"roll": 9}, {"roll": 10, "new": 1}} {
		if judgeCases(counts, least) == nil {
			t.Errorf("%v passes", counts)
		}
	}
}

// The campaign would say so too, after seven minutes.
func TestSystemCallsAreInTheSource(t *testing.T) {
	src, err := readSource(os.DirFS("../../../.."))
	if err != nil {
		t.Fatal(err)
	}
	sites := findSites(src, nil)
	for _, name := range systemCalls {
		if sites[name] == nil {
			t.Errorf("%s is listed as a system call, and is no site", name)
		}
	}
}
