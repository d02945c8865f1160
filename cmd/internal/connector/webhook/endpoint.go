package webhook

import (
	"bytes"
	"context"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"sync"
	"time"

	"github.com/millrace/millrace/cmd/internal/connector"
)

const (
	// idleTimeout is below the times after which most load balancers and NATs forget a connection.
	idleTimeout = 30 * time.Second

	// A response's body is read only so that its connection can be used again. One that is larger or slower
	// than this costs more than a new connection.
	maxBodyBytes = 64 << 10
	maxBodyWait  = 100 * time.Millisecond

	maxHeaderBytes = 256 << 10
)

// endpoint sends signed requests to a URL. It uses transports and no http.Client, so it follows no redirect.
type endpoint struct {
	url     *url.URL
	timeout time.Duration

	secrets       func() secrets
	authorization func() string // gives "" for none
	headers       func() http.Header

	pool     pool
	unpooled *http.Transport // opens a connection for each request
}

// openEndpoint reads the secrets, and connects to nothing. The caller closes the result.
func openEndpoint(c config, env *connector.Env) (*endpoint, error) {
	signing, err := connector.OpenSecret(env, c.secretFile, parseSecrets)
	if err != nil {
		return nil, err
	}

	authorization, err := openAuthorization(c, env)
	if err != nil {
		return nil, err
	}

	headers, err := openHeaders(c, env)
	if err != nil {
		return nil, err
	}

	e := &endpoint{
		url:           c.url,
		timeout:       c.timeout,
		secrets:       signing.Value,
		authorization: authorization,
		headers:       headers,
		pool:          pool{transport: newTransport(c), began: time.Now()},
		unpooled:      newTransport(c),
	}
	e.unpooled.DisableKeepAlives = true
	return e, nil
}

// newTransport returns one for HTTP/1.1. With HTTP/2 all requests would share a connection, and so one
// server behind a load balancer, and a timeout would not replace a connection that has died.
func newTransport(c config) *http.Transport {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)

	// A dial outlasts its request, so it needs timeouts of its own.
	dialer := &net.Dialer{Timeout: c.timeout}
	return &http.Transport{
		Protocols:              protocols,
		Proxy:                  http.ProxyFromEnvironment,
		OnProxyConnectResponse: checkTunnel,
		DialContext:            dialer.DialContext,
		TLSHandshakeTimeout:    c.timeout,
		MaxIdleConnsPerHost:    c.concurrency,
		IdleConnTimeout:        idleTimeout,
		MaxResponseHeaderBytes: maxHeaderBytes,
		DisableCompression:     true,
	}
}

// checkTunnel keeps the status of a proxy's refusal, which net/http would drop.
func checkTunnel(_ context.Context, _ *url.URL, _ *http.Request, response *http.Response) error {
	if response.StatusCode != http.StatusOK {
		return proxyError(response.StatusCode)
	}
	return nil
}

func (e *endpoint) close() { e.pool.take(time.Now()).CloseIdleConnections() }

// send posts a message, and returns within the timeout.
func (e *endpoint) send(ctx context.Context, m message) (o outcome) {
	defer func() { e.pool.note(o.result) }()

	ctx, cancel := context.WithTimeout(ctx, e.timeout)
	defer cancel()

	response, connection, err := e.post(ctx, e.pool.take(time.Now()), m)
	if err != nil && connection.Reused && ctx.Err() == nil {
		// The other side has probably closed the connection while it was idle, and the others in the pool too.
		firstErr := err
		response, connection, err = e.post(ctx, e.unpooled, m)

		if err != nil && connection.Conn == nil {
			// The receiver is gone, and may have died of this record.
			return outcomeOfError(firstErr, true)
		}
	}
	if err != nil {
		return outcomeOfError(err, connection.Conn != nil)
	}

	discardBody(response, cancel)
	return outcomeOfResponse(response.StatusCode, response.Header, time.Now())
}

// post makes one request. The connection is zero if it got none.
func (e *endpoint) post(ctx context.Context, via *http.Transport, m message) (*http.Response, httptrace.GotConnInfo, error) {
	var connection httptrace.GotConnInfo
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { connection = info }}

	request := http.Request{
		Method:        http.MethodPost,
		URL:           e.url,
		Header:        e.header(m, time.Now()),
		Body:          io.NopCloser(bytes.NewReader(m.body)),
		ContentLength: int64(len(m.body)),
	}
	response, err := via.RoundTrip(request.WithContext(httptrace.WithClientTrace(ctx, trace)))
	return response, connection, err
}

// header signs a message anew, since receivers reject a signature that is some minutes old.
func (e *endpoint) header(m message, now time.Time) http.Header {
	timestamp := strconv.FormatInt(now.Unix(), 10)

	// The specification's names are in lower case, and some receivers look for just that.
	header := http.Header{
		"Content-Type":      {"application/json"},
		"User-Agent":        {"Millrace"},
		"webhook-id":        {m.id},
		"webhook-timestamp": {timestamp},
		"webhook-signature": {e.secrets().sign(m, timestamp)},
	}

	if authorization := e.authorization(); authorization != "" {
		header["Authorization"] = []string{authorization}
	}
	maps.Copy(header, e.headers())
	return header
}

// discardBody reads and closes a response's body. abort ends the request.
func discardBody(response *http.Response, abort context.CancelFunc) {
	defer response.Body.Close()

	// After a switch of protocols the body is the connection itself, and abort would not end a read.
	if response.Body == http.NoBody || response.StatusCode == http.StatusSwitchingProtocols {
		return
	}

	timer := time.AfterFunc(maxBodyWait, abort)
	defer timer.Stop()
	_, _ = io.CopyN(io.Discard, response.Body, maxBodyBytes) // the status has decided
}

// filterStandardLogger changes the process's log output. There net/http quotes what arrives after the end of
// a response, such as the body of a 204, and a transport has no logger of its own.
var filterStandardLogger = sync.OnceFunc(func() {
	log.SetOutput(withoutUnsolicited{log.Writer()})
})

type withoutUnsolicited struct{ next io.Writer }

func (w withoutUnsolicited) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("Unsolicited response received on idle HTTP channel")) {
		return len(line), nil
	}
	return w.next.Write(line)
}
