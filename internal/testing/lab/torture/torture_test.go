package torture

import (
	"maps"
	"regexp"
	"slices"
	"strings"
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
`)}}, isMutated)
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

// TestSubpackagesAreMutated: a sync that moves to a new package stays a site, and the tests of that
// package are used.
func TestSubpackagesAreMutated(t *testing.T) {
	defer func(dirs []string) { countingOnly = dirs }(countingOnly)
	countingOnly = []string{"replication"}
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	test := func(name, body string) *fstest.MapFile {
		return file("package p\nfunc " + name + "(t *testing.T) {\n" + body + "\n}\n")
	}
	root := fstest.MapFS{
		"replication/a.go":                    file("package replication\nfunc a() { f.Sync() }"),
		"replication/slow_test.go":            test("TestSlow", ""),
		"replication/counts_test.go":          test("TestCounts", `tally(t, "class")`),
		"replication/tally_test.go":           file("package p\nfunc tally(t *testing.T, c string) {\nt" + casesAttr + ", c)\n}\n"),
		"replication/internal/deep/a.go":      file("package deep\nfunc a() {\nvfs.WriteFile()\nos.WriteFile()\n}"),
		"replication/internal/deep/a_test.go": test("TestDeep", ""),
		"replication/internal/deep/b_test.go": test(randomTests, ""),
		"replication/internal/pure/a_test.go": test("TestPure", ""),
		"replication/internal/deeptest/a.go":  file("package deeptest\nfunc a() { f.Sync() }"),
		"replication/testdata/a.go":           file("not Go"),
	}
	src, err := readSource(root, isMutated)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	listSites(&out, findSites(src, nil), regexp.MustCompile(""), "calls")
	want := "deep.a WriteFile replication/internal/deep/a.go:3 replication.a Sync replication/a.go:2 2 calls"
	if got := strings.Join(strings.Fields(out.String()), " "); got != want {
		t.Errorf("listed %q, want %q", got, want)
	}
	chosen, err := chooseTests(root, src.syncingDirs())
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(map[string][]string{"replication": {"TestCounts"}, "replication/internal/deep": {"TestDeep"}}, chosen); diff != "" {
		t.Error(diff)
	}
}
