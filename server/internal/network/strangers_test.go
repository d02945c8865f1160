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

// O4: clients stay within their share of the descriptors, also if it was used up while a listener
// was waiting for the next connection.
func TestShareOfDescriptorsIsCheckedAfterTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const files = 16
		secure := newTLSListener(t, tls.NoClientCert, nil)
		plain := newPipedListener(t, Config{Group: secure.group, FileLimit: func() int64 { return files }})
		var all []*testClient
		for range MaxConnections(files) {
			all = append(all, secure.connectAs(t, nil))
			all[len(all)-1].ping()
		}
		late := plain.connect(t)
		if elapse(time.Second); secure.group.Connections() != MaxConnections(files) {
			t.Fatalf("%d connections, want %d", secure.group.Connections(), MaxConnections(files))
		}
		all[0].Close()
		late.ping()
	})
}
