package rpctls_test

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"log/slog"
	"math/big"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/network/rpctls"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
)

const cluster = "the-cluster-id"

// authority is a CA.
type authority struct {
	own  *tls.Certificate
	pool *x509.CertPool
}

var serials atomic.Int64

// sign issues a certificate, which signs itself if parent is nil. It is valid in a bubble too.
func sign(t testing.TB, parent *tls.Certificate, template *x509.Certificate, changes ...func(*x509.Certificate)) *tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template.SerialNumber = big.NewInt(0xa00 + serials.Add(1))
	template.NotBefore, template.NotAfter = time.Unix(0, 0), time.Now().AddDate(1, 0, 0)
	for _, change := range changes {
		change(template)
	}
	if parent == nil {
		parent = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent.Leaf, key.Public(), parent.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

func caTemplate(name string) *x509.Certificate {
	return &x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
}

func newAuthority(t testing.TB, name string) *authority {
	a := &authority{own: sign(t, nil, caTemplate(name)), pool: x509.NewCertPool()}
	a.pool.AddCert(a.own.Leaf)
	return a
}

// issue returns a certificate with a URI, or without if that is empty.
func (a *authority) issue(t testing.TB, uri string, changes ...func(*x509.Certificate)) *tls.Certificate {
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "holder"},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
	if uri != "" {
		parsed, err := url.Parse(uri)
		if err != nil {
			t.Fatal(err)
		}
		template.URIs = []*url.URL{parsed}
	}
	return sign(t, a.own, template, changes...)
}

// node is a mux with a guard whose inputs a test changes.
type node struct {
	*transport.Mux
	id          metadata.NodeID
	certificate atomic.Pointer[tls.Certificate]
	roots       atomic.Pointer[x509.CertPool]
	enforced    atomic.Bool
	revoked     sync.Map
	served      atomic.Int64
	log         logBuffer
}

type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// testbed is a network in memory, and the CA that all its nodes trust.
type testbed struct {
	*testing.T
	network *transporttest.Network
	ca      *authority
}

func inTestbed(t *testing.T, test func(*testbed)) {
	synctest.Test(t, func(t *testing.T) { test(&testbed{t, transporttest.New(), newAuthority(t, "ours")}) })
}

func host(id metadata.NodeID) string    { return fmt.Sprintf("host%d", id) }
func address(id metadata.NodeID) string { return host(id) + ":1" }

// good returns a certificate for a broker.
func (b *testbed) good(id metadata.NodeID) *tls.Certificate {
	return b.ca.issue(b, fmt.Sprintf("millrace://broker/%d", id))
}

// start starts a node that echoes MethodForward.
func (b *testbed) start(id metadata.NodeID, mode rpctls.Mode, certificate *tls.Certificate) *node {
	listener, err := b.network.Listen(address(id))
	if err != nil {
		b.Fatal(err)
	}
	n := &node{id: id}
	n.certificate.Store(certificate)
	n.roots.Store(b.ca.pool)
	n.Mux = transport.New(transport.Config{
		Listener: listener, Dial: b.network.Dialer(host(id)), Logger: slog.New(slog.NewTextHandler(&n.log, nil)),
		Identity: func() transport.Identity {
			return transport.Identity{Node: id, Incarnation: metadata.Incarnation(100 + id), Cluster: cluster}
		},
		TLS: rpctls.New(rpctls.Config{
			Node: id, Mode: mode, Enforced: n.enforced.Load,
			Credentials: func() (*tls.Certificate, *x509.CertPool) { return n.certificate.Load(), n.roots.Load() },
			Revoked:     func(serial string) bool { _, ok := n.revoked.Load(serial); return ok },
		}),
	})
	n.Handle(transport.MethodForward, func(r *transport.Request) { n.served.Add(1); r.Reply(r.Body) })
	n.Start()
	b.Cleanup(func() { n.Close() })
	return n
}

// connect tells two nodes of each other, and lets them dial.
func connect(a, b *node) {
	a.SetAddress(b.id, address(b.id))
	b.SetAddress(a.id, address(a.id))
	pass(10 * time.Millisecond)
}

// pass lets the bubble's time go by.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (n *node) echo(ctx context.Context, to *node, class transport.Class, body ...[]byte) error {
	got, err := n.Call(ctx, to.id, class, transport.MethodForward, body...)
	if err == nil && !bytes.Equal(got, bytes.Join(body, nil)) {
		return fmt.Errorf("the response of %d bytes differs from the request", len(got))
	}
	return err
}

// protocols returns "tls", "plaintext", "mixed" or "none" for a node's open connections.
func (n *node) protocols() string {
	result := "none"
	for _, l := range n.Links() {
		switch this := map[bool]string{true: "tls", false: "plaintext"}[l.TLS]; result {
		case "none", this:
			result = this
		default:
			return "mixed"
		}
	}
	return result
}

func (b *testbed) wantProtocols(want string, nodes ...*node) {
	b.Helper()
	for _, n := range nodes {
		if got := n.protocols(); got != want {
			b.Fatalf("the links of node %d: %s, want %s\n%s", n.id, got, want, &n.log)
		}
	}
}

// wantLine checks that a node has logged a text exactly once.
func (b *testbed) wantLine(n *node, text string) {
	b.Helper()
	if count := strings.Count(n.log.String(), text); count != 1 {
		b.Errorf("node %d has logged %q %d times:\n%s", n.id, text, count, &n.log)
	}
}
