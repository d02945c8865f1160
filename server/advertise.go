package server

import (
	"context"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/routing"
)

// lookupTimeout bounds a lookup that only helps to choose among addresses.
const lookupTimeout = 2 * time.Second

// advertiser chooses the addresses that a broker gives to other brokers and to clients. What the
// user typed is kept, names included. Only a wildcard leaves a choice.
type advertiser struct {
	config *Config
	// rpc is the address as given, with the bound port. Its host may be a wildcard.
	rpc     string
	clients []*clientAddress                    // in the order of Config.listeners
	chosen  atomic.Pointer[[]metadata.Listener] // by defaults, then by choose

	hostname         string
	hostnameResolves func() bool
	outbound         atomic.Pointer[string] // the local IP address of a connection to a broker
}

func newAdvertiser(ctx context.Context, c *Config, s *sockets) *advertiser {
	a := &advertiser{config: c, hostname: c.hostname}
	if a.hostname == "" {
		a.hostname, _ = os.Hostname() // without one, the wildcard is all there is
	}
	a.hostnameResolves = sync.OnceValue(func() bool { return len(a.resolve(ctx, a.hostname)) > 0 })
	a.rpc, _ = a.given("--rpc-advertise", c.RPCAdvertise, c.RPCAddr, s.rpc)
	for i, l := range c.listeners {
		client := &clientAddress{listener: l, bound: s.kafka[i].Addr().String()}
		var typed bool
		if client.given, typed = a.given(c.advertiseFlag(l), l.Advertised, l.Address, s.kafka[i]); typed {
			client.named = client.given
		}
		a.clients = append(a.clients, client)
	}
	local := func(address string) bool { return routing.IsLoopback(hostOf(address)) || isWildcard(hostOf(address)) }
	if routing.IsLoopback(hostOf(a.rpc)) && c.RPCAdvertise == "" && len(c.Join) > 0 && !slices.ContainsFunc(c.Join, local) {
		c.Logger.Warn("--rpc-addr is a loopback address, which brokers on other machines cannot reach", "address", a.rpc)
	}
	return a
}

// given returns the address that the flags name for a listener, and whether it is as typed.
func (a *advertiser) given(flag, advertise, listen string, l net.Listener) (address string, typed bool) {
	if advertise != "" {
		if !isWildcard(hostOf(advertise)) {
			return withHost(advertise, hostOf(advertise)), true
		}
		a.config.Logger.Warn(flag+" is ignored: nobody can connect to a wildcard address; give a name or an address of this machine", "address", advertise)
	}
	bound := l.Addr().String()
	if host := hostOf(listen); isName(host) && !a.isLocalName(host) && !isWildcard(hostOf(bound)) {
		return withHost(bound, host), true
	}
	return bound, false
}

// isLocalName reports whether others cannot be expected to resolve a name as this machine does.
// A client may resolve localhost to the loopback address of the other IP version. The short name of
// a container or a pod is often in its own hosts file only, unless --join shows that others use it.
func (a *advertiser) isLocalName(host string) bool {
	listed := slices.ContainsFunc(a.config.Join, func(address string) bool { return strings.EqualFold(hostOf(address), host) })
	return host == "localhost" || host == a.hostname && !strings.Contains(host, ".") && !listed
}

// defaults returns the addresses to use without any knowledge of the network: a wildcard becomes
// the machine's name, as in Kafka.
func (a *advertiser) defaults() (rpc, kafka string) {
	return replaceWildcard(a.rpc, a.hostname), a.chooseForClients(func(string) string { return a.hostname })
}

// replaceWildcard puts a host in the place of a wildcard.
func replaceWildcard(address, host string) string {
	if host == "" || !isWildcard(hostOf(address)) {
		return address
	}
	return withHost(address, host)
}

// hasChoice reports whether a wildcard has to be replaced.
func (a *advertiser) hasChoice() bool {
	return isWildcard(hostOf(a.rpc)) || slices.ContainsFunc(a.clients, func(c *clientAddress) bool { return isWildcard(hostOf(c.given)) })
}

// choose implements replication.Config.Advertise. The name of a container or a pod often resolves
// nowhere else, so other brokers get an address that is known to work: the entry of --join at which
// this broker has reached itself, or else the address from which it reached the others.
func (a *advertiser) choose(ctx context.Context, self string) (rpc, kafka string) {
	rpc = a.rpc
	switch outbound := a.outbound.Load(); {
	case !isWildcard(hostOf(rpc)):
	case self != "" && a.alwaysLeadsHere(ctx, hostOf(self)):
		rpc = self
	case outbound != nil && !a.hostnameIsPublic() && !(routing.IsLoopback(*outbound) && a.hostnameResolves()):
		rpc = replaceWildcard(rpc, *outbound)
	default:
		rpc = replaceWildcard(rpc, a.hostname)
	}
	return rpc, a.chooseForClients(func(kafka string) string {
		if a.prefersHostname(rpc, kafka) {
			return a.hostname
		}
		return hostOf(rpc)
	})
}

// prefersHostname reports whether clients should get the machine's name instead of the host of the
// RPC address, which may be on a network for brokers only.
func (a *advertiser) prefersHostname(rpc, kafka string) bool {
	switch host := hostOf(rpc); {
	case !isWildcard(hostOf(kafka)), strings.HasPrefix(host, a.hostname+"."): // the same name, qualified
		return false
	case routing.IsLoopback(host), !isWildcard(hostOf(a.rpc)):
		return a.hostnameResolves()
	}
	return a.hostnameIsPublic()
}

// hostnameIsPublic reports whether others are likely to resolve the name of this machine.
func (a *advertiser) hostnameIsPublic() bool {
	return strings.Contains(a.hostname, ".") && a.hostnameResolves()
}

// alwaysLeadsHere reports whether a host of --join, at which this broker has reached itself,
// reaches this broker from every other one too. These hosts do so only by chance: the name of a
// whole service, with an address for each broker; a load balancer, which is the only entry of the
// list; and a loopback address among those of other machines.
func (a *advertiser) alwaysLeadsHere(ctx context.Context, host string) bool {
	remote := func(address string) bool { return !routing.IsLoopback(hostOf(address)) }
	if isWildcard(host) || routing.IsLoopback(host) && slices.ContainsFunc(a.config.Join, remote) {
		return false
	}
	if len(a.config.Join) == 1 { // a connection to an address of this machine comes from that address
		outbound := a.outbound.Load()
		own := func(ip net.IPAddr) bool { return outbound != nil && ip.IP.String() == *outbound }
		return slices.ContainsFunc(a.resolve(ctx, host), own) && a.namesOneMachine(ctx, host)
	}
	return a.namesOneMachine(ctx, host)
}

// namesOneMachine reports whether a host has at most one address of each IP version.
func (a *advertiser) namesOneMachine(ctx context.Context, host string) bool {
	return !isName(host) || oneMachine(a.resolve(ctx, host))
}

func oneMachine(ips []net.IPAddr) bool {
	var v4, v6 int
	for _, ip := range ips {
		if ip.IP.To4() != nil {
			v4++
		} else {
			v6++
		}
	}
	return v4 <= 1 && v6 <= 1
}

// resolve returns the addresses of a name, none if it does not resolve soon.
func (a *advertiser) resolve(ctx context.Context, name string) []net.IPAddr {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	ips, _ := a.config.lookup(ctx, name)
	return ips
}

// dial connects to another broker, and records the local address of the connection.
func (a *advertiser) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := a.config.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	if local, ok := conn.LocalAddr().(*net.TCPAddr); ok {
		if known := a.outbound.Load(); known == nil || routing.IsLoopback(*known) && !local.IP.IsLoopback() {
			a.outbound.CompareAndSwap(known, new(local.IP.String()))
		}
	}
	return conn, nil
}
