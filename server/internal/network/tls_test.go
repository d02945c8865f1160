package network

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/server/internal/admission"
	"github.com/millrace/millrace/server/internal/auth/certs"
	"github.com/millrace/millrace/server/internal/auth/certs/certstest"
)

const handshakeFailed = "a TLS handshake with a client failed"

// tlsListener is a pipedListener with TLS, which asks for certificates.
type tlsListener struct {
	*pipedListener
	ca      *certstest.CA
	revoked atomic.Value // a serial number
}

func testTLS(ca *certstest.CA, auth tls.ClientAuthType) *TLS {
	own := ca.Issue(certstest.Spec{Name: "broker", Hosts: []string{"broker"}})
	return &TLS{
		Config: func() *tls.Config {
			return &tls.Config{Certificates: []tls.Certificate{own.TLS}, ClientCAs: ca.Pool(), ClientAuth: auth,
				SessionTicketsDisabled: true, CurvePreferences: []tls.CurveID{tls.X25519}}
		},
		Principal: func(c *x509.Certificate) (string, error) {
			if c.Subject.CommonName == "unmapped" {
				return "", errors.New("no rule matches")
			}
			return "User:" + c.Subject.CommonName, nil
		},
		Revoked: func(string) bool { return false },
	}
}

func newTLSListener(t *testing.T, auth tls.ClientAuthType, handler Handler) *tlsListener {
	l := &tlsListener{ca: certstest.NewCA(t, "our CA")}
	settings := testTLS(l.ca, auth)
	settings.Revoked = func(serial string) bool { return l.revoked.Load() == serial }
	l.pipedListener = newPipedListener(t, Config{Handler: handler, TLS: settings})
	return l
}

func overTLS(c *testClient, config *tls.Config) *testClient {
	config.ServerName, config.CurvePreferences = "broker", []tls.CurveID{tls.X25519}
	return &testClient{tls.Client(c.Conn, config), c.t}
}

func (l *tlsListener) connectAs(t *testing.T, own *certstest.Issued) *testClient {
	return overTLS(l.connect(t), l.ca.ClientConfig(own))
}

func respondWith(size int) *fakeHandler {
	return &fakeHandler{respond: func(_ context.Context, r *Request) (*Response, error) { return responseOf(r, size), nil }}
}

// A consumer that pauses for longer than several write deadlines gets all of its response. The
// buffer that waits for it is charged, and only once the client has proved that it reads.
func TestTLSConsumerPausesWithinResponse(t *testing.T) {
	const size = 50 << 20
	synctest.Test(t, func(t *testing.T) {
		block := make([]byte, 1<<20)
		l := newTLSListener(t, tls.NoClientCert, &fakeHandler{respond: func(context.Context, *Request) (*Response, error) {
			response := &Response{}
			for range size / len(block) {
				response.AddBytes(block)
			}
			return response, nil
		}})
		c := l.connectAs(t, nil)
		c.send(&kmsg.FetchRequest{})
		for _, step := range []struct{ read, held int64 }{
			{100 << 10, 0}, {5 << 20, int64(l.largePieces.bufferBytes())}, {size - 5<<20 - 100<<10, 0},
		} {
			if _, err := io.CopyN(io.Discard, c, step.read); err != nil {
				t.Fatal(err)
			}
			if elapse(10 * time.Second); l.config.Memory.InUse() != step.held {
				t.Errorf("after %d more bytes, %d are charged", step.read, l.config.Memory.InUse())
			}
		}
		if l.Stats().SentBytes != size || l.log.String() != "" {
			t.Errorf("%+v\n%s", l.Stats(), l.log)
		}
	})
}

// Any mix of held responses, memory and file ranges arrives as it is, with the largest overhead
// that a cipher has, and also when there is no memory for large pieces.
func TestTLSKeepsTheBytesOfResponses(t *testing.T) {
	content := make([]byte, 600<<10)
	rand.NewChaCha8([32]byte{}).Read(content)
	file, err := vfs.OS().Create(filepath.Join(t.TempDir(), "segment.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.WriteAt(content, 0); err != nil {
		t.Fatal(err)
	}
	sizes := []int{0, 1, 100, recordBytes - 1, recordBytes, recordBytes + 1, smallPiece, largePiece + 1}
	for _, c := range []struct {
		version uint16
		taken   int64
	}{{tls.VersionTLS12, 0}, {tls.VersionTLS13, 0}, {tls.VersionTLS13, testMemory}} {
		synctest.Test(t, func(t *testing.T) {
			random, responses := rand.New(rand.NewPCG(1, uint64(c.taken))), []*Response{{More: true}, {}}
			want := bytes.Clone(content[:50])
			responses[0].AddBytes(content[:50])
			for range 80 {
				from, size := random.IntN(1000), sizes[random.IntN(len(sizes))]
				if want = append(want, content[from:from+size]...); random.IntN(2) == 0 {
					responses[1].AddBytes(content[from : from+size])
				} else {
					responses[1].AddSlice(&log.Slice{File: file, Position: int64(from), Length: int64(size)})
				}
			}
			l := newTLSListener(t, tls.NoClientCert, &fakeHandler{respond: func(_ context.Context, r *Request) (*Response, error) {
				return responses[r.CorrelationID-1], nil
			}})
			others := l.config.Memory.NewClaim(new(admission.Account), admission.ResponsePool)
			others.Charge(c.taken)
			defer others.Release()
			config := l.ca.ClientConfig(nil)
			config.MaxVersion, config.CipherSuites = c.version, []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA}
			client, got := overTLS(l.connect(t), config), make([]byte, len(want))
			client.send(&kmsg.FetchRequest{}, &kmsg.FetchRequest{})
			if _, err := io.ReadFull(client, got); err != nil || !bytes.Equal(got, want) || l.Stats().SendfileBytes > 0 {
				t.Errorf("%+v: %v, %+v\n%s", c, err, l.Stats(), l.log)
			}
		})
	}
}

// A read that times out in the middle of a record loses nothing.
func TestTLSProducerPausesWithinRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		records := make([]byte, 700<<10)
		rand.NewChaCha8([32]byte{}).Read(records)
		l := newTLSListener(t, tls.NoClientCert, &fakeHandler{begin: func(r *Request) {
			if !bytes.Equal(r.Body.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records, records) {
				t.Error("the records differ")
			}
		}})
		raw := l.connect(t)
		slow := &pausingConn{Conn: raw.Conn}
		c := overTLS(&testClient{slow, t}, l.ca.ClientConfig(nil))
		for range 3 { // later frames come from the pool
			slow.before = 200_001
			c.send(&kmsg.ProduceRequest{Topics: []kmsg.ProduceRequestTopic{{Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}}}})
			c.receive()
		}
	})
}

// pausingConn pauses for 10 s after it has written so many bytes.
type pausingConn struct {
	net.Conn
	before int
}

func (c *pausingConn) Write(p []byte) (int, error) {
	first := c.before
	if c.before -= len(p); first <= 0 || c.before > 0 {
		return c.Conn.Write(p)
	}
	n, _ := c.Conn.Write(p[:first])
	elapse(10 * time.Second)
	rest, err := c.Conn.Write(p[n:])
	return n + rest, err
}

// Clients that do not read, or stop in the handshake, delay neither Kill nor Drain.
func TestTLSClientsDoNotDelayAStop(t *testing.T) {
	for limit, stop := range map[time.Duration]func(*Listener){
		0:                    func(l *Listener) { l.Kill(); l.Wait() },
		admission.StallCheck: func(l *Listener) { l.Drain(time.Minute) },
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newTLSListener(t, tls.NoClientCert, respondWith(40<<10))
			for range 20 {
				l.connectAs(t, nil).send(&kmsg.FetchRequest{})
				l.connect(t).Write([]byte{0x16, 3, 1})
				elapse(time.Millisecond)
			}
			began := time.Now()
			if stop(l.Listener); time.Since(began) > limit || l.log.count(handshakeFailed) > 0 {
				t.Errorf("took %s\n%s", time.Since(began), l.log)
			}
		})
	}
}

// S5: a client that stops in its handshake delays no other, and is closed in time.
func TestStalledHandshakeIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTLSListener(t, tls.NoClientCert, respondWith(40<<10))
		l.connect(t).Write([]byte{0x16, 3, 1})
		l.connect(t)         // says nothing, which is not worth a line
		l.connect(t).Close() // a port probe
		c := l.connectAs(t, nil)
		c.ping()
		if elapse(setupTimeout); l.Connections() != 1 || l.log.count("WARN") != 1 || l.log.count("raise millrace.connection.setup.timeout.ms") != 1 {
			t.Errorf("%d connections\n%s", l.Connections(), l.log)
		}
		c.send(&kmsg.FetchRequest{})
		if elapse(writeStall + admission.StallCheck); l.Connections() != 0 || l.log.count(errSlowReader.Error()) != 1 {
			t.Errorf("%d connections\n%s", l.Connections(), l.log)
		}
	})
}

func TestCertificateNamesThePrincipalUntilRevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var session *Session
		l := newTLSListener(t, tls.VerifyClientCertIfGiven, &fakeHandler{connect: func(s *Session) { session = s }})
		anonymous := l.connectAs(t, nil)
		if anonymous.ping(); session.Principal != principals.Anonymous || session.Serial != "" {
			t.Errorf("without a certificate: %s, %q", session.Principal, session.Serial)
		}
		own := l.ca.Intermediate(certstest.Spec{Name: "team CA"}).Issue(certstest.Spec{Name: "alice"})
		alice := l.connectAs(t, own)
		if alice.ping(); session.Principal != "User:alice" || session.Serial != certs.Serial(own.Leaf) {
			t.Errorf("with one: %s, %q", session.Principal, session.Serial)
		}
		l.CloseIf(func(s *Session) bool { return s.Serial == certs.Serial(own.Leaf) }, "it is revoked")
		alice.expectClosed()
		if anonymous.ping(); l.log.count("it is revoked") != 1 {
			t.Error(l.log)
		}
	})
}

// A revocation between the check in the handshake and its end is too early for CloseIf.
func TestRevocationDuringHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, checks := certstest.NewCA(t, "our CA"), 0
		settings := testTLS(ca, tls.RequireAndVerifyClientCert)
		settings.Revoked = func(string) bool { checks++; return checks > 1 }
		l := newPipedListener(t, Config{TLS: settings})
		overTLS(l.connect(t), ca.ClientConfig(ca.Issue(certstest.Spec{Name: "alice"}))).expectClosed()
		if l.log.count("is revoked") != 1 {
			t.Error(l.log)
		}
	})
}

// What TLS writes by itself, as for a client's key updates, goes out in order and is bounded.
func TestUnsolicitedRecords(t *testing.T) {
	under := &recordConn{gathering: true}
	under.Write([]byte("update "))
	under.gatherInto(make([]byte, 100))
	under.Write([]byte("response"))
	if got := string(under.take()); got != "update response" {
		t.Errorf("gathered %q", got)
	}
	var err error
	for i := 0; i < maxUnsolicited && err == nil; i++ {
		_, err = under.Write(make([]byte, 27))
	}
	if !errors.Is(err, errUnsolicited) {
		t.Errorf("%d bytes are gathered: %v", len(under.take()), err)
	}
}
