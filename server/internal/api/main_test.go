package api

import (
	"cmp"
	"context"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/metrics"
	"github.com/millrace/millrace/server/internal/network"
	"github.com/millrace/millrace/server/internal/wire"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const offsetsTopic = apitest.OffsetsTopic

// apis is the table without handlers behind it.
var apis = newTable(handlers{})

// testNode is a Dispatcher on top of a fake cluster.
type testNode struct {
	*apitest.Node
	dispatcher *Dispatcher
	h          handlers
	listener   network.Config
}

// newNode returns a node that does not listen yet. Its handlers use wrapper, unless that is nil.
func newNode(t testing.TB, o apitest.Options, wrapper Cluster) *testNode {
	o.Wrapper = wrapper
	n := &testNode{Node: apitest.NewNode(t, o)}
	deps := Deps{
		Switches: n.Switches,
		Cluster:  cmp.Or[Cluster](wrapper, n.Cluster), Router: n.Router, Configs: n.Configs, Memory: n.Memory, Meter: metrics.New(Names()),
		Logger: n.Logger, Startup: configs.Startup{NodeID: 1, DataDir: "/data",
			Listeners: []configs.Listener{{Name: "PLAINTEXT", Protocol: configs.Plaintext, Address: "127.0.0.1:9092", Advertised: o.Advertised}}},
		CheckLinks: func(context.Context) error { return nil },
		Process:    func() Process { return Process{} }, Stopping: n.Stopping, Draining: n.Draining,
	}
	n.dispatcher, n.h = newDispatcher(deps)
	n.listener = ListenerConfig(n.dispatcher, deps)
	t.Cleanup(func() { apitest.Must(t, n.dispatcher.Close()) })
	return n
}

// run lets the group coordinator follow the cluster until the test ends.
func (n *testNode) run(t testing.TB) {
	var wg sync.WaitGroup
	wg.Go(func() { n.dispatcher.Run(t.Context()) })
	t.Cleanup(wg.Wait)
}

// newTestNode listens on a loopback port. settings is the static broker configuration.
func newTestNode(t testing.TB, brokers int, settings map[string]string) *testNode {
	n := newNode(t, apitest.Options{Brokers: brokers, Settings: settings}, nil)
	n.run(t)
	n.Listen(t, n.listener)
	return n
}

// newPipedNode is a single broker for a synctest bubble that may open that many files.
func newPipedNode(t testing.TB, files int64, settings map[string]string) *testNode {
	n := newNode(t, apitest.Options{Brokers: 1, Settings: settings}, nil)
	n.ListenOnPipes(t, n.listener, files)
	return n
}

// newQuietNode is one of three brokers, and has no listener.
func newQuietNode(t testing.TB) *testNode { return newNode(t, apitest.Options{Brokers: 3}, nil) }

// handle passes a request to the dispatcher without a connection, and drops the response.
func (n *testNode) handle(t testing.TB, s *network.Session, body kmsg.Request) {
	t.Helper()
	s.Principal = principals.Anonymous
	response, err := n.dispatcher.Connect(s).Begin(t.Context(), newRequest(body).Request).Respond(t.Context())
	apitest.Must(t, err)
	if response.Release != nil {
		response.Release()
	}
}

// newRequest returns a request of an anonymous client that has just been read.
func newRequest(body kmsg.Request) *request {
	in := &network.Request{Header: wire.Header{Key: body.Key(), Version: body.GetVersion()}, Body: body, Received: time.Now()}
	return &request{Request: in, row: apis.lookup(in.Key), client: &client{Session: &network.Session{Principal: principals.Anonymous}}}
}
