package records

import (
	"bytes"
	"context"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
)

// newWatch is the watch of a consumer of topic and group "watched" that has no partitions.
func newWatch(t *testing.T, cluster *millracetest.Cluster, options ...client.Option) (*silenceWatch, *bytes.Buffer) {
	t.Helper()
	c, err := client.Open(t.Context(), cluster.Addrs(), options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	said := &bytes.Buffer{}
	o := &consumeOptions{app: &app.App{Environment: app.Environment{Err: said}, Brokers: []string{"a:1"}}, topics: topicList{names: []string{"watched"}}}
	return &silenceWatch{options: o, client: c, assigned: func() map[string][]int32 { return nil }}, said
}

func TestBrokersGoneAndBack(t *testing.T) {
	network := &switchedNetwork{}
	w, said := newWatch(t, millracetest.Start(t), client.WithKgo(kgo.Dialer(network.dial)))
	for _, down := range []bool{false, true, false} {
		network.set(down)
		for range outageChecks + 2 {
			w.check(t.Context())
		}
	}
	const want = "note: no broker is reachable (a:1); waiting for one to come back\nnote: the brokers are back: connected again\n"
	if said.String() != want {
		t.Errorf("said:\n%s", said)
	}
}

func TestWaitForAGroupIsExplained(t *testing.T) {
	w, said := newWatch(t, millracetest.Start(t))
	if err := w.client.Admin().Create(t.Context(), client.TopicSpec{Name: "watched", Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	w.options.group = "watched"
	other, err := w.client.Subscribe(t.Context(), client.Topics("watched"), client.Group("watched"))
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	clitest.PollUntil(t, func() bool { return len(other.Assigned()) > 0 })
	for range groupChecks + 1 {
		w.check(t.Context())
	}
	w.assigned = other.Assigned
	w.check(t.Context())
	if s := said.String(); !strings.Contains(s, "its other members have all the partitions") || !strings.Contains(s, "has assigned partitions") {
		t.Errorf("said:\n%s", s)
	}
}

// switchedNetwork dials, and can break and reject all connections.
type switchedNetwork struct {
	mu    sync.Mutex
	down  bool
	conns []net.Conn
}

func (n *switchedNetwork) dial(ctx context.Context, network, address string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.down {
		return nil, syscall.ECONNREFUSED
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err == nil {
		n.conns = append(n.conns, conn)
	}
	return conn, err
}

func (n *switchedNetwork) set(down bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.down = down; down {
		for _, conn := range n.conns {
			conn.Close()
		}
	}
}

func TestWaitForALeaderIsExplained(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t, millracetest.Nodes(3))
	w, said := newWatch(t, cluster)
	if err := w.client.Admin().Create(t.Context(), client.TopicSpec{Name: "watched", Partitions: 3, Replicas: 1}); err != nil {
		t.Fatal(err)
	}
	says := func(note string) func() bool {
		return func() bool {
			w.check(t.Context())
			return strings.Contains(said.String(), note)
		}
	}
	cluster.Stop(3)
	clitest.PollUntil(t, says(`topic "watched" has no leader for 1 partition`))
	cluster.StartNode(3)
	clitest.PollUntil(t, says("have leaders again"))

	ended, cancel := context.WithCancel(t.Context())
	cancel() // like a coordinator that does not respond in time
	if reason := w.whyUnassigned(ended); reason != "its coordinator is not available" {
		t.Errorf("the reason is %q", reason)
	}
}
