package fetch

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/auth/quota"
	"github.com/millrace/millrace/server/internal/metrics"
	"github.com/millrace/millrace/server/internal/nearest"
	"github.com/millrace/millrace/server/internal/network"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// newestVersion is the newest version of Fetch.
var newestVersion = kmsg.Fetch.Request().MaxVersion()

// testNode serves only Fetch, on top of a fake cluster.
type testNode struct {
	*apitest.Node
	handler  *Handler
	listener network.Config
}

func newNode(t testing.TB, o apitest.Options) *testNode {
	n := &testNode{Node: apitest.NewNode(t, o)}
	selector := nearest.New(n.Router, n.Cluster, n.Configs.Static().RackAware)
	n.handler = New(Deps{Router: n.Router, Nearest: selector, Configs: n.Configs, Memory: n.Memory, Meter: metrics.New(nil), Logger: n.Logger, Draining: n.Draining})
	n.listener = n.SingleAPI(kmsg.Fetch, network.LongPoll, func(s *network.Session) apitest.Begin {
		client := n.client(s)
		return func(_ context.Context, in *network.Request) apitest.Respond {
			return func(ctx context.Context) (*network.Response, error) {
				return n.handler.Handle(ctx, in, client)
			}
		}
	})
	return n
}

// client returns a client without a name and without quotas.
func (n *testNode) client(s *network.Session) Client {
	return Client{Session: s, Caller: n.Caller(s), Usage: &quota.Usage{}}
}

// newTestNode listens on a loopback port. settings is the static broker configuration.
func newTestNode(t testing.TB, brokers int, settings map[string]string) *testNode {
	n := newNode(t, apitest.Options{Brokers: brokers, Settings: settings})
	n.Listen(t, n.listener)
	return n
}

// newPipedNode is a single broker for a synctest bubble that may open that many files.
func newPipedNode(t testing.TB, files int64, settings map[string]string) *testNode {
	n := newNode(t, apitest.Options{Brokers: 1, Settings: settings})
	n.ListenOnPipes(t, n.listener, files)
	return n
}

// newQuietNode is one of three brokers, and has no listener.
func newQuietNode(t testing.TB) *testNode { return newNode(t, apitest.Options{Brokers: 3}) }
