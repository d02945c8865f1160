//go:build install

package manual

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/docpage"
)

// inClone runs a script in a copy of the repository. Only GOPATH differs from a reader's shell, so
// that the developer's own millrace stays installed.
func inClone(t *testing.T, script string) string {
	t.Helper()
	const prepare = `mkdir "$0/clone"
git ls-files -z --cached --others --exclude-standard | tar -cf - --null -T - | tar -xf - -C "$0/clone"
cd "$0/clone"
export GOMODCACHE="$(go env GOMODCACHE)" GOPATH="$0/go" GOBIN="$0/go/bin"
`
	ctx, cancel := context.WithTimeout(t.Context(), 9*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-ec", prepare+script, t.TempDir())
	cmd.Dir, cmd.WaitDelay = root, time.Second
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "MILLRACE_") || strings.HasPrefix(v, "MAKE") })
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s\nof the script:\n%s", err, out, script)
	}
	return string(out)
}

// TestCloneFollowsTheReadme types the README from top to bottom, with the standard ports.
func TestCloneFollowsTheReadme(t *testing.T) {
	t.Parallel()
	port, err := net.Listen("tcp", loopback(9092))
	if err != nil {
		t.Fatalf("stop the broker that has the README's port: %v", err)
	}
	check(t, port.Close())
	readme, script, shown := readPage(t, "README.md"), "", "...\n"
	for _, b := range readme.Blocks {
		switch b.Language {
		case "text":
			shown += "...\n" + b.Text
		case "go":
			file := filepath.Join(t.TempDir(), "main.go")
			check(t, os.WriteFile(file, []byte(b.Text), 0o644))
			run := readme.Spans[slices.Index(readme.Spans, "main.go")+1]
			script += "cp '" + file + "' .\n" + run + " || exit\n"
		default:
			for _, s := range b.Steps() {
				script += typed(s.Command) + "\n"
				shown += strings.Join(s.Output, "\n") + "\n"
			}
		}
	}
	if got := inClone(t, script); !docpage.Matches(shown, got) {
		t.Errorf("the README shows:\n%s\nits commands printed:\n%s", shown, got)
	}
}

// typed returns what a script does for a line of the README.
func typed(line string) string {
	line, _, _ = strings.Cut(line, "  #")
	switch line = strings.TrimSpace(line); line {
	case "make test": // see TestFirstTargetsRunInCI
		return ""
	case "make demo": // likewise, but the README goes on with its binary
		return "make build QUICK=1 || exit"
	case "millrace dev": // it has a terminal of its own, in which the reader waits for the address
		return line + ` >"$0/dev" 2>&1 &
dev=$!
trap 'kill $dev; wait' EXIT
until grep -q 127.0.0.1:9644/ui/ "$0/dev"; do kill -0 $dev || { cat "$0/dev"; exit 1; }; sleep 0.1; done`
	}
	return line + " || exit"
}

func TestCloneServesTheModules(t *testing.T) {
	t.Parallel()
	for name, pkg := range map[string]string{"docs/sdk/README.md": "client", "docs/sdk/observability.md": "client/millraceotel"} {
		blocks := readPage(t, name).Blocks
		i := slices.IndexFunc(blocks, func(b docpage.Block) bool { return strings.Contains(b.Text, "go mod edit ") })
		if i < 0 {
			t.Fatalf("%s does not say how to use the clone", name)
		}
		inClone(t, `clone=$PWD; mkdir ../program; cd ../program; go mod init program
echo 'package program; import _ "github.com/millrace/millrace/`+pkg+`"' >program.go
`+blocks[i].Text+"go build .")
	}
}
