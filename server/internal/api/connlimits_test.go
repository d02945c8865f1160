package api

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

func TestLimitsByAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPipedNode(t, 0, map[string]string{"max.connections.per.ip": "2", configs.OverridesKey: "10.0.0.2:3, [0::1]:1,::2:0"})
		for host, want := range map[string]int{"10.0.0.1": 2, "10.0.0.2": 3, "::1": 1, "::2": 0} {
			before := n.Listener.Connections()
			for range 4 {
				n.DialFrom(host)
			}
			if got := n.Listener.Connections() - before; got != want {
				t.Errorf("%d connections of %s, want %d", got, host, want)
			}
		}
		if n.Logged("config=max.connections.per.ip limit=2") != 2 || n.Logged("config="+configs.OverridesKey) != 8 {
			t.Errorf("the log says:\n%s", n.Log())
		}
		n.Dial().MustEdit(t, "", configs.OverridesKey+"=[::2]:1")
		n.DialFrom("::2").Request(t, kmsg.NewPtrApiVersionsRequest())
	})
	for _, bad := range []string{"10.0.0.1", "10.0.0.1:", "10.0.0.1:-1", ":1", "7", "somehost:1"} {
		if _, err := configs.NewBroker(map[string]string{configs.OverridesKey: bad}); err == nil {
			t.Errorf("%q is taken", bad)
		}
	}
}

// A burst of connections is accepted at the configured rate, which rejects none of them.
func TestConnectionsArePaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPipedNode(t, 0, map[string]string{configs.OverridesKey: "::2:0"})
		for _, pause := range []time.Duration{time.Millisecond, 100 * time.Millisecond} {
			began := time.Now()
			for range 1 + max(int(time.Second/4/pause), apitest.AcceptBurst) + 5 {
				n.DialFrom("::2") // rejected, which does not count against the rate
				n.Dial().Request(t, kmsg.NewPtrApiVersionsRequest())
			}
			if took := time.Since(began).Round(time.Microsecond); took != 5*pause {
				t.Errorf("five beyond the burst were in after %s, want %s", took, 5*pause)
			}
			n.Dial().MustEdit(t, "", "max.connection.creation.rate=10")
			apitest.Elapse(time.Minute)
		}
	})
}
