package apitest

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/network"
	"github.com/millrace/millrace/server/internal/wire"
)

// Begin starts a request of one connection, as network.SessionHandler.Begin does.
type Begin func(context.Context, *network.Request) Respond

// Respond returns the response to a request, as network.Pending.Respond does.
type Respond func(context.Context) (*network.Response, error)

// SingleAPI returns the configuration of a listener that serves all versions of one API, for the
// tests of a package that cannot import the table. connect is called for each connection.
func (n *Node) SingleAPI(key kmsg.Key, mode network.Mode, connect func(*network.Session) Begin) network.Config {
	static := n.Configs.Static()
	route := network.Route{API: wire.API{Name: key.Name(), MaxVersion: key.Request().MaxVersion()}, Mode: mode, Large: true}
	return network.Config{
		Name: "PLAINTEXT", Handler: singleAPI{key, route, connect}, Memory: n.Memory, Logger: n.Logger,
		MaxRequestBytes: static.RequestMaxBytes, MaxInFlight: static.InFlight, IdleTimeout: static.Idle, SetupTimeout: static.SetupTimeout(),
		ConnectionLimit: static.ConnectionLimit, CreationRate: func() int { return static.CreationRate }, FileLimit: network.FileLimit,
	}
}

type singleAPI struct {
	key     kmsg.Key
	route   network.Route
	connect func(*network.Session) Begin
}

func (s singleAPI) Route(key int16) network.Route {
	if key != s.key.Int16() {
		return network.Route{}
	}
	return s.route
}

func (s singleAPI) Connect(session *network.Session) network.SessionHandler {
	return s.connect(session)
}

// Begin implements network.SessionHandler.
func (b Begin) Begin(ctx context.Context, r *network.Request) network.Pending { return b(ctx, r) }

// Respond implements network.Pending.
func (r Respond) Respond(ctx context.Context) (*network.Response, error) { return r(ctx) }

// Done implements network.Pending.
func (Respond) Done(*network.Response, error) {}
