package rpctls_test

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/replication/internal/network/rpctls"
	"github.com/millrace/millrace/replication/internal/network/transport"
)

func TestCallsOfAllClassesAndSizes(t *testing.T) {
	inTestbed(t, func(b *testbed) {
		// One certificate serves any broker, and the other comes from an intermediate CA.
		middle := &authority{own: sign(b, b.ca.own, caTemplate("intermediate"))}
		chain := middle.issue(b, "millrace://broker/2")
		chain.Certificate = append(chain.Certificate, middle.own.Certificate...)
		one, two := b.start(1, rpctls.Required, b.ca.issue(b, "millrace://broker")), b.start(2, rpctls.Required, chain)
		connect(one, two)
		body := make([]byte, 3<<20)
		rand.Read(body)
		for _, class := range []transport.Class{transport.Control, transport.Bulk, transport.Seed} {
			for _, size := range []int{0, 1, 16 << 10, 256<<10 - 24, 256 << 10, len(body)} {
				if err := one.echo(b.Context(), two, class, body[:size/3], nil, body[size/3:size]); err != nil {
					b.Errorf("%v, %d bytes: %v", class, size, err)
				}
			}
		}
		for _, to := range []*node{one, two} { // a broker finds its own address so
			if peer, _, err := one.CallAddress(b.Context(), address(to.id), transport.MethodForward); err != nil || peer.Node != to.id {
				b.Errorf("a call to the address of node %d: %+v, %v", to.id, peer, err)
			}
		}
		b.wantProtocols("tls", one, two)
		if logged := one.log.String() + two.log.String(); logged != "" {
			b.Error(logged)
		}
	})
}

// S11, trap 9: node 2 has the mistake. Neither serves the other, both say why once, and neither
// takes the other for a dead process (trap 10).
func TestMistakesAreRejectedAndExplained(t *testing.T) {
	with := func(uri string, changes ...func(*x509.Certificate)) func(*testbed) *tls.Certificate {
		return func(b *testbed) *tls.Certificate { return b.ca.issue(b, uri, changes...) }
	}
	const own = "millrace://broker/2"
	for name, c := range map[string]struct {
		certificate   func(*testbed) *tls.Certificate
		off           bool
		atGood, atBad string
	}{
		"a client's": {certificate: with(""),
			atGood: "the peer's certificate (CN=holder) is not a broker's", atBad: "this broker's certificate (CN=holder) is not a broker's"},
		"a similar URI": {certificate: with("millrace://broker.example/2"), atGood: "is not a broker's", atBad: "is not a broker's"},
		"a padded id":   {certificate: with("millrace://broker/02"), atGood: "is not a broker's", atBad: "is not a broker's"},
		"another node's": {certificate: with("millrace://broker/3"),
			atGood: "broker 2 uses the certificate of broker 3", atBad: "broker 2 uses the certificate of broker 3"},
		"another CA's": {certificate: func(b *testbed) *tls.Certificate { return newAuthority(b, "theirs").issue(b, own) },
			atGood: "the peer's certificate (CN=holder) is from a CA (CN=theirs) that", atBad: "this broker's certificate (CN=holder) is from a CA (CN=theirs)"},
		"expired": {certificate: with(own, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Hour) }),
			atGood: "the peer's certificate (CN=holder) expired at 1999-12-31T23:00:00Z", atBad: "this broker's certificate (CN=holder) expired at"},
		"early": {certificate: with(own, func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) }),
			atGood: "check the clocks", atBad: "check the clocks"},
		"TLS off": {certificate: with(own), off: true,
			atGood: "the peer does not use TLS", atBad: "start this one with --certs-dir"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, badDials := range []bool{true, false} {
				inTestbed(t, func(b *testbed) {
					mode := rpctls.Required
					if c.off {
						mode = rpctls.Off
					}
					good, bad := b.start(1, rpctls.Required, b.good(1)), b.start(2, mode, c.certificate(b))
					from, to := good, bad
					if badDials {
						from, to = bad, good
					}
					from.SetAddress(to.id, address(to.id))
					pass(300 * time.Millisecond) // three attempts
					peer, _, err := from.CallAddress(b.Context(), address(to.id), transport.MethodForward)
					if rejected, ok := errors.AsType[*transport.RefusedError](err); !ok || rejected.Reason != transport.RefusedTLS ||
						peer != (transport.Peer{}) || rejected.Peer != peer {
						b.Errorf("node %d calls: %+v, %v", from.id, peer, err)
					}
					b.wantProtocols("none", good, bad)
					if good.served.Load()+bad.served.Load() != 0 || from.Liveness(to.id) == transport.Gone {
						b.Errorf("node %d was served, or counts its peer as gone", from.id)
					}
					b.wantLine(good, c.atGood)
					b.wantLine(bad, c.atBad)
				})
			}
		})
	}
}

func TestCertificateNeedsBothUsages(t *testing.T) {
	inTestbed(t, func(b *testbed) {
		one := b.start(1, rpctls.Required, b.good(1))
		two := b.start(2, rpctls.Required, b.ca.issue(b, "millrace://broker/2", func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[:1] }))
		connect(one, two)
		if two.Up(1) {
			b.Error("a certificate for servers only has dialed")
		}
		b.wantLine(one, "needs both extended key usages")
		b.wantLine(two, "needs both extended key usages")
	})
}

// Without a pool, package x509 would trust the system's CAs.
func TestNoCAsMeansNoTLS(t *testing.T) {
	own := newAuthority(t, "ours").issue(t, "millrace://broker")
	guard := rpctls.New(rpctls.Config{Mode: rpctls.Required, Credentials: func() (*tls.Certificate, *x509.CertPool) { return own, nil }})
	if _, err := guard.Dial(nil); err != rpctls.ErrNoCertificate {
		t.Error(err)
	}
}

// An address that another broker has taken is no mistake of TLS.
func TestAnotherBrokerAtTheAddress(t *testing.T) {
	inTestbed(t, func(b *testbed) {
		one := b.start(1, rpctls.Optional, b.good(1))
		b.start(3, rpctls.Optional, b.good(3))
		one.SetAddress(2, address(3))
		pass(10 * time.Millisecond)
		status, _ := one.Status(2)
		if rejected, ok := errors.AsType[*transport.RefusedError](status.Err); !ok || rejected.Reason != transport.RefusedNode {
			b.Error(status.Err)
		}
	})
}

// Trap 10: brokers with TLS off and optional work together, and never suspect each other.
func TestOptionalFallsBack(t *testing.T) {
	inTestbed(t, func(b *testbed) {
		one, two := b.start(1, rpctls.Optional, b.good(1)), b.start(2, rpctls.Off, nil)
		connect(one, two)
		before, _ := one.Status(2)
		for range 50 {
			if err := errors.Join(one.echo(b.Context(), two, transport.Bulk), two.echo(b.Context(), one, transport.Bulk)); err != nil {
				b.Fatal(err)
			}
			if one.Liveness(2) != transport.Present || two.Liveness(1) != transport.Present {
				b.Fatal("a node is suspected")
			}
			pass(100 * time.Millisecond)
		}
		b.wantProtocols("plaintext", one, two)
		if after, _ := one.Status(2); after.Connection != before.Connection {
			b.Error("the attempts with TLS have cost the plaintext link")
		}
		b.wantLine(one, "the peer does not use TLS")
		b.wantLine(two, "this broker does not")
	})
}

// A version without TLS closes the connection after the first bytes.
func TestPeerThatClosesWithoutAWord(t *testing.T) {
	for mode, want := range map[rpctls.Mode]string{rpctls.Optional: "\x16M", rpctls.Required: "\x16"} {
		inTestbed(t, func(b *testbed) {
			listener, _ := b.network.Listen(address(2))
			firsts := make(chan []byte)
			go func() {
				var seen []byte
				for {
					c, err := listener.Accept()
					if err != nil {
						firsts <- seen
						return
					}
					var prefix [12]byte
					c.Read(prefix[:])
					seen = append(seen, prefix[0])
					c.Close()
				}
			}()
			one := b.start(1, mode, b.good(1))
			_, _, err := one.CallAddress(b.Context(), address(2), transport.MethodForward)
			listener.Close()
			// It is no rejection: --found-without may name a proxy with nothing behind it.
			if got := string(<-firsts); got != want || err == nil || errors.Is(err, transport.ErrRefusedIdentity) {
				b.Errorf("%v: first bytes %q, %v", mode, got, err)
			}
			b.wantLine(one, "its version has no TLS")
		})
	}
}

func TestLinksBecomeTLSOnceBothEndsCan(t *testing.T) {
	inTestbed(t, func(b *testbed) {
		one, two := b.start(1, rpctls.Optional, b.good(1)), b.start(2, rpctls.Optional, b.good(3))
		connect(one, two)
		if err := one.echo(b.Context(), two, transport.Seed); err != nil {
			b.Fatal(err)
		}
		b.wantProtocols("plaintext", one, two)
		explained := false
		for _, l := range one.Links() {
			explained = explained || l.Fallback != nil && strings.Contains(l.Fallback.Error(), "certificate of broker 3")
		}
		if !explained {
			b.Errorf("no link says why it is plaintext: %+v", one.Links())
		}
		two.certificate.Store(b.good(2))
		for range 30 {
			if pass(100 * time.Millisecond); one.Liveness(2) != transport.Present || two.Liveness(1) != transport.Present {
				b.Fatal("a node is suspected")
			}
		}
		b.wantProtocols("tls", one, two)
	})
}

// Trap 9: once TLS is enforced, plaintext is closed and stays out, whatever the mode was.
func TestEnforcing(t *testing.T) {
	inTestbed(t, func(b *testbed) {
		one, two, three := b.start(1, rpctls.Optional, b.good(1)), b.start(2, rpctls.Optional, b.good(2)), b.start(3, rpctls.Off, b.good(3))
		connect(one, two)
		connect(one, three)
		b.wantProtocols("mixed", one)
		before, _ := one.Status(2)
		one.enforced.Store(true)
		pass(150 * time.Millisecond)
		b.wantProtocols("tls", one)
		pass(time.Second)
		b.wantProtocols("none", three)
		if after, _ := one.Status(2); after.Connection != before.Connection {
			b.Error("a link with TLS was closed")
		}
		three.enforced.Store(true)
		pass(1500 * time.Millisecond)
		b.wantProtocols("tls", one, three)
	})
}

func TestRevokedCertificate(t *testing.T) {
	inTestbed(t, func(b *testbed) {
		stolen := b.good(2)
		one, two := b.start(1, rpctls.Required, b.good(1)), b.start(2, rpctls.Required, stolen)
		connect(one, two)
		if err := two.echo(b.Context(), one, transport.Bulk); err != nil {
			b.Fatal(err)
		}
		one.revoked.Store(stolen.Leaf.SerialNumber.Text(16), true)
		for range 2 { // closed, and not let in again
			pass(150 * time.Millisecond)
			b.wantProtocols("none", one, two)
		}
		b.wantLine(one, "connection closed: revoked certificate")
		b.wantLine(two, "the certificate is revoked")
		two.certificate.Store(b.good(2))
		pass(1500 * time.Millisecond)
		b.wantProtocols("tls", one, two)
	})
}

func TestRemovingACAClosesItsLinks(t *testing.T) {
	inTestbed(t, func(b *testbed) {
		one, two := b.start(1, rpctls.Required, b.good(1)), b.start(2, rpctls.Required, b.good(2))
		connect(one, two)

		one.roots.Store(b.ca.pool.Clone())
		pass(time.Second)
		if strings.Contains(one.log.String(), "connection closed") {
			b.Errorf("a reload that keeps the CA has closed a link:\n%s", &one.log)
		}

		one.roots.Store(newAuthority(b, "next").pool)
		pass(time.Second)
		b.wantProtocols("none", one, two)
		b.wantLine(one, "connection closed: certificate of another CA")
	})
}

// Trap 10: a certificate that expires closes no link, and its broker can report it.
func TestExpiryLeavesLinksOpen(t *testing.T) {
	inTestbed(t, func(b *testbed) {
		brief := b.ca.issue(b, "millrace://broker/2", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(time.Second) })
		one, two := b.start(1, rpctls.Required, b.good(1)), b.start(2, rpctls.Required, brief)
		guard := rpctls.New(rpctls.Config{Node: 2, Credentials: func() (*tls.Certificate, *x509.CertPool) { return brief, b.ca.pool }})
		connect(one, two)
		if err := guard.CheckOwn(); err != nil {
			b.Error(err)
		}
		pass(2 * time.Second)
		if err := guard.CheckOwn(); err == nil || !strings.Contains(err.Error(), "expired") || !one.Up(2) || !two.Up(1) {
			b.Errorf("%v; up: %v, %v", err, one.Up(2), two.Up(1))
		}
	})
}

func TestKilledProcessIsGoneAtOnce(t *testing.T) {
	for _, mode := range []rpctls.Mode{rpctls.Optional, rpctls.Required} {
		inTestbed(t, func(b *testbed) {
			one, two := b.start(1, mode, b.good(1)), b.start(2, mode, b.good(2))
			connect(one, two)
			pass(1500 * time.Millisecond)
			b.network.Kill(host(2))
			if pass(0); one.Liveness(2) != transport.Gone {
				b.Errorf("%v: node 2 is %v", mode, one.Liveness(2))
			}
		})
	}
}

// Trap 2: neither a corrupt record nor Close waits for a writer that the network blocks.
func TestNothingWaitsForABlockedWriter(t *testing.T) {
	for _, corrupt := range []bool{false, true} {
		inTestbed(t, func(b *testbed) {
			one, two := b.start(1, rpctls.Required, b.good(1)), b.start(2, rpctls.Required, b.good(2))
			one.SetAddress(2, address(2))
			pass(10 * time.Millisecond)
			b.network.Drop(host(1), host(2))
			ended := make(chan error)
			go func() { ended <- one.echo(b.Context(), two, transport.Control, make([]byte, 1<<20)) }()
			pass(0)
			began, limit, want := time.Now(), time.Duration(0), transport.ErrClosed
			if corrupt {
				limit, want = 200*time.Millisecond, transport.ErrConnectionLost // the next ping
				b.network.Corrupt(host(2), host(1))
			} else {
				one.Close()
			}
			if err := <-ended; !errors.Is(err, want) || time.Since(began) > limit {
				b.Errorf("corrupt %v: %v after %v", corrupt, err, time.Since(began))
			}
		})
	}
}
