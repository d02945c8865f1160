package soak

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/testing/lab/proxy"
	"github.com/millrace/millrace/internal/testing/localcluster"
)

// delay is a proxy in front of each broker's RPC port.
type delay struct {
	ports   []localcluster.Ports // those of the proxies, which stay reserved while this is reachable
	proxies []*proxy.Proxy
}

// startDelay puts a round trip between the brokers that will have these ports. For a round trip of 0 it
// starts nothing. The caller calls close.
func startDelay(brokers []localcluster.Ports, roundTrip time.Duration) (*delay, error) {
	if roundTrip == 0 {
		return &delay{}, nil
	}

	ports, err := localcluster.FreePorts(len(brokers))
	if err != nil {
		return nil, err
	}

	d := &delay{ports: ports}
	for i, broker := range brokers {
		p, err := proxy.New(rpcAddress(ports[i]), rpcAddress(broker))
		if err != nil {
			d.close()
			return nil, err
		}

		p.Set(proxy.Impairment{Delay: roundTrip / 2})
		d.proxies = append(d.proxies, p)
	}
	return d, nil
}

func rpcAddress(ports localcluster.Ports) string { return fmt.Sprintf("127.0.0.1:%d", ports.RPC) }

// route makes the brokers of a cluster reach each other through the proxies, if there are any.
func (d *delay) route(config *localcluster.Config) {
	if len(d.proxies) > 0 {
		proxy.Route(config, d.proxies)
	}
}

// end takes the delay off the links. The proxies go on forwarding.
func (d *delay) end() {
	for _, p := range d.proxies {
		p.Set(proxy.Impairment{})
	}
}

func (d *delay) close() {
	for _, p := range d.proxies {
		p.Close()
	}
}
