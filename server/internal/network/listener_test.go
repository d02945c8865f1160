package network

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// Clients beyond their share of the descriptors wait until one is free, and the log says so.
func TestClientsLeaveDescriptorsForStorage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const files = 16
		l := newPipedListener(t, Config{FileLimit: func() int64 { return files }})
		var all []*testClient
		for range MaxConnections(files) + 1 {
			all = append(all, l.connect(t))
		}
		if elapse(time.Second); l.Connections() != MaxConnections(files) || l.log.count("descriptors are running out") == 0 {
			t.Fatalf("%d connections; the log says:\n%s", l.Connections(), l.log)
		}
		all[0].Close()
		all[len(all)-1].ping()
	})
}

func TestAcceptBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newPipedListener(t, Config{})
		began := time.Now()
		for range 12 {
			l.pipes.failures <- syscall.EMFILE
		}
		l.connect(t).ping()
		if took := time.Since(began); took != 255*acceptBackoffMin+4*acceptBackoffMax || l.log.count("descriptors are running out") != 12 {
			t.Errorf("served after %s; the log says:\n%s", took, l.log)
		}
	})
}
