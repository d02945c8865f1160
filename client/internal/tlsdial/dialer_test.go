package tlsdial

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// abandon dials a broker that has yet to respond, and gives up. It returns the broker's end.
func abandon(t *testing.T) (*Dialer, *tls.Conn) {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{DNSNames: []string{"broker"}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	leaf, _ := x509.ParseCertificate(der)
	roots := x509.NewCertPool()
	roots.AddCert(leaf)
	near, far := net.Pipe()
	d := New(func(context.Context, string, string) (net.Conn, error) { return near, nil })
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := d.Dial(ctx, "tcp", "broker:9092", &tls.Config{RootCAs: roots}); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
	return d, tls.Server(far, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}})
}

func TestAbandonedHandshakeIsFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, broker := abandon(t)
		go d.Close()
		time.Sleep(closeLimit / 2)
		if err := broker.Handshake(); err != nil {
			t.Fatal(err)
		}
		if _, err := broker.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("the connection is not closed: %v", err)
		}
	})
}

func TestSilentBrokerIsGivenUp(t *testing.T) {
	for want, wait := range map[time.Duration]func(*Dialer){
		closeLimit:     (*Dialer).Close,
		abandonedLimit: func(d *Dialer) { d.handshakes.Wait() },
	} {
		synctest.Test(t, func(t *testing.T) {
			d, _ := abandon(t)
			begun := time.Now()
			if wait(d); time.Since(begun) != want {
				t.Errorf("it took %v, want %v", time.Since(begun), want)
			}
			d.Close()
			if _, err := d.Dial(t.Context(), "tcp", "broker:9092", &tls.Config{}); !errors.Is(err, net.ErrClosed) {
				t.Errorf("a dial after Close: %v", err)
			}
		})
	}
}
