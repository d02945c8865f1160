package main

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// A commit is recent if it is among the last recentCommits, or within recentPeriod of the last.
	recentCommits = 10
	recentPeriod  = 4 * time.Hour

	// Of the packages that recent commits have not changed, one in sampleOneIn is in the sample.
	sampleOneIn = 6
)

// history is what the choice of packages needs from git.
type history struct {
	// changed are the files that recent commits or the working tree have changed.
	changed []string
	// seed differs between trees, and is the same for one tree.
	seed int
}

// readHistory asks git about the repository in dir.
func readHistory(dir string) (history, error) {
	head, err := outputLines(dir, "git", "log", "-1", "--format=%ct%n%T")
	if err != nil {
		return history{}, err
	}
	committed, err := strconv.ParseInt(head[0], 10, 64)
	if err != nil {
		return history{}, err
	}
	seed, err := strconv.ParseInt(head[1][:7], 16, 32)
	if err != nil {
		return history{}, err
	}

	h := history{seed: int(seed)}
	since := time.Unix(committed, 0).Add(-recentPeriod)
	for _, query := range [][]string{
		{"diff", "--name-only", "HEAD"},
		{"log", "--name-only", "--format=", "--max-count=" + strconv.Itoa(recentCommits)},
		{"log", "--name-only", "--format=", "--since=" + since.Format(time.RFC3339)},
	} {
		files, err := outputLines(dir, "git", query...)
		if err != nil {
			return history{}, err
		}
		h.changed = append(h.changed, files...)
	}
	return h, nil
}

// printRecentFiles prints the files that recent commits or the working tree have changed.
func printRecentFiles() error {
	h, err := readHistory(".")
	if err != nil {
		return err
	}

	slices.Sort(h.changed)
	_, err = fmt.Println(strings.Join(slices.Compact(h.changed), "\n"))
	return err
}

// isTestProgram reports whether a package only tests the product. Most of those drive other
// processes, which the detector does not see. make race has them.
func isTestProgram(dir string) bool {
	return dir == "cmd/demo" || strings.HasPrefix(dir, "internal/testing/")
}

// choose returns the product's packages that have changed, and a sample of the others. It leaves out
// those that are checked elsewhere.
func (h history) choose(packages []testPackage, checked []string) (changed, sample []string) {
	isChanged := map[string]bool{}
	for _, file := range h.changed {
		if strings.HasSuffix(file, ".go") {
			isChanged[testedBy(packages, path.Dir(file))] = true
		}
	}

	for i, p := range slowestFirst(packages) {
		switch {
		case isTestProgram(p.dir) || slices.Contains(checked, p.dir):
			continue
		case isChanged[p.dir]:
			changed = append(changed, p.dir)
		case (i+h.seed)%sampleOneIn == 0:
			sample = append(sample, p.dir)
		}
	}
	return changed, sample
}

// testedBy returns the package whose tests cover the code in dir: itself, or if it has no tests,
// the nearest one above it. It returns "." if there is none.
func testedBy(packages []testPackage, dir string) string {
	for ; dir != "."; dir = path.Dir(dir) {
		if slices.ContainsFunc(packages, func(p testPackage) bool { return p.dir == dir }) {
			break
		}
	}
	return dir
}
