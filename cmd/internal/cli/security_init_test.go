package cli

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/testbroker"
	"github.com/millrace/millrace/server"
	"github.com/millrace/millrace/server/security"
)

// says runs a command line, whose exit code and output must be as given.
func says(t *testing.T, line string, code int, texts ...string) {
	t.Helper()
	o := runIn(t, t.Context(), []string{"MILLRACE_TIMEOUT=1m"}, "", strings.Fields(line)...)
	for _, text := range append(texts, "") {
		if o.code != code || !strings.Contains(o.out+o.err, text) {
			t.Fatalf("%s: exit %d, want %d and %q:\n%s%s", line, o.code, code, text, o.out, o.err)
		}
	}
}

// serveInProcess runs millrace server until stop is called or the test ends.
func serveInProcess(t *testing.T, args ...string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if o := runIn(t, ctx, nil, "", append([]string{"server", "--log-level", "error"}, args...)...); o.code != 0 {
			t.Errorf("server: exit %d\n%s", o.code, o.err)
		}
	}()
	stop = func() { cancel(); <-ended }
	t.Cleanup(stop)
	return stop
}

// awaitLogin waits until a command succeeds with the flags.
func awaitLogin(t *testing.T, flags string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		o := runIn(t, t.Context(), nil, "", strings.Fields("topic list "+flags)...)
		if o.code == 0 {
			return
		} else if time.Now().After(deadline) || t.Failed() {
			t.Fatalf("no login with %s: %s", flags, o.err)
		}
	}
}

func TestSecurityInitMistakes(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "secure")
	for line, want := range map[string]string{
		"init m1":                       "needs a directory, then a host",
		"init localhost localhost":      "security init secure localhost localhost",
		"init DIR m1:9092":              "--port sets it",
		"init DIR m1 --port 0":          "want 1 or more",
		"init DIR m1 --existing":        "no host",
		"revoke alice":                  "millrace user delete",
		"revoke DIR/alice.crt":          "check the path",
		"revoke --list 1f":              "no argument",
		"cert node DIR m1 --node-id=-1": "want 0 or more",
	} {
		says(t, "security "+strings.ReplaceAll(line, "DIR", dir), app.ExitUsage, want)
	}
	says(t, "security cert renew "+dir, app.ExitError, "ca.key does not exist")
	if _, err := os.Stat(dir); err == nil {
		t.Fatal("a mistake has left the directory")
	}
	says(t, "security init "+dir+" m1 m2", 0, "scp -rp "+dir+"/node-2 m2:", "--config node-2/millrace.yaml   # on m2", "profile import secure "+dir+"/admin/client.yaml --use")
	says(t, "security init "+dir+" m3", app.ExitError, "nothing is overwritten", "security cert node")
	says(t, "security cert node "+dir+" m3 --node-id 2", app.ExitError, "cert renew "+dir+" node-2")
	says(t, "security cert client "+dir+" reports", 0, "No broker has a listener", "listeners: SASL_SSL://0.0.0.0:9092,SSL://0.0.0.0:9093")
	says(t, "security revoke "+dir+"/ca.crt", app.ExitUsage, "certificate of a CA")
}

// TestSecurityInitCertificates: a broker's directory works when it is moved alone, and a client's
// certificate works until it is revoked, and again after a renewal.
func TestSecurityInitCertificates(t *testing.T) {
	t.Parallel()
	ports, err := localcluster.FreePorts(1)
	check(t, err)
	dir, moved := filepath.Join(t.TempDir(), "secure"), filepath.Join(t.TempDir(), "elsewhere")
	says(t, fmt.Sprintf("security init %s localhost --client-certs --port %d --data-dir %s", dir, ports[0].Kafka, t.TempDir()), 0)
	check(t, os.CopyFS(moved, os.DirFS(dir+"/node-1")))
	serveInProcess(t, "--config", moved+"/millrace.yaml", "--rpc-addr", "127.0.0.1:0", "--http-addr", "none")
	admin, reports := " --config "+dir+"/admin/client.yaml", " --config "+dir+"/clients/reports/client.yaml"
	awaitLogin(t, admin)
	says(t, "security cert client "+dir+" reports", 0)
	says(t, "topic create orders"+reports, app.ExitDenied, "User:reports")

	old, err := security.ReadCertificate(dir + "/clients/reports")
	check(t, err)
	says(t, "security revoke --dry-run "+old.File+admin, 0, "would revoke")
	says(t, "security revoke "+old.File+reports, app.ExitDenied)
	says(t, "topic list"+reports, 0)
	says(t, "security revoke "+old.File+admin, 0, "revoked the certificate "+old.Serial+" of CN=reports")
	says(t, "topic list"+reports, app.ExitDenied)
	says(t, "security revoke 00"+strings.ToUpper(old.Serial)+admin, 0, "revoked already")
	says(t, "security cert renew "+dir+" "+dir+"/clients/reports/", 0, old.Serial)
	says(t, "topic list"+reports, 0)
	says(t, "security revoke --list"+admin, 0, old.Serial)
	says(t, "security revoke --undo --format json "+old.Serial+admin, 0, `"revoked": []`)
	says(t, "security revoke --undo "+old.Serial+admin, app.ExitError, "is not revoked")
	says(t, "security revoke "+moved+admin, app.ExitUsage, "a broker's certificate", "needs a confirmation")
	says(t, "security init "+dir+"2 --existing"+admin, app.ExitError, "has certificates already")
	runtime.KeepAlive(ports) // their reservation
}

// TestSecurityInitExisting follows the printed steps with a broker that has data and settings.
func TestSecurityInitExisting(t *testing.T) {
	t.Parallel()
	ports, err := localcluster.FreePorts(2)
	check(t, err)
	at := func(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }
	broker := testbroker.Start(t, map[string]string{"num.partitions": "2", "log.retention.ms": "86400000"}, func(c *server.Config) {
		c.NodeID, c.Rack = 7, "eu-1a"
		c.KafkaAddr, c.RPCAddr, c.HTTPAddr = at(ports[0].Kafka), at(ports[0].RPC), at(ports[0].HTTP)
	})
	dir, old := security.Dir(filepath.Join(t.TempDir(), "secure")), " -b "+at(ports[0].Kafka)
	says(t, "topic create orders"+old, 0)
	says(t, "cluster config set log.retention.ms=2d"+old, 0)
	// The new listener passes over the ports of RPC and HTTP.
	says(t, "security init --existing "+string(dir)+old, 0, at(ports[1].Kafka), "security enforce rpc"+old)
	check(t, broker.Close())

	stop := serveInProcess(t, "--config", dir.ConfigFile(7))
	awaitLogin(t, old)
	says(t, "topic create more"+old, 0, "2 partitions")
	says(t, "cluster brokers"+old, 0, "eu-1a")
	says(t, "cluster config delete log.retention.ms -y"+old, 0)
	says(t, "cluster config get log.retention.ms"+old, 0, "86400000")
	says(t, "security enforce rpc -y"+old, 0)
	admin := " --config " + dir.AdminFiles().CLI
	awaitLogin(t, admin)
	says(t, "topic list"+old, 0, "orders")
	stop()

	serveInProcess(t, "--config", dir.FinalConfigFile(7))
	awaitLogin(t, admin)
	says(t, "topic list"+admin, 0, "orders")
	says(t, "security status"+admin, 0, "BROKERS    protected", "CLIENTS    protected", "ACLS       enforced", "https")
	runtime.KeepAlive(ports)
}

func TestInitTakesNoHostForItsDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	initIn := func(dir string) outcome {
		return runIn(t, t.Context(), nil, "", "security", "init", dir, "m2.example.com", "m3.example.com")
	}
	for _, dir := range []string{"m1.example.com", "m1.Example.COM"} {
		wantOutcome(t, initIn(dir), app.ExitUsage, "looks like a host", "write ./"+dir)
	}
	for _, dir := range []string{"./m1.example.com", "example.com", "secure.d"} {
		wantOutcome(t, initIn(dir), app.ExitOK)
	}
}
