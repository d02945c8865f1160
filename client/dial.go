package client

import (
	"context"
	"crypto/tls"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client/internal/hangup"
	"github.com/millrace/millrace/client/internal/liveness"
	"github.com/millrace/millrace/client/internal/reasons"
	"github.com/millrace/millrace/client/internal/tlsdial"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/simnet"
)

// dialer connects all franz-go clients of one Client, so that they pass over a frozen broker.
type dialer struct {
	monitor *liveness.Monitor
	tls     *tlsdial.Dialer      // nil without WithTLS
	reasons reasons.Store        // of the batches that were rejected on these connections
	hungUp  func(address string) // hears of the end of an idle connection for records
	seeds   []string
	first   atomic.Pointer[kgo.Client] // the Client's own, which knows the cluster's brokers
}

func newDialer(seeds []string, secure *tls.Config, options []kgo.Opt) *dialer {
	d := &dialer{seeds: seeds}
	dial := simnet.DialOf(options)
	if secure != nil {
		d.tls = tlsdial.New(dial)
		dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := d.tls.Dial(ctx, network, address, secure)
			if err != nil {
				return nil, err
			}
			return conn, nil
		}
	}
	d.monitor = liveness.NewMonitor(dial, d.addresses)
	return d
}

// close ends the probes and the handshakes, after the franz-go clients are closed.
func (d *dialer) close() {
	d.monitor.Close()
	if d.tls != nil {
		d.tls.Close()
	}
}

// tlsOption marks the option that WithTLS causes. franz-go rejects it beside a dial function.
type tlsOption struct{ kgo.Opt }

// newClient is kgo.NewClient with watched connections. A program that passes franz-go a dial
// function or a TLS configuration of its own gets what it asked for instead.
func (d *dialer) newClient(options ...kgo.Opt) (*kgo.Client, error) {
	return d.build(kgo.NewClient, options)
}

// newSession is newClient for kgo.NewGroupTransactSession.
func (d *dialer) newSession(options ...kgo.Opt) (session *kgo.GroupTransactSession, err error) {
	_, err = d.build(func(options ...kgo.Opt) (_ *kgo.Client, err error) {
		if session, err = kgo.NewGroupTransactSession(options...); err != nil {
			return nil, err
		}
		return session.Client(), nil
	}, options)
	return session, err
}

func (d *dialer) build(newClient func(...kgo.Opt) (*kgo.Client, error), options []kgo.Opt) (*kgo.Client, error) {
	options = excludeSchedules(options)

	var timeout atomic.Int64 // a consumer may dial before NewClient returns
	timeout.Store(int64(openTimeout))
	watched := []kgo.Opt{kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		if limit := time.Duration(timeout.Load()); limit != 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, limit)
			defer cancel()
		}

		conn, err := d.monitor.Dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return d.reasons.Watch(hangup.Watch(conn, func() { d.hungUp(address) })), nil
	})}
	for _, o := range options {
		if _, own := o.(tlsOption); !own {
			watched = append(watched, o)
		}
	}
	// The first check keeps WithTLS beside the program's dial function an error, and not plain text.
	if kgo.ValidateOpts(options...) == nil && kgo.ValidateOpts(watched...) == nil {
		options = watched
	}
	client, err := newClient(options...)
	if err != nil {
		return nil, err
	}
	timeout.Store(int64(client.OptValue(kgo.DialTimeout).(time.Duration)))
	d.first.CompareAndSwap(nil, client)
	return client, nil
}

// addresses returns the seeds and the brokers that the cluster has named, once each. It sends no
// request.
func (d *dialer) addresses() []string {
	addresses := slices.Clone(d.seeds)
	client := d.first.Load()
	if client == nil || len(client.DiscoveredBrokers()) == 0 {
		return addresses
	}
	if cached, err := (ops.MetadataQuery{}).AskCached(client.Context(), client); err == nil {
		for _, b := range cached.Brokers {
			addresses = append(addresses, addressOf(kgo.BrokerMetadata{Host: b.Host, Port: b.Port}))
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}
