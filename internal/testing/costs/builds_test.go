//go:build costs && linux

package costs

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testing/released"
)

const (
	checkout = "../../.."
	probeDir = "internal/testing/costs/probe"
	mainFile = "cmd/millrace/main.go"
)

// buildBoth returns the executables of the last release and of the working tree.
func buildBoth(t *testing.T) (release, current string) {
	root, err := filepath.Abs(checkout)
	must(t, err)
	source, err := released.Last().Unpack(root, t.TempDir())
	must(t, err)

	return buildWithProbe(t, source, root), buildWithProbe(t, root, root)
}

// buildWithProbe builds a source tree with the probe of the tree at root, and leaves its files as they are.
func buildWithProbe(t *testing.T, source, root string) (executable string) {
	dir := t.TempDir()
	replaced := map[string]string{filepath.Join(source, mainFile): writeFile(t, dir, "main.go", mainWithProbe(t, source))}

	probeFiles, err := filepath.Glob(filepath.Join(root, probeDir, "*.go"))
	must(t, err)
	for _, path := range probeFiles {
		replaced[filepath.Join(source, probeDir, filepath.Base(path))] = path
	}

	overlay, err := json.Marshal(map[string]any{"Replace": replaced})
	must(t, err)

	executable = filepath.Join(dir, "millrace")
	compile := exec.CommandContext(t.Context(), "go", "build", "-C", source, "-overlay", writeFile(t, dir, "overlay.json", overlay),
		"-trimpath", "-buildvcs=false", "-pgo="+*pgoFlag, "-ldflags=-s -w", "-o", executable, "./cmd/millrace")
	if said, err := compile.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", compile, err, said)
	}
	return executable
}

// mainWithProbe returns a tree's main.go, changed to call the probe.
func mainWithProbe(t *testing.T, source string) []byte {
	original, err := os.ReadFile(filepath.Join(source, mainFile))
	must(t, err)

	// If the call is not found, the import is unused, and the compiler says so.
	patch := strings.NewReplacer(
		"import (", `import ("github.com/millrace/millrace/`+probeDir+`"`,
		"cli.Main(", "probe.Around(cli.Main)(")
	return []byte(patch.Replace(string(original)))
}

// writeFile returns the path of a new file.
func writeFile(t *testing.T, dir, name string, content []byte) string {
	path := filepath.Join(dir, name)
	must(t, os.WriteFile(path, content, 0o600))
	return path
}
