//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A patch changes one statement below replication/ for a build, so that the product needs no
// switches for what only this test does.
type patch struct{ statement, replacement string }

// snapshotOften replaces 8,192 entries and two minutes between the snapshots of the metadata.
var snapshotOften = patch{`config\.TrailingLogs = .*SnapshotEntries`,
	`config.TrailingLogs, config.SnapshotThreshold, config.SnapshotInterval = 2, 4, 200e6`}

// logRestore tells when a broker restores a snapshot of the metadata.
var logRestore = patch{`before := f\.state\.View\(\)`, `println("` + restored + `"); $0`}

const restored = "restored a metadata snapshot"

// The steps of finalizing at which a broker exits if its CRASH_AT names them.
const (
	beforeFormat  = "before-format"
	beforeConfirm = "before-confirm"
	afterConfirm  = "after-confirm"
)

var allPatches = []patch{
	snapshotOften,
	logRestore,
	{`err := .*\.RaiseLevel\(level\) \}\)`, `crashAt("` + beforeFormat + `"); $0`},
	{`_, _, err := m\.commit\(ctx, command\)`,
		`_, confirms := command.(*metadata.ConfirmLevel); if confirms { crashAt("` + beforeConfirm + `") }; ` +
			`$0; if confirms && err == nil { crashAt("` + afterConfirm + `") }`},
}

const crashSource = `
import "os"

func crashAt(step string) {
	if os.Getenv("CRASH_AT") == step {
		println("crashed at", step)
		os.Exit(70)
	}
}
`

// TestPatchesApply keeps make upgrade working, which CI does not run in full.
func TestPatchesApply(t *testing.T) {
	t.Parallel()
	applyPatches(t, last, snapshotOften, logRestore)
	applyPatches(t, current, allPatches...)
}

// applyPatches returns the patched sources by their absolute paths. Each patch must match once.
func applyPatches(t *testing.T, b build, patches ...patch) map[string]string {
	t.Helper()
	root, err := filepath.Abs(filepath.Join(b.source, "replication"))
	must(t, err)
	patched, matches := map[string]string{}, map[patch]int{}
	must(t, filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		data, err := os.ReadFile(path)
		source := string(data)
		for _, p := range patches {
			pattern := regexp.MustCompile(`(?m)^\t+` + p.statement + `$`)
			if count := len(pattern.FindAllString(source, -1)); count > 0 {
				matches[p] += count
				source = pattern.ReplaceAllString(source, p.replacement)
				patched[path] = source
			}
		}
		if strings.Contains(source, "crashAt(") {
			dir := filepath.Dir(path)
			patched[filepath.Join(dir, "crashat.go")] = "package " + filepath.Base(dir) + crashSource
		}
		return err
	}))
	for _, p := range patches {
		if matches[p] != 1 {
			t.Fatalf("%s matches %d statements below %s, want 1: update the patch", p.statement, matches[p], root)
		}
	}
	return patched
}

// instrument builds a source tree with patches, and leaves its files as they are.
func instrument(t *testing.T, b build, patches ...patch) build {
	t.Helper()
	dir, replace := t.TempDir(), map[string]string{}
	for path, source := range applyPatches(t, b, patches...) {
		replace[path] = filepath.Join(dir, fmt.Sprint(len(replace), ".go"))
		must(t, os.WriteFile(replace[path], []byte(source), 0o644))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o644))
	b.binary = filepath.Join(dir, filepath.Base(filepath.Dir(b.binary)), "millrace")
	run(t, b.source, "go", "build", "-overlay", filepath.Join(dir, "overlay.json"), "-o", b.binary, "./cmd/millrace")
	return b
}

// finalizeWithCrashes lets each broker crash at another step of one finalization.
func (r *rolling) finalizeWithCrashes(b build) {
	r.t.Helper()
	restart := func(n int, step string) {
		r.t.Helper()
		must(r.t, r.Stop(r.context(), n))
		r.builds[n] = build{binary: b.binary, environ: []string{"CRASH_AT=" + step}}
		must(r.t, r.StartNode(n))
	}
	steps := map[int]string{1: beforeFormat, 2: beforeConfirm, 3: afterConfirm}
	for n := 1; n <= 3; n++ {
		restart(n, steps[n])
		must(r.t, r.WaitReady(r.context(), n))
		r.awaitHealth()
	}

	// Brokers 2 and 3 come back after their crashes. Broker 1 may be the leader, and crash before
	// the others know that SetLevel is committed; they elect one that has it.
	eventually(r.t, func() error {
		_, _ = r.cli("cluster", "upgrade", "finalize", "-y", "--timeout", "3s")
		for len(r.Exits()) > 0 {
			exit := <-r.Exits()
			if !strings.Contains(exit.Err.Error(), "crashed at "+steps[exit.Node]) {
				r.t.Fatal(exit.Err)
			}
			if delete(steps, exit.Node); exit.Node != 1 {
				restart(exit.Node, "")
			}
		}
		if len(steps) > 0 {
			return fmt.Errorf("these brokers have not crashed: %v", steps)
		}
		return nil
	})
	eventually(r.t, func() error {
		status := r.status()
		if status.Level != r.released.level {
			r.t.Fatalf("the level is in force although broker 1 has not raised its FORMAT: %+v", status)
		}
		if b := status.Brokers; status.State != "finalizing" || status.CanGoBack || !b[1].Up || !b[2].Up ||
			b[0].Confirmed || !b[1].Confirmed || !b[2].Confirmed {
			return fmt.Errorf("the status is %+v", status)
		}
		return nil
	})
	r.wantFormat(1, r.released)
	r.releaseWaits(1) // it goes back too late
	r.startWith(1, b)
	r.finalize()
	r.awaitHealth()
}
