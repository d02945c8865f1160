package monitoring

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/internal/httpguard"
	"github.com/millrace/millrace/server/internal/auth/certs"
	"github.com/millrace/millrace/server/internal/logging"
)

const (
	// farewellTimeout bounds the write of the alert that ends a stream. Package tls would wait for
	// 5 s, and connections are closed under locks.
	farewellTimeout = 10 * time.Millisecond
	// lingerTime is how long a plaintext client has to read useHTTPS.
	lingerTime = time.Second

	useHTTPS = "this address speaks HTTPS: use https://, or start the broker with --http-tls=false\n"
)

// tlsListener puts TLS on the connections of a socket. Package http could do that, but would log
// every failed handshake, without a limit and without advice.
type tlsListener struct {
	net.Listener
	config   func() *tls.Config
	logger   *slog.Logger
	warnings logging.Limiter
}

func newTLSListener(socket net.Listener, config *Config) *tlsListener {
	return &tlsListener{Listener: socket, config: config.TLS, logger: config.Logger,
		warnings: logging.Limiter{Period: 10 * time.Second, Lines: 20, OncePerSubject: true}}
}

func (l *tlsListener) Accept() (net.Conn, error) {
	socket, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	under := &heardConn{Conn: socket}
	return &tlsConn{Conn: tls.Server(under, l.config()), under: under, listener: l}, nil
}

// heardConn notes whether the client has sent anything, which a port probe does not.
type heardConn struct {
	net.Conn
	heard bool
}

func (c *heardConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.heard = c.heard || n > 0
	return n, err
}

// tlsConn runs its handshake in the first Read, so within the time for a request's header.
type tlsConn struct {
	*tls.Conn
	under    *heardConn
	listener *tlsListener
	rejected bool
}

// HandshakeContext does nothing. Package http calls it before the first Read, and would log its error.
func (c *tlsConn) HandshakeContext(context.Context) error {
	return nil
}

func (c *tlsConn) Read(p []byte) (int, error) {
	err := c.Handshake()
	if err == nil {
		return c.Conn.Read(p)
	}
	if c.under.heard && !c.rejected {
		c.rejected = true
		c.reject(err)
	}
	return 0, io.EOF // package http then closes the connection without a word
}

// PeerCertificates returns the chain whose key a request's client has proved to have. Nobody has verified it.
func PeerCertificates(r *http.Request) []*x509.Certificate {
	if c, ok := httpguard.Conn(r).(*tlsConn); ok {
		return c.ConnectionState().PeerCertificates
	}
	return nil
}

// reject tells the log why the handshake has failed, and a plaintext client too.
func (c *tlsConn) reject(err error) {
	const message = "a TLS handshake on the HTTP address failed"
	client, reason := c.RemoteAddr().String(), certs.Explain(err)
	if certs.IsPlaintext(err) {
		reason = "the client speaks plaintext, and " + useHTTPS[:len(useHTTPS)-1]
	}
	host, _, _ := net.SplitHostPort(client) // only the limit depends on it
	if args, ok := c.listener.warnings.Allow(time.Now(), message, host+reason, []any{"client", client, "reason", reason}); ok {
		c.listener.logger.Warn(message, args...)
	}
	if certs.IsPlaintext(err) { // errors do not matter, since the connection is closed next
		_ = c.SetDeadline(time.Now().Add(lingerTime))
		_, _ = fmt.Fprintf(c.under, "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s",
			len(useHTTPS), useHTTPS)
		_, _ = io.CopyN(io.Discard, c.under, httpguard.MaxHeaderBytes) // unread bytes would cause a reset
	}
}

func (c *tlsConn) Close() error {
	defer time.AfterFunc(farewellTimeout, func() { c.under.Close() }).Stop()
	return c.Conn.Close()
}

// tlsMetrics has no series for a broker without certificates.
func (b brokerMetrics) tlsMetrics(s *sample) {
	if len(b.Certificates) == 0 {
		return
	}
	for _, e := range certs.Expiries(b.Certificates) {
		kind := "certificate"
		if e.CA {
			kind = "ca"
		}
		s.add(prometheus.GaugeValue, "tls_expiry_seconds", "Time until the first certificate in force from a file expires; negative after that. The kind is certificate or ca.",
			time.Until(e.Certificate.NotAfter).Seconds(), "file", e.File, "kind", kind)
	}
	var failures, failing int64
	for _, store := range b.Certificates {
		failures, failing = failures+store.Failures(), failing+oneIf(store.Problem() != "")
	}
	s.counter("tls_reload_failures_total", "Times that a set of TLS files could not be reloaded, so that the old certificates stayed in force.", failures)
	s.gauge("tls_reload_failing", "Sets of TLS files whose last reload failed; the log says why.", failing)
}
