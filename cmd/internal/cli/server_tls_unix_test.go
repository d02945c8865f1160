//go:build unix

package cli

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/internal/cli/clitest"
)

// writeSelfSigned writes a key and a certificate that is valid for so many days into one file.
func writeSelfSigned(t *testing.T, path string, days int) {
	public, private, keyErr := ed25519.GenerateKey(nil)
	template := &x509.Certificate{NotAfter: time.Now().AddDate(0, 0, days)}
	certificate, signErr := x509.CreateCertificate(rand.Reader, template, template, public, private)
	key, encodeErr := x509.MarshalPKCS8PrivateKey(private)
	text := slices.Concat(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
	if err := errors.Join(keyErr, signErr, encodeErr, os.WriteFile(path, text, 0o600)); err != nil {
		t.Fatal(err)
	}
}

func TestExpiryIsReportedUntilAHangupReloads(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeSelfSigned(t, filepath.Join(dir, "broker.pem"), 13)
	address, process := startServer(t, dir, filepath.Join(binaryDir(t), "millrace")+
		" server --kafka-addr 127.0.0.1:0 --rpc-addr 127.0.0.1:0 --http-addr none --rpc-tls off -c ssl.keystore.location=broker.pem")
	if address == "" {
		t.FailNow()
	}
	doctor := func() string { return strings.Join(strings.Fields(run(t, "", "doctor", "-b", address).out), " ") }
	health := run(t, "", "cluster", "health", "-b", address)
	if said := doctor(); health.code != 0 || !strings.Contains(health.err, "warning: broker 1: the certificate") || !strings.Contains(said, "in broker.pem expires at") {
		t.Errorf("cluster health: %+v\ndoctor: %s", health, said)
	}
	writeSelfSigned(t, filepath.Join(dir, "broker.pem"), 15)
	if err := process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	clitest.PollUntil(t, func() bool { return strings.Contains(doctor(), "the certificates of broker 1 are valid until") })
}
