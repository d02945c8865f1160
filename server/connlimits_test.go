package server

import (
	"net"
	"net/http"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/configs"
)

func TestLimitsByAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPipedNode(t, 0, map[string]string{"max.connections.per.ip": "2", configs.OverridesKey: "10.0.0.2:3, [0::1]:1,::2:0"})
		for host, want := range map[string]int{"10.0.0.1": 2, "10.0.0.2": 3, "::1": 1, "::2": 0} {
			before := n.ln.connections()
			for range 4 {
				n.connectFrom(host)
			}
			if got := n.ln.connections() - before; got != want {
				t.Errorf("%d connections of %s, want %d", got, host, want)
			}
		}
		if n.said("config=max.connections.per.ip limit=2") != 2 || n.said("config="+configs.OverridesKey) != 8 {
			t.Errorf("the log says:\n%s", &n.lines)
		}
		n.connect().mustEdit(t, "", configs.OverridesKey+"=[::2]:1")
		n.connectFrom("::2").request(t, kmsg.NewPtrApiVersionsRequest())
	})
	for _, bad := range []string{"10.0.0.1", "10.0.0.1:", "10.0.0.1:-1", ":1", "7", "somehost:1"} {
		if _, err := configs.NewBroker(map[string]string{configs.OverridesKey: bad}); err == nil {
			t.Errorf("%q is taken", bad)
		}
	}
}

// Clients beyond their share of the descriptors wait until one is free, and the log says so.
func TestClientsLeaveDescriptorsForStorage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const files = 16
		n := newPipedNode(t, files, nil)
		var all []*wire
		for range openConnections(files) + 1 {
			all = append(all, n.connect())
		}
		if elapse(time.Second); n.ln.connections() != openConnections(files) || n.said("descriptors are running out") == 0 {
			t.Fatalf("%d connections; the log says:\n%s", n.ln.connections(), &n.lines)
		}
		all[0].close()
		all[len(all)-1].request(t, kmsg.NewPtrApiVersionsRequest())
	})
}

// A crowd is let in at the rate in force, and nobody is refused for it.
func TestConnectionsArePaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPipedNode(t, 0, map[string]string{configs.OverridesKey: "::2:0"})
		for _, pause := range []time.Duration{time.Millisecond, 100 * time.Millisecond} {
			began := time.Now()
			for range 1 + acceptBurst + 5 {
				n.connectFrom("::2") // refused, which takes nobody's turn
				n.connect().request(t, kmsg.NewPtrApiVersionsRequest())
			}
			if took := time.Since(began).Round(time.Microsecond); took != 5*pause {
				t.Errorf("five beyond the burst were in after %s, want %s", took, 5*pause)
			}
			n.connect().mustEdit(t, "", "max.connection.creation.rate=10")
			elapse(time.Minute)
		}
	})
}

func TestAcceptBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPipedNode(t, 0, nil)
		began := time.Now()
		for range 12 {
			n.failures <- syscall.EMFILE
		}
		n.connect().request(t, kmsg.NewPtrApiVersionsRequest())
		if took := time.Since(began); took != 255*acceptBackoffMin+4*acceptBackoffMax || n.said("descriptors are running out") != 12 {
			t.Errorf("served after %s; the log says:\n%s", took, &n.lines)
		}
	})
}

func TestQuietHTTPConnectionsMakeRoom(t *testing.T) {
	changed := limitHTTP(2)
	var conns [3]net.Conn
	for i := range conns {
		conns[i], _ = net.Pipe()
		changed(conns[i], http.StateNew)
		changed(conns[0], http.StateActive)
	}
	for i, c := range conns {
		if gone := c.SetDeadline(time.Time{}) != nil; gone != (i == 1) {
			t.Errorf("connection %d is closed: %v", i, gone)
		}
	}
}
