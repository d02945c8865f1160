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

	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// test is a test function, and what it did when no sync was left out.
type test struct {
	dir, binary, name string

	stacks  [][]string // of its syncs
	crashes bool       // it cuts the power
	counts  bool       // it tells of cases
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

var (
	testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(\w+ \*testing\.T\)`)
	countsCases  = regexp.MustCompile(`\b(cases|wrecksOf)\(t, |\.Attr\("cases"`)
)

// mounting is the folder of the tests on real file systems.
const mounting = "cmd/internal/volumes"

func canMount() bool { return runtime.GOOS == "linux" && os.Geteuid() == 0 }

// choose finds the names of the tests, by folder: all of the engine, and elsewhere, where
// all would take too long, those in files that count cases.
func choose(root fs.FS) (map[string][]string, error) {
	chosen := map[string][]string{}
	return chosen, fs.WalkDir(root, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, "_test.go") || name[0] == '.' {
			return err
		}
		text, err := fs.ReadFile(root, name)
		dir := path.Dir(name)
		if err != nil || !slices.Contains(engine, dir) && !countsCases.Match(text) {
			return err
		}
		for _, match := range testFunction.FindAllStringSubmatch(string(text), -1) {
			if !strings.HasPrefix(match[1], "TestModel") { // they draw their steps anew each time
				chosen[dir] = append(chosen[dir], match[1])
			}
		}
		return nil
	})
}

// survey builds the tests into a folder and runs each once. It returns them with the
// cheapest first, which decides who is named for a site, and no verdict.
func survey(ctx context.Context, into, within string, named *regexp.Regexp) ([]*test, error) {
	chosen, err := choose(os.DirFS("."))
	if err != nil {
		return nil, fmt.Errorf("look for tests: %w", err)
	}
	var tests []*test
	for _, dir := range slices.Sorted(maps.Keys(chosen)) {
		if !strings.HasPrefix(dir, within) || dir == mounting && !canMount() {
			continue
		}
		binary := filepath.Join(into, path.Base(dir)+".test")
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

// observe finds out what the test does.
func (t *test) observe(ctx context.Context) error {
	if t.dir == mounting { // it has no crashing file system
		t.counts = true
		return nil
	}
	begun := time.Now()
	out, err := t.run(ctx, crashfs.EnvReport+"=1")
	t.cost = time.Since(begun)
	var said strings.Builder
	for line := range strings.Lines(out) {
		if stack, ok := strings.CutPrefix(line, crashfs.ReportSync); ok {
			t.stacks = append(t.stacks, strings.Fields(stack))
		} else {
			said.WriteString(line)
		}
	}
	if err != nil {
		return fmt.Errorf("%v fails with all syncs in place: %w\n%s", t, err, &said)
	}
	t.crashes, t.counts = strings.Contains(out, crashfs.ReportCrash), casesLine.MatchString(out)
	return nil
}
