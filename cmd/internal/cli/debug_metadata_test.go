package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
	"github.com/millrace/millrace/cmd/internal/cli/debug"
	"github.com/millrace/millrace/internal/testing/localcluster"
)

// TestRecoverMetadata: three brokers, of which two lose their whole disks. What the third has
// is there again when the operator has done what the README says.
func TestRecoverMetadata(t *testing.T) {
	ports, err := localcluster.FreePorts(3)
	if err != nil {
		t.Fatal(err)
	}
	cluster, err := localcluster.New(localcluster.Config{Binary: filepath.Join(binaryDir(t), "millrace"), Dir: t.TempDir(), Ports: ports,
		Wrap: func(_ int, command []string) []string {
			return append([]string{"env", "MILLRACE_TEST_MAIN=1"}, command...)
		}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cluster.Close(t.Context()); err != nil {
			t.Log(err)
		}
	})
	if err := cluster.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	environ := []string{"MILLRACE_BROKERS=" + strings.Join(cluster.Addrs(), ",")}
	do := func(code int, in string, args ...string) outcome {
		t.Helper()
		o := runIn(t, t.Context(), environ, in, append(args, "--timeout", "60s")...)
		if o.code != code {
			t.Fatalf("%v: exit %d\n%s%s", args, o.code, o.out, o.err)
		}
		return o
	}
	do(app.ExitOK, "", "topic", "create", "t", "-p", "1", "-r", "3")
	do(app.ExitOK, "", "cluster", "health", "--exit-when-healthy")
	do(app.ExitOK, "one\ntwo\n", "produce", "t")
	survivor := "--data-dir=" + cluster.DataDir(1)
	if o := do(app.ExitError, "", "debug", "recover-metadata", survivor, "--dry-run"); !strings.Contains(o.err, "stop the broker first") {
		t.Errorf("a running broker: %s", o.err)
	}
	// All replicas take part in a majority only; the survivor is to have everything.
	clitest.PollUntil(t, func() bool {
		var out debugRecoverOutput
		o := do(app.ExitOK, "", "debug", "recover-partition", "t", "0", "--dry-run", "--format", "json")
		return json.Unmarshal([]byte(o.out), &out) == nil && debug.EndOf(out, 1) == 2
	})
	for n := 1; n <= 3; n++ {
		if err := cluster.Kill(n); err != nil {
			t.Fatal(err)
		}
	}
	for n := 2; n <= 3; n++ {
		if err := os.RemoveAll(cluster.DataDir(n)); err != nil {
			t.Fatal(err)
		}
	}
	do(app.ExitUsage, "", "debug", "recover-metadata", survivor, "--accept-data-loss")
	do(app.ExitUsage, "", "debug", "recover-metadata", survivor, "--gone", "2", "--accept-data-loss")
	do(app.ExitUsage, "", "debug", "recover-metadata", survivor, "--gone", "2,3")
	do(app.ExitUsage, "", "debug", "recover-metadata", survivor, "--gone", "2,3,4", "--accept-data-loss")
	do(app.ExitError, "", "debug", "recover-metadata", "--data-dir", cluster.DataDir(2), "--gone", "1,3", "--accept-data-loss")
	for _, gone := range []string{"1,2", "2,3,4"} { // nor does the dry run promise what would be refused
		do(app.ExitUsage, "", "debug", "recover-metadata", survivor, "--gone", gone, "--dry-run")
	}
	var shown debugMetadataOutput
	o := do(app.ExitOK, "", "debug", "recover-metadata", survivor, "--gone", "2,3", "--dry-run", "--format", "json")
	if err := json.Unmarshal([]byte(o.out), &shown); err != nil || shown.Missing != 0 || shown.Node != 1 || len(shown.Members) != 3 || shown.LastIndex == 0 {
		t.Fatalf("%v\n%s", err, o.out)
	}
	do(app.ExitOK, "", "debug", "recover-metadata", survivor, "--gone", "2,3", "--accept-data-loss")
	for n := 1; n <= 3; n++ {
		if err := cluster.StartNode(n); err != nil {
			t.Fatal(err)
		}
	}
	clitest.PollUntil(t, func() bool { // until the first can be asked
		o := runIn(t, t.Context(), environ, "", "debug", "recover-partition", "t", "0", "--gone", "2,3", "--accept-data-loss", "--timeout", "10s")
		return o.code == app.ExitOK
	})
	do(app.ExitOK, "three\n", "produce", "t")
	if o := do(app.ExitOK, "", "consume", "t", "-e"); o.out != "one\ntwo\nthree\n" {
		t.Errorf("consumed %q", o.out)
	}
	do(app.ExitOK, "", "cluster", "health", "--exit-when-healthy")
}
