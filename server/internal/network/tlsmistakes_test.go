package network

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/auth/certs"
	"github.com/millrace/millrace/server/internal/auth/certs/certstest"
)

// onLoopback starts a listener on a real socket. It returns how to connect, and how to stop the
// listener and get its log.
func onLoopback(t *testing.T, config Config) (connect func() *testClient, stop func() string) {
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var lines testLog
	config.Logger = slog.New(slog.NewTextHandler(&lines, nil))
	l := startListener(t, socket, config)
	connect = func() *testClient {
		conn, err := net.Dial("tcp", socket.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		conn.SetDeadline(time.Now().Add(time.Minute))
		return &testClient{conn, t}
	}
	return connect, func() string {
		l.Drain(time.Minute)
		return lines.lines.String()
	}
}

// awaitClose reads until the listener has closed the connection, and returns what it sent.
func (c *testClient) awaitClose() string {
	defer c.Close()
	sent, _ := io.ReadAll(c) // it may end in a reset
	return string(sent)
}

// Each mistake gets one line on each side, however often the client retries.
func TestTLSMistakesAreExplained(t *testing.T) {
	ca, other := certstest.NewCA(t, "our CA"), certstest.NewCA(t, "other CA")
	alice, revoked := ca.Issue(certstest.Spec{Name: "alice"}), ca.Issue(certstest.Spec{Name: "bob"})
	as := func(spec certstest.Spec) *tls.Config { return ca.ClientConfig(ca.Issue(spec)) }
	old := ca.ClientConfig(alice)
	old.MinVersion, old.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
	for name, c := range map[string]struct {
		config         *tls.Config
		broker, client string
	}{
		"no certificate":  {ca.ClientConfig(nil), "sent no certificate", "requires a certificate"},
		"foreign client":  {ca.ClientConfig(other.Issue(certstest.Spec{})), `other CA\", which is not trusted`, "does not trust the CA"},
		"foreign broker":  {other.ClientConfig(alice), "rejected this side's certificate", `our CA", which is not trusted`},
		"expired client":  {as(certstest.Spec{NotAfter: time.Now().Add(-time.Hour)}), "expired at", "has expired"},
		"early client":    {as(certstest.Spec{NotBefore: time.Now().Add(time.Hour)}), "check the clocks", "check the clocks"},
		"server's usage":  {as(certstest.Spec{Usage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}), "clientAuth", "rejected this side's"},
		"revoked":         {ca.ClientConfig(revoked), certs.Serial(revoked.Leaf) + " is revoked", "revoked"},
		"no rule":         {as(certstest.Spec{Name: "unmapped"}), "no rule matches", "rejected this side's"},
		"old TLS version": {old, "no version of TLS in common", "no version of TLS in common"},
	} {
		t.Run(name, func(t *testing.T) {
			settings := testTLS(ca, tls.RequireAndVerifyClientCert)
			settings.Revoked = func(serial string) bool { return serial == certs.Serial(revoked.Leaf) }
			connect, stop := onLoopback(t, Config{TLS: settings})
			for range 2 {
				raw := connect()
				client := overTLS(raw, c.config)
				_, err := client.Write(frameOf(1, &kmsg.HeartbeatRequest{}))
				if err == nil {
					_, err = client.Read(make([]byte, 1))
				}
				if raw.awaitClose(); err == nil || !strings.Contains(certs.Explain(err), c.client) {
					t.Errorf("the client got: %v", err)
				}
			}
			overTLS(connect(), ca.ClientConfig(alice)).ping()
			if lines := stop(); strings.Count(lines, "\n") != 1 || !strings.Contains(lines, c.broker) {
				t.Errorf("the broker logged:\n%s", lines)
			}
		})
	}
}

func TestPlaintextOnTLSPort(t *testing.T) {
	connect, stop := onLoopback(t, Config{TLS: testTLS(certstest.NewCA(t, "our CA"), tls.NoClientCert)})
	for range 2 {
		c := connect()
		if c.send(&kmsg.HeartbeatRequest{}); c.awaitClose() != unexpectedMessage {
			t.Error("the client got no alert")
		}
	}
	if lines := stop(); strings.Count(lines, "\n") != 1 || !strings.Contains(lines, "the client speaks plaintext") {
		t.Errorf("the broker logged:\n%s", lines)
	}
}

func TestTLSOnPlaintextPort(t *testing.T) {
	connect, stop := onLoopback(t, Config{})
	for range 2 {
		raw := connect()
		_, err := overTLS(raw, &tls.Config{}).Write([]byte{0})
		if raw.awaitClose(); !certs.IsPlaintext(err) {
			t.Errorf("the client got: %v", err)
		}
	}
	connect().ping()
	if lines := stop(); strings.Count(lines, "\n") != 1 || !strings.Contains(lines, "the client speaks TLS") {
		t.Errorf("the broker logged:\n%s", lines)
	}
}

// On Linux a stop ends the stream with TLS's own alert, and the client's next write fails at once,
// as it does without TLS.
func TestStopEndsTLSInOrder(t *testing.T) {
	ca := certstest.NewCA(t, "our CA")
	arrived := make(chan struct{})
	connect, stop := onLoopback(t, Config{TLS: testTLS(ca, tls.NoClientCert), Handler: &fakeHandler{
		respond: func(context.Context, *Request) (*Response, error) { close(arrived); return nil, nil },
	}})
	raw := connect()
	overTLS(raw, ca.ClientConfig(nil)).send(&kmsg.ProduceRequest{})
	<-arrived // so all that the broker has sent is acknowledged
	stop()
	last, _ := io.ReadAll(raw)
	if _, err := raw.Write([]byte{0}); runtime.GOOS == "linux" && (len(last) == 0 || err == nil) {
		t.Errorf("the last bytes were %x, and the next write got: %v", last, err)
	}
}
