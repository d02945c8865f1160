package cli

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server"
)

// selfSignedCertsDir returns a --certs-dir whose certificate is its own CA.
func selfSignedCertsDir(t *testing.T) string {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "broker"}, URIs: []*url.URL{{Scheme: "millrace", Host: "broker"}},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0), IsCA: true, BasicConstraintsValid: true}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	check(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	check(t, err)
	dir, public := t.TempDir(), &pem.Block{Type: "CERTIFICATE", Bytes: certificate}
	for name, block := range map[string]*pem.Block{"ca.crt": public, "node.crt": public, "node.key": {Type: "PRIVATE KEY", Bytes: private}} {
		check(t, os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(block), 0o600))
	}
	return dir
}

// TestSecuritySwitches takes one broker from plaintext to required TLS and enforced ACLs.
func TestSecuritySwitches(t *testing.T) {
	const free = "127.0.0.1:0"
	config := server.Config{DataDir: t.TempDir(), NodeID: 1, RPCAddr: free, HTTPAddr: "none", Settings: map[string]string{"listeners": "PLAINTEXT://" + free}}
	var broker *server.Broker
	start := func() {
		if broker != nil {
			check(t, broker.Close())
		}
		b, err := server.Open(t.Context(), config)
		check(t, err)
		t.Cleanup(func() { b.Kill() })
		check(t, b.WaitReady(t.Context()))
		broker = b
	}
	do := func(stdin any, line string, code int, texts ...string) {
		t.Helper()
		o := runIn(t, t.Context(), []string{"MILLRACE_BROKERS=" + broker.KafkaAddr(), "MILLRACE_TIMEOUT=1m"}, stdin, strings.Fields("security "+line)...)
		for _, text := range texts {
			if o.code != code || !strings.Contains(o.err+o.out, text) {
				t.Fatalf("%s: exit %d, want %d and %q:\n%s%s", line, o.code, code, text, o.err, o.out)
			}
		}
	}
	start()
	do("", "status", 0, "BROKERS    open", "no login on PLAINTEXT", "security init --existing")
	do("", "enforce rpc -y", 1, "broker 1 does not use TLS: restart it with --certs-dir")
	do("", "enforce acls --dry-run", 1, "there is no superuser")
	do("", "authorizer on", 2, "want off, log or enforce")

	config.CertsDir, config.RPCTLS = selfSignedCertsDir(t), "optional"
	config.Settings["super.users"] = "User:ANONYMOUS"
	start()
	do("", "enforce rpc --dry-run", 0, "RPC-ADDRESS", "nothing was changed")
	do("", "enforce rpc", 2, "needs a confirmation")
	do(terminal("n\n"), "enforce rpc", 1, "not confirmed")
	do("", "status", 0, "BROKERS    open", "NEXT-STEP  close the RPC port")
	do(terminal("y\n"), "enforce rpc", 0, "Check that all these brokers are yours", "the cluster now requires TLS between brokers")
	do("", "enforce rpc", 0, "already")
	do("", "status --format json", 0, `"rpc_tls": "required"`, `"rpc_tls_recorded": true`, `"certificates_expire"`)

	do("", "authorizer log", 0, "set the authorizer from off to log")
	do("", "enforce acls", 2, "note: listener PLAINTEXT of broker 1 has", "needs a confirmation")
	do("", "enforce acls --dry-run", 0, "would set the authorizer from log to enforce")
	do("", "enforce acls -y --format json", 0, `"previous": "log"`)
	do("", "status", 0, "ACLS       enforced")
	do("", "authorizer off", 2, "needs a confirmation")
	do("", "authorizer off -y", 0, "from enforce to off")
}

// TestSecurityStatusNamesEachStep follows the reports of two brokers through a migration.
func TestSecurityStatusNamesEachStep(t *testing.T) {
	reports := map[int32]*securityReport{1: nil, 2: nil}
	// report changes the fields that a status has, on the brokers given.
	report := func(status string, nodes ...int32) {
		for _, node := range nodes {
			if reports[node] == nil {
				reports[node] = &securityReport{Level: metadata.SecurityLevel - 1, HTTP: ":9644"}
			}
			if err := json.Unmarshal([]byte(strings.ReplaceAll(status, "OTHER", fmt.Sprint(3-node))), reports[node]); err != nil {
				t.Fatal(err)
			}
		}
	}
	const (
		plain  = `{"name":"PLAINTEXT","protocol":"PLAINTEXT","address":"0.0.0.0:9092","connections":12}`
		secure = `{"name":"SASL_SSL","protocol":"SASL_SSL","address":"0.0.0.0:9093","login":true}`
	)
	var page bytes.Buffer
	for _, step := range []struct {
		status string
		nodes  []int32
		whole  bool
	}{
		{`{}`, []int32{1}, true},
		{`{}`, []int32{2}, false},
		{`{"brokers":[{"node":1,"rpc":"a:33145"},{"node":2,"rpc":"b:33145"}],
			"security":{"listeners":[` + plain + `],"rpc":{"mode":"off","links":[{"node":OTHER,"protocol":"plaintext"}]}}}`, []int32{1, 2}, false},
		{`{"level":4}`, []int32{1, 2}, false},
		{`{"certificates_expire":"2031-01-02T03:04:05Z","security":{"rpc":{"mode":"optional"}}}`, []int32{1}, false},
		{`{"security":{"rpc":{"mode":"optional","problem":"its certificate is wrong"}}}`, []int32{2}, true},
		{`{"security":{"rpc":{"problem":"","links":[{"node":OTHER,"protocol":"tls"}]}}}`, []int32{1, 2}, false},
		{`{"security":{"rpc_tls_recorded":true,"rpc":{"mode":"required"}}}`, []int32{1, 2}, false},
		{`{"security":{"listeners":[` + plain + `,` + secure + `]}}`, []int32{1, 2}, false},
		{`{"security":{"has_superuser":true}}`, []int32{1, 2}, false},
		{`{"security":{"authorizer":"log"}}`, []int32{1, 2}, false},
		{`{"security":{"authorizer":"enforce"}}`, []int32{1}, false},
		{`{"security":{"authorizer":"enforce"}}`, []int32{2}, false},
		{`{"security":{"listeners":[` + secure + `]}}`, []int32{1, 2}, false},
		{`{"https":true}`, []int32{1, 2}, true},
	} {
		report(step.status, step.nodes...)
		if out := summarizeSecurity(reports); step.whole {
			page.WriteString("-----\n")
			out.write(&page)
			page.WriteString("-----\n")
		} else {
			fmt.Fprintln(&page, out.NextStep)
		}
	}
	clitest.Golden(t, "security-status.text", app.ExitOK, page.String(), "")
}
