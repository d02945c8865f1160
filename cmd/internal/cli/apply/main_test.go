package apply_test

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/cmd/internal/cli"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/testing/testbinary"
)

func TestMain(m *testing.M) {
	testbinary.HideProfiles()
	os.Exit(m.Run())
}

// shell runs commands against one cluster, and has a directory for their files.
type shell struct {
	t       testing.TB
	dir     string
	environ []string
	// terminal has what is typed. It is nil if there is none.
	terminal io.Reader
}

// result is what a command did.
type result struct {
	t        testing.TB
	code     int
	out, err string
}

func newShell(t testing.TB, cluster *millracetest.Cluster) shell {
	s := shell{t: t, dir: t.TempDir()}
	s = s.with("MILLRACE_BROKERS="+strings.Join(cluster.Addrs(), ","), "MILLRACE_TIMEOUT=1m")
	if cluster.TLS() != nil {
		s = s.with("MILLRACE_TLS_CA=" + cluster.CAFile()).as(cluster.Admin())
	}
	return s
}

// with returns a shell with more variables.
func (s shell) with(variables ...string) shell {
	s.environ = slices.Concat(s.environ, variables)
	return s
}

func (s shell) as(user millracetest.User) shell {
	return s.with("MILLRACE_USER="+user.Name, "MILLRACE_PASSWORD="+user.Password)
}

func (s shell) answering(answer string) shell {
	s.terminal = strings.NewReader(answer)
	return s
}

// write writes a file, and returns its path.
func (s shell) write(name, text string) string {
	s.t.Helper()
	path := filepath.Join(s.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		s.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return path
}

func (s shell) run(args ...string) result {
	var out, errOut bytes.Buffer
	code := cli.Main(args, app.Environment{
		Context: s.t.Context(), Environ: s.environ, Now: time.Now,
		In: s.terminal, Terminal: s.terminal != nil, Out: &out, Err: &errOut,
	})
	return result{s.t, code, out.String(), errOut.String()}
}

// on runs a command on a file with this text.
func (s shell) on(command, text string, flags ...string) result {
	s.t.Helper()
	return s.run(append([]string{command, "-f", s.write("other.yaml", text)}, flags...)...)
}

// exits ends the test unless the command has this exit code, and has printed each of the texts.
func (r result) exits(code int, texts ...string) result {
	r.t.Helper()
	printed := r.out + r.err
	lacksText := slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(printed, text) })
	if r.code != code || lacksText {
		r.t.Fatalf("want exit code %d with %q; got %d with:\n%s", code, texts, r.code, printed)
	}
	return r
}

// prints ends the test unless the command has succeeded with an output that matches a pattern.
func (r result) prints(pattern string) {
	r.t.Helper()
	r.exits(0)
	if !regexp.MustCompile(pattern).MatchString(r.out) {
		r.t.Fatalf("want an output that matches %s; got:\n%s", pattern, r.out)
	}
}

// isSilent ends the test unless the command has succeeded without a word.
func (r result) isSilent() {
	r.t.Helper()
	if r.code != 0 || r.out+r.err != "" {
		r.t.Fatalf("want exit code 0 and no output; got %d with:\n%s%s", r.code, r.out, r.err)
	}
}

const (
	docs        = "../../../../docs/"
	moneySchema = "syntax = \"proto3\";\nmessage Money { int64 cents = 1; }\n"
	orderSchema = "syntax = \"proto3\";\nimport \"money.proto\";\nmessage Order { Money total = 1; }\n"
)

// writeExample writes the manual's file and those that it names, and returns its path.
func (s shell) writeExample() string {
	s.t.Helper()
	page, err := os.ReadFile(docs + "apply.md")
	if err != nil {
		s.t.Fatal(err)
	}

	s.write("schemas/money.proto", moneySchema)
	s.write("schemas/order.proto", orderSchema)
	s.write("secrets/billing", "first password\n")
	example := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindSubmatch(page)
	return s.write("system.yaml", string(example[1]))
}
