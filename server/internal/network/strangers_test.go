package network

import (
	"crypto/tls"
	"testing"
	"testing/synctest"
	"time"
)

// S5: a connection that waits in its TLS handshake gives way, also to a client of another listener.
// One that has completed it does not.
func TestHandshakesGiveWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		secure := newTLSListener(t, tls.NoClientCert, nil)
		plain := newPipedListener(t, Config{Group: secure.group, ConnectionLimit: func(_ string, total, _ int) (string, int) {
			if total >= 3 {
				return "max.connections", 3
			}
			return "", 0
		}})
		established := secure.connectAs(t, nil)
		established.ping()
		older := secure.connect(t)
		elapse(time.Millisecond)
		newer := secure.connect(t)
		for _, stalled := range []*testClient{older, newer} {
			plain.connect(t).ping()
			stalled.expectClosed()
		}
		plain.connect(t).expectClosed()
		if established.ping(); secure.log.count(ErrEvicted.Error()) != 2 {
			t.Errorf("the log is\n%s", secure.log)
		}
	})
}
