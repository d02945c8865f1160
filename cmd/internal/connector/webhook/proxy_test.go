package webhook

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"
)

// proxiedHost is known only to the proxy. A loopback address would not do, since that is never proxied.
const proxiedHost = "billing.invalid:443"

// proxy tunnels a user's connections for proxiedHost to a target.
type proxy struct {
	target  string
	user    *url.Userinfo
	refuses atomic.Bool
}

func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	isExpected := r.Method == http.MethodConnect && r.Host == proxiedHost
	isUser := r.Header.Get("Proxy-Authorization") == basicAuthorization(p.user)
	if !isExpected || !isUser || p.refuses.Load() {
		w.WriteHeader(http.StatusForbidden)
		return
	}

	far, err := net.Dial("tcp", p.target)
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	defer far.Close()

	near, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer near.Close()

	io.WriteString(near, "HTTP/1.1 200 OK\r\n\r\n")
	go io.Copy(near, far)
	io.Copy(far, near)
}

// TestHTTPSProxy runs in a process of its own, since net/http reads the environment only once.
func TestHTTPSProxy(t *testing.T) {
	const isChild = "MILLRACE_TEST_PROXY_CHILD"
	if os.Getenv(isChild) != "" {
		sendThroughProxy(t)
		return
	}

	t.Parallel()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), isChild+"=1", "NO_PROXY=", "no_proxy=")
	if out, err := child.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func sendThroughProxy(t *testing.T) {
	target := httptest.NewTLSServer(newReceiver(t))
	defer target.Close()
	roots := x509.NewCertPool()
	roots.AddCert(target.Certificate())

	p := &proxy{target: target.Listener.Addr().String(), user: url.UserPassword("ann", private)}
	server := httptest.NewServer(p)
	defer server.Close()
	proxyURL := url.URL{Scheme: "http", User: p.user, Host: server.Listener.Addr().String()}
	t.Setenv("HTTPS_PROXY", proxyURL.String())

	e := endpointAt(t, "https://"+proxiedHost)
	e.pool.transport.TLSClientConfig = &tls.Config{RootCAs: roots, ServerName: "127.0.0.1"}
	e.pool.transport.DialContext = func(_ context.Context, network, address string) (net.Conn, error) {
		if address != proxyURL.Host {
			return nil, errors.New("the proxy is bypassed")
		}
		return net.Dial(network, address)
	}
	expectOutcome(t, e, delivered, "")

	// What the proxy does says nothing about the record.
	e.close()
	p.refuses.Store(true)
	expectOutcome(t, e, unavailable, "no connection: the proxy responds with status 403")

	server.Close()
	expectOutcome(t, e, unavailable, "no connection: connection refused")
}
