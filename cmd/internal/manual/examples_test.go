package manual

import (
	"fmt"
	"go/format"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/testing/docpage"
	"github.com/millrace/millrace/internal/testing/testbinary"
)

// threeBrokers is the comment with which a page asks for a cluster instead of a single broker.
const threeBrokers = "\n<!-- test: three brokers -->"

// withArchive marks a page whose brokers keep a continuous archive.
const withArchive = "\n<!-- test: archive -->"

// ownBroker is the comment of a page that starts its broker itself, with "millrace security init"
// and "millrace server".
const ownBroker = "\n<!-- test: own broker -->"

// byInterop is the comment of a page that needs Python or Node.js. "make interop" runs its blocks.
const byInterop = "\n<!-- test: make interop -->"

// byExternal is the comment of a page whose blocks TestExternalSessions runs.
const byExternal = "\n<!-- test: make test-external -->"

// runsElsewhere reports whether another test than TestExamples runs the page's blocks.
func (p *page) runsElsewhere() bool {
	return strings.Contains(p.Source, byInterop) || strings.Contains(p.Source, byExternal)
}

// needsPython reports whether a block is in a section that has its reader save a Python program. Such a
// section stands alone, and TestExternalPythonSections runs it.
func (p *page) needsPython(b docpage.Block) bool {
	return slices.ContainsFunc(p.Blocks, func(other docpage.Block) bool {
		return other.Section == b.Section && other.Language == "python" && other.Attributes["file"] != ""
	})
}

var packageMain = regexp.MustCompile(`(?m)^package main$`)

func isProgram(b docpage.Block) bool { return b.Language == "go" && packageMain.MatchString(b.Text) }

func runs(b docpage.Block) bool { return b.Language == "console" || isProgram(b) }

// TestExamples runs each page's console blocks and Go programs, in order, against brokers of the
// page's own, and compares their output with what the page shows.
func TestExamples(t *testing.T) {
	t.Parallel()
	// Pages mostly wait for their brokers, so all run at once, not as many as -parallel allows.
	var running sync.WaitGroup
	for _, p := range readPages(t) {
		if slices.ContainsFunc(p.Blocks, runs) && !p.runsElsewhere() {
			running.Go(func() { t.Run(p.Path, p.runExamples) })
		}
	}
	running.Wait()
}

func (p *page) runExamples(t *testing.T) {
	brokers := 1
	if strings.Contains(p.Source, threeBrokers) {
		brokers = 3
	}
	term := newTerminal(t, brokers)
	if strings.Contains(p.Source, withArchive) {
		term.brokerFlags = []string{"--archive", t.TempDir()}
	}
	if term.ownBroker = strings.Contains(p.Source, ownBroker); !term.ownBroker {
		check(t, term.newCluster(t, nil).Start(t.Context()))
	}
	for i, b := range p.Blocks {
		var steps []docpage.Step
		switch {
		case p.needsPython(b):
			continue
		case b.Language == "console":
			steps = b.Steps()
		case isProgram(b):
			steps = []docpage.Step{{Command: term.build(t, p, b), Line: b.Line}}
			if i+1 < len(p.Blocks) && p.Blocks[i+1].Language == "text" && p.Blocks[i+1].Section == b.Section {
				steps[0].Output = strings.Split(p.Blocks[i+1].Text, "\n")
			}
		}
		for _, s := range steps {
			where := fmt.Sprintf("%s:%d", p.Path, s.Line)
			shown := strings.Join(s.Output, "\n")
			if got := term.run(t, where, s.Command); !docpage.Matches(shown, got) {
				t.Errorf("%s: %s\nthe page shows:\n%s\nthe command printed:\n%s", where, s.Command, shown, got)
			}
		}
	}
}

// build compiles a Go program of a page within this module and returns the executable's path.
func (term *terminal) build(t *testing.T, p *page, b docpage.Block) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "example")
	check(t, os.WriteFile(program+".go", []byte(term.toReal.Replace(b.Text)), 0o644))
	testbinary.DependOn(t, program+".go")
	build := exec.Command("go", "build", "-ldflags=-s -w", "-o", program, program+".go")
	build.Env = append(os.Environ(), "CGO_ENABLED=0") // as in the Makefile, whose build cache it reuses
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%s:%d: %v\n%s", p.Path, b.Line, err, out)
	}
	return "'" + program + "'"
}

func TestGoBlocksParse(t *testing.T) {
	eachPage(t, func(t *testing.T, p *page) {
		for _, b := range p.Blocks {
			if b.Language != "go" {
				continue
			}
			if _, err := format.Source([]byte(b.Text)); err != nil {
				t.Errorf("%s:%d: %v", p.Path, b.Line, err)
			}
		}
	})
}

// TestReadmeHasExamples keeps TestExamples from passing because it found nothing to run.
func TestReadmeHasExamples(t *testing.T) {
	blocks := readPage(t, "README.md").Blocks
	if !slices.ContainsFunc(blocks, isProgram) {
		t.Error("README.md has no complete Go program")
	}
	if !slices.ContainsFunc(blocks, func(b docpage.Block) bool { return b.Language == "console" && len(b.Steps()) > 2 }) {
		t.Error("README.md has no console session")
	}
}
