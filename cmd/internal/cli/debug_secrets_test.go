package cli

import (
	"archive/zip"
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/testing/testbroker"
	"github.com/millrace/millrace/server"
)

// S17, trap 14: no debug command shows a verifier, and only the broker's user can read them.
func TestDebugShowsNoVerifier(t *testing.T) {
	const marked = "MARKED-SECRET-MARKED-SECRET-0123"
	dir, key := t.TempDir(), base64.StdEncoding.EncodeToString([]byte(marked))
	data, file, logFile, bundle := filepath.Join(dir, "data"), filepath.Join(dir, "admin"), filepath.Join(dir, "log"), filepath.Join(dir, "bundle.zip")
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ok(os.WriteFile(file, []byte("user=admin\nSCRAM-SHA-256=4096:"+key+"$"+key+":"+key), 0o600))
	log, err := os.Create(logFile)
	ok(err)
	defer log.Close()
	b := testbroker.Start(t, nil, testbroker.In(data), testbroker.WithHTTP, func(c *server.Config) {
		c.BootstrapUserFile, c.Logger = file, slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	var all bytes.Buffer
	run := func(args ...string) string {
		t.Helper()
		o := runIn(t, t.Context(), []string{"MILLRACE_BROKERS=" + b.KafkaAddr()}, "", args...)
		if all.WriteString(o.out + o.err); o.code != app.ExitOK {
			t.Fatalf("%v: exit %d\n%s%s", args, o.code, o.out, o.err)
		}
		return o.out
	}
	run("debug", "bundle", "-o", bundle, "--data-dir", data, "--log-file", logFile, "--timeout", "60s")
	ok(b.Close())
	run("debug", "verify", data)
	run("debug", "repair", data, "--dry-run")
	run("debug", "reset-node", data, "--dry-run")
	if out := run("debug", "recover-metadata", "--data-dir", data, "--dry-run"); !strings.Contains(out, "millrace user list") {
		t.Errorf("recover-metadata does not say what to review:\n%s", out)
	}
	archive, err := zip.OpenReader(bundle)
	ok(err)
	defer archive.Close()
	for _, f := range archive.File {
		content, _ := fs.ReadFile(archive, f.Name)
		all.Write(content)
	}
	logged, err := os.ReadFile(logFile)
	ok(err)
	all.Write(logged)
	for _, spelling := range []string{marked[:13], key[:16], hex.EncodeToString([]byte(marked[:8])), "77 65 82 75"} {
		if strings.Contains(all.String(), spelling) {
			t.Errorf("the output has the verifier as %s", spelling)
		}
	}
	if info, err := os.Stat(filepath.Join(data, "metadata")); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("metadata/ is %v (%v)", info.Mode(), err)
	}
}
