package torture

import (
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// These tests hold the tables of scope.go and cases.go against the repository. Without them, a
// rename or a move could take syncs out of the mutation test unnoticed.

var repository = os.DirFS("../../../..")

var readProduct = sync.OnceValues(func() (source, error) {
	return readSource(repository, func(dir string) bool { return !isTestSupport(dir) })
})

func product(t *testing.T) source {
	t.Helper()
	src, err := readProduct()
	if err != nil {
		t.Fatal(err)
	}
	return src
}

func TestEverySyncIsMutatedOrExempt(t *testing.T) {
	src := product(t)
	for place, l := range src {
		if dir := dirOf(place); l.callee != "" && !isMutated(dir) && exempt[dir] == "" {
			t.Errorf("%s (%v) is outside the mutation test: add its directory to roots or exempt in scope.go", place, l)
		}
	}
	dirs := src.syncingDirs()
	for dir := range exempt {
		if !dirs[dir] {
			t.Errorf("%s has no sync: update exempt in scope.go", dir)
		}
	}
	for _, root := range roots {
		if !slices.ContainsFunc(slices.Collect(maps.Keys(dirs)), func(dir string) bool { return strings.HasPrefix(dir+"/", root+"/") }) {
			t.Errorf("there is no sync under %s: update roots in scope.go", root)
		}
	}
}

func TestHelpersAreInTheSource(t *testing.T) {
	functions := map[string]bool{}
	for place, l := range product(t) {
		if isMutated(dirOf(place)) {
			functions[l.function] = true
		}
	}
	for _, name := range helpers {
		if !functions[name] {
			t.Errorf("%s is not a function in the source: update helpers in scope.go", name)
		}
	}
}

func TestSystemCallsAreInTheSource(t *testing.T) {
	sites := findSites(product(t), nil)
	for _, name := range systemCalls {
		if sites[name] == nil {
			t.Errorf("%s is not a call in the source: update systemCalls in scope.go", name)
		}
	}
}

// TestNamesOfTestsAreInTheSource looks for the class names piece by piece, because tests put them
// together at run time.
func TestNamesOfTestsAreInTheSource(t *testing.T) {
	chosen, err := chooseTests(repository, nil)
	if err != nil {
		t.Fatal(err)
	}
	files, err := goFiles(repository)
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range append([]string{mountTests}, countingOnly...) {
		if chosen[dir] == nil {
			t.Errorf("no test in %s counts cases: update mountTests or countingOnly in scope.go", dir)
		}
	}
	var literals strings.Builder
	hasRandomTests := false
	literal := regexp.MustCompile(`"(?:[^"\\\n]|\\.)*"`)
	for name, text := range files {
		if dir := path.Dir(name); isTestFile(name) && chosen[dir] != nil || isTestSupport(dir) {
			literals.WriteString(strings.Join(literal.FindAllString(text, -1), "\n"))
			hasRandomTests = hasRandomTests || strings.Contains(text, "\nfunc "+randomTests)
		}
	}
	if !hasRandomTests {
		t.Errorf("no test is named %s...: update randomTests in scope.go", randomTests)
	}
	separator := regexp.MustCompile(`[:,] `)
	for class := range minima {
		for _, piece := range separator.Split(strings.TrimPrefix(class, "real: full "), -1) {
			if !strings.Contains(literals.String(), piece) {
				t.Errorf("no test that counts cases mentions %q of class %q: update minima in cases.go", piece, class)
			}
		}
	}
}
