package webhook

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/internal/connector"
)

var someMessage = message{id: "7", body: []byte("{}")}

func endpointAt(t *testing.T, url string, lines ...string) *endpoint {
	t.Helper()
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "secret"), []byte(secretA), 0o600))

	declared, err := declare(t, dir, append(lines, "topic: orders", "url: "+url+"/"+private)...)
	must(t, err)

	env := connector.NewEnv(declared, connector.Cluster{}, quietLog)
	e, err := openEndpoint(declared.Connector.(*webhook).config, env)
	must(t, err)
	t.Cleanup(e.close)
	return e
}

// expectOutcome compares the whole cause, so that nothing else can be in it.
func expectOutcome(t *testing.T, e *endpoint, want result, wantCause string) {
	t.Helper()
	got := e.send(t.Context(), someMessage)

	cause := ""
	if got.cause != nil {
		cause = got.cause.Error()
	}
	if got.result != want || cause != wantCause {
		t.Errorf("got %d, %q; want %d, %q", got.result, cause, want, wantCause)
	}
}

// rawServer calls serve for each connection, and closes that afterwards. next reads a request.
func rawServer(t *testing.T, serve func(conn net.Conn, next func() bool)) (address string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { listener.Close() })

	handle := func(conn net.Conn) {
		defer conn.Close()
		reader := bufio.NewReader(conn)
		serve(conn, func() bool {
			request, err := http.ReadRequest(reader)
			if err == nil {
				io.Copy(io.Discard, request.Body)
			}
			return err == nil
		})
	}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go handle(conn)
		}
	}()
	return listener.Addr().String()
}

func TestOddResponses(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		response, repeated string
		result             result
		cause              string
	}{
		"endless body":    {"HTTP/1.1 200 OK\r\n\r\n", private, delivered, ""},
		"stalled body":    {"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n", "", delivered, ""},
		"stalled error":   {"HTTP/1.1 500 " + private + "\r\nContent-Length: 9\r\n\r\n", "", failed, "status 500"},
		"endless header":  {"HTTP/1.1 200 OK\r\n", "A: " + private + "\r\n", failed, "no response: the connection was closed, or what came is not HTTP"},
		"not HTTP":        {private + "\r\n\r\n", "", failed, "no response: the connection was closed, or what came is not HTTP"},
		"other protocol":  {"HTTP/1.1 101 Switching\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n", "", failed, "status 101"},
		"broken redirect": {"HTTP/1.1 302 Found\r\nLocation: %" + private + "\r\n\r\n", "", unavailable, "status 302: redirects are not followed; put the new address into url"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			address := rawServer(t, func(conn net.Conn, next func() bool) {
				next()
				_, err := io.WriteString(conn, test.response)
				for test.repeated != "" && err == nil {
					_, err = io.WriteString(conn, strings.Repeat(test.repeated, 1000))
				}
				next()
			})

			began := time.Now()
			expectOutcome(t, endpointAt(t, "http://"+address, "timeout: 20s"), test.result, test.cause)
			if took := time.Since(began); took > 10*time.Second {
				t.Errorf("it took %s", took)
			}
		})
	}
}

func TestNoResponse(t *testing.T) {
	t.Parallel()
	silent := rawServer(t, func(conn net.Conn, _ func() bool) { io.Copy(io.Discard, conn) })
	closing := rawServer(t, func(_ net.Conn, next func() bool) { next() })

	expectOutcome(t, endpointAt(t, "http://"+silent, "timeout: 500ms"), failed, "no response: timeout")
	expectOutcome(t, endpointAt(t, "https://"+silent, "timeout: 100ms"), unavailable, "no connection: timeout")
	expectOutcome(t, endpointAt(t, "http://"+closing), failed, "no response: the connection was closed")
}

func TestAClosedKeepAliveConnectionUsesNoAttempt(t *testing.T) {
	t.Parallel()
	var dropped atomic.Int32
	address := rawServer(t, func(conn net.Conn, next func() bool) {
		next()
		io.WriteString(conn, "HTTP/1.1 204 No Content\r\n\r\n")

		// The connection is closed just as the next request arrives.
		if next() {
			dropped.Add(1)
		}
	})

	e := endpointAt(t, "http://"+address)
	for range 10 {
		expectOutcome(t, e, delivered, "")
	}
	if dropped.Load() == 0 {
		t.Error("no connection was used twice")
	}
}

func TestARecordThatEndsTheReceiverHasFailed(t *testing.T) {
	t.Parallel()
	var server *httptest.Server
	var requests atomic.Int32
	server = httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		if requests.Add(1) == 2 {
			server.Listener.Close()
			panic(http.ErrAbortHandler)
		}
	}))
	defer server.Close()

	e := endpointAt(t, server.URL)
	expectOutcome(t, e, delivered, "")
	expectOutcome(t, e, failed, "no response: the connection was closed")
	expectOutcome(t, e, unavailable, "no connection: connection refused")
}

func TestTLS(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()

	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	with := func(config *tls.Config) *endpoint {
		e := endpointAt(t, server.URL)
		e.pool.transport.TLSClientConfig = config
		return e
	}
	inCenturies := func() time.Time { return time.Now().AddDate(200, 0, 0) }

	const prefix = "no connection: the TLS certificate "
	expectOutcome(t, with(&tls.Config{RootCAs: roots}), delivered, "")
	expectOutcome(t, with(nil), unavailable, prefix+"is from an unknown authority; add that to the system's, or name it with SSL_CERT_FILE")
	expectOutcome(t, with(&tls.Config{RootCAs: roots, ServerName: private}), unavailable, prefix+"is for another host")
	expectOutcome(t, with(&tls.Config{RootCAs: roots, Time: inCenturies}), unavailable, prefix+"has expired, or is not valid yet")

	plain := strings.Replace(newReceiver(t).server.URL, "http", "https", 1)
	expectOutcome(t, endpointAt(t, plain), unavailable, "no connection: the port does not speak TLS")
}

func TestAUserInTheURL(t *testing.T) {
	t.Parallel()
	receiver := newReceiver(t)
	expectOutcome(t, endpointAt(t, strings.Replace(receiver.server.URL, "//", "//ann:a%40b@", 1)), delivered, "")

	got := http.Request{Header: receiver.all()[0].header}
	user, password, _ := got.BasicAuth()
	if user != "ann" || password != "a@b" {
		t.Errorf("got %q and %q", user, password)
	}
}

// TestBytesAfterAResponseAreNotLogged changes the standard logger, so it is not parallel.
func TestBytesAfterAResponseAreNotLogged(t *testing.T) {
	closed := make(chan struct{})
	address := rawServer(t, func(conn net.Conn, next func() bool) {
		next()
		io.WriteString(conn, "HTTP/1.1 204 No Content\r\n\r\n"+private)
		next()
		close(closed)
	})
	e := endpointAt(t, "http://"+address)

	filterStandardLogger()
	filter, isFiltered := log.Writer().(withoutUnsolicited)
	if !isFiltered {
		t.Fatal("the standard logger has no filter")
	}
	var logged syncBuffer
	log.SetOutput(withoutUnsolicited{&logged})
	defer log.SetOutput(filter)

	expectOutcome(t, e, delivered, "")
	<-closed
	log.Print("another line")
	if got := logged.String(); strings.Contains(got, private) || !strings.Contains(got, "another line") {
		t.Errorf("the log has %q", got)
	}
}

func TestConnectionsAreReplaced(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		failures int
		age      time.Duration
		want     result
	}{
		"after one failure":       {1, minPoolAge, unavailable},
		"after repeated failures": {poolFailures, minPoolAge, delivered},
		"by age":                  {1, maxPoolAge, delivered},
	} {
		var connections atomic.Int32
		address := rawServer(t, func(conn net.Conn, next func() bool) {
			status := "200"
			if connections.Add(1) == 1 {
				status = "503"
			}
			for next() {
				io.WriteString(conn, "HTTP/1.1 "+status+" x\r\nContent-Length: 0\r\n\r\n")
			}
		})

		e := endpointAt(t, "http://"+address)
		for range test.failures {
			expectOutcome(t, e, unavailable, "status 503")
		}

		e.pool.began = time.Now().Add(-test.age)
		if got := e.send(t.Context(), someMessage); got.result != test.want {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
