package torture

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
)

// test is a test function, and what it did when no sync was omitted.
type test struct {
	dir, binary, name string

	stacks  [][]string // of its syncs
	crashes bool       // it simulates a power loss
	counts  bool       // it reports cases
	cost    time.Duration
}

func (t *test) String() string { return path.Base(t.dir) + "." + t.name }

// run runs the test in a process of its own, with more variables in the environment.
func (t *test) run(ctx context.Context, env ...string) (output string, err error) {
	c := exec.CommandContext(ctx, t.binary, "-test.v", "-test.failfast", "-test.timeout=15m", "-test.run=^"+t.name+"$")
	c.Dir, c.Env = t.dir, slices.Concat(os.Environ(), []string{"MILLRACE_TEST_LONG=1"}, env)
	out, err := c.CombinedOutput()
	return string(out), err
}

// casesAttr is how a test reports its cases; see casesLine.
const casesAttr = `.Attr("cases"`

var (
	testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(\w+ \*testing\.T\)`)
	// function matches a top-level function of several lines, in a file that gofmt has formatted.
	function = regexp.MustCompile(`(?ms)^func (?:\([^)]*\) )?(\w+)[^\n]*[{,(]$.*?^}$`)
)

func canMount() bool { return runtime.GOOS == "linux" && os.Geteuid() == 0 }

// chooseTests returns the names of the tests to use, by directory: all tests of the packages that
// sync, and elsewhere those in the files that count cases.
func chooseTests(root fs.FS, syncing map[string]bool) (map[string][]string, error) {
	files, err := goFiles(root)
	if err != nil {
		return nil, err
	}
	chosen, marks := map[string][]string{}, countingMarks(files)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		dir, text := path.Dir(name), files[name]
		if !isTestFile(name) || strings.HasPrefix(dir, "internal/testing/lab/") { // its tests only quote such code
			continue
		}
		whole := syncing[dir] && !slices.Contains(countingOnly, dir)
		if !whole && !slices.ContainsFunc(marks, func(mark string) bool { return strings.Contains(text, mark) }) {
			continue
		}
		for _, match := range testFunction.FindAllStringSubmatch(text, -1) {
			if !strings.HasPrefix(match[1], randomTests) {
				chosen[dir] = append(chosen[dir], match[1])
			}
		}
	}
	return chosen, nil
}

// countingMarks returns the strings that mark a file as counting cases: casesAttr, and the start of
// a call of each function that contains it.
func countingMarks(files map[string]string) []string {
	marks := []string{casesAttr}
	for name, text := range files {
		if !strings.Contains(text, casesAttr) || strings.HasPrefix(name, "internal/testing/lab/") {
			continue
		}
		for _, match := range function.FindAllStringSubmatch(text, -1) {
			if strings.Contains(match[0], casesAttr) {
				marks = append(marks, match[1]+"(t, ")
			}
		}
	}
	return marks
}

// survey builds the chosen tests into a directory and runs each once. It returns the cheapest
// first. That order decides which test is named for a site, but never a verdict.
func survey(ctx context.Context, chosen map[string][]string, into, within string, named *regexp.Regexp) ([]*test, error) {
	var tests []*test
	for _, dir := range slices.Sorted(maps.Keys(chosen)) {
		if !strings.HasPrefix(dir, within) || dir == mountTests && !canMount() {
			continue
		}
		binary := filepath.Join(into, strings.ReplaceAll(dir, "/", "-")+".test")
		build := exec.CommandContext(ctx, cmp.Or(os.Getenv("GO"), "go"), "test", "-c", "-trimpath", "-tags=mounts", "-o", binary, "./"+dir)
		if out, err := build.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("build the tests of %s: %w\n%s", dir, err, out)
		}
		for _, name := range chosen[dir] {
			if !named.MatchString(name) {
				continue
			}
			t := &test{dir: dir, binary: binary, name: name}
			if err := t.observe(ctx); err != nil {
				return nil, err
			}
			tests = append(tests, t)
		}
	}
	slices.SortStableFunc(tests, func(a, b *test) int { return cmp.Compare(a.cost, b.cost) })
	return tests, nil
}

// observe runs the test with all syncs in place, and records what it does.
func (t *test) observe(ctx context.Context) error {
	if t.dir == mountTests { // it has no crashing file system
		t.counts = true
		return nil
	}
	begun := time.Now()
	out, err := t.run(ctx, crashfs.EnvReport+"=1")
	t.cost = time.Since(begun)
	var output strings.Builder
	for line := range strings.Lines(out) {
		if stack, ok := strings.CutPrefix(line, crashfs.ReportSync); ok {
			t.stacks = append(t.stacks, strings.Fields(stack))
		} else {
			output.WriteString(line)
		}
	}
	if err != nil {
		return fmt.Errorf("%v fails with all syncs in place: %w\n%s", t, err, &output)
	}
	t.crashes, t.counts = strings.Contains(out, crashfs.ReportCrash), casesLine.MatchString(out)
	return nil
}
