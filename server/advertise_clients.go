package server

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/certs"
	"github.com/millrace/millrace/server/internal/routing"
)

// clientAddress is what the advertiser knows about one listener for clients.
type clientAddress struct {
	listener configs.Listener
	bound    string
	// given is the address as given, with the bound port. Its host may be a wildcard.
	given string
	// named is given if this broker also gives that address to its own clients. Otherwise it is
	// empty, and each client gets the address at which it connected.
	named string

	// certificate returns the listener's certificate in force. It is nil without TLS.
	certificate func() *x509.Certificate
	// certified is a host of that certificate that leads to the listener, or "" if none is known.
	certified string
}

// covers reports whether clients that check the listener's certificate accept it at a host.
func (c *clientAddress) covers(host string) bool {
	return c.certificate == nil || c.certificate().VerifyHostname(host) == nil
}

// forOthers returns the address that other brokers give to clients, with host for a wildcard.
func (c *clientAddress) forOthers(host string) string {
	address := replaceWildcard(c.given, host)
	if c.named == "" && c.certified != "" && !c.covers(hostOf(address)) {
		return withHost(address, c.certified)
	}
	return address
}

// forClient implements routing.Listener.Address.
func (c *clientAddress) forClient(local string) string {
	switch {
	case c.named != "":
		return c.named
	case c.covers(hostOf(local)):
		return local
	case routing.IsLoopback(hostOf(local)) && c.covers("localhost"):
		return withHost(local, "localhost")
	case c.certified != "":
		return withHost(local, c.certified)
	}
	return local
}

// uncertified says why clients would reject the listener's certificate at the address that they are
// given, or returns "".
func (c *clientAddress) uncertified() string {
	host := hostOf(c.given)
	if c.certificate == nil || !isWildcard(host) && c.covers(host) || c.named == "" && c.certified != "" && c.covers(c.certified) {
		return ""
	}
	if isWildcard(host) {
		host = "this machine's address"
	}
	hosts := "no host"
	if all := certs.Hosts(c.certificate()); len(all) > 0 {
		hosts = strings.Join(all, ", ")
	}
	return fmt.Sprintf("listener %s advertises %s, but its certificate is for %s, so clients that check it cannot connect", c.listener.Name, host, hosts)
}

const hintUncertified = "advertise a host of the certificate (--advertise, advertised.listeners), or issue one for the advertised host"

// certifyListeners tells the advertiser the certificates of the listeners that have TLS.
func (b *Broker) certifyListeners(ctx context.Context) {
	for i, l := range b.config.listeners {
		if t := b.certificates.listeners[l.Name]; t != nil {
			b.advertiser.certify(ctx, i, func() *x509.Certificate { return t.store.Bundle().Certificate.Leaf })
		}
	}
}

// certify makes listener i advertise a host of its certificate, unless the operator has said what
// to advertise, and warns if clients will reject the certificate.
func (a *advertiser) certify(ctx context.Context, i int, certificate func() *x509.Certificate) {
	c := a.clients[i]
	c.certificate = certificate
	if advertised := hostOf(c.listener.Advertised); isWildcard(advertised) && (c.named == "" || !c.covers(hostOf(c.named))) {
		if c.certified = a.certifiedHost(ctx, c); c.certified != "" {
			c.named = ""
		}
	}
	if problem := c.uncertified(); problem != "" {
		a.config.Logger.Warn(problem + "; " + hintUncertified)
		return
	}
	// Loopback is right behind a container's published port, so the cluster's health does not say this.
	remote := slices.DeleteFunc(certs.Hosts(certificate()), routing.IsLoopback)
	if c.certified != "" && routing.IsLoopback(c.certified) && isWildcard(hostOf(c.bound)) && len(remote) > 0 {
		a.config.Logger.Warn(fmt.Sprintf("listener %s advertises %s, so clients on other machines cannot connect: its certificate is for %s too, but the broker cannot tell which leads here; %s",
			c.listener.Name, c.certified, strings.Join(remote, ", "), hintUncertified))
	}
}

// certifiedHost returns a host of a listener's certificate that leads to the listener, or "". One
// certificate may have the names of all brokers, so its first name will not do.
func (a *advertiser) certifiedHost(ctx context.Context, c *clientAddress) string {
	ctx, cancel := context.WithTimeout(ctx, 2*lookupTimeout)
	defer cancel()
	bound, own := hostOf(c.bound), []string{hostOf(a.rpc), a.hostname, hostOf(c.listener.Address)}
	var remote, loopback []string
	for _, host := range slices.Concat([]string{bound}, own, certs.Hosts(c.certificate()), []string{"localhost"}) {
		switch {
		case isWildcard(host), strings.Contains(host, "*"), !c.covers(host), slices.Contains(remote, host):
		case routing.IsLoopback(host):
			loopback = append(loopback, host)
		case isWildcard(bound) && slices.Contains(own, host), a.leadsTo(ctx, host, bound):
			return host
		default:
			remote = append(remote, host)
		}
	}
	// A certificate's only name may resolve to a translated address, or only where the clients are.
	if len(remote) == 1 && !routing.IsLoopback(bound) {
		return remote[0]
	}
	for _, host := range loopback {
		if isWildcard(bound) || host == bound || host == "localhost" && routing.IsLoopback(bound) {
			return host
		}
	}
	return ""
}

// leadsTo reports whether every connection to a host arrives at a socket that is bound to an IP
// address of this machine, or to all.
func (a *advertiser) leadsTo(ctx context.Context, host, bound string) bool {
	ips := []net.IPAddr{{IP: net.ParseIP(host)}}
	if isName(host) {
		ips = a.resolve(ctx, host)
	}
	local := []net.IP{net.ParseIP(bound)}
	if isWildcard(bound) {
		interfaces, err := net.InterfaceAddrs()
		if err != nil {
			a.config.Logger.Warn("cannot list this machine's addresses to tell whether a host of the certificate leads here; "+
				"set --advertise, or add AF_NETLINK to RestrictAddressFamilies of the systemd unit", "address", host, "err", err)
		}
		for _, address := range interfaces {
			if network, ok := address.(*net.IPNet); ok {
				local = append(local, network.IP)
			}
		}
	}
	return oneMachine(ips) && slices.ContainsFunc(ips, func(ip net.IPAddr) bool { return slices.ContainsFunc(local, ip.IP.Equal) })
}

// chooseForClients sets the addresses that other brokers give to clients, and returns that of the
// main listener. hostFor returns the host that replaces the wildcard of an address.
func (a *advertiser) chooseForClients(hostFor func(address string) string) (main string) {
	all := make([]metadata.Listener, len(a.clients))
	for i, c := range a.clients {
		all[i] = metadata.Listener{Name: c.listener.Name, Protocol: string(c.listener.Protocol), Address: c.forOthers(hostFor(c.given))}
	}
	a.chosen.Store(&all)
	return all[0].Address
}

// published returns the listeners for the cluster's metadata. A single PLAINTEXT listener needs no
// entry there: the broker's registration has its address.
func (a *advertiser) published() []metadata.Listener {
	all := *a.chosen.Load()
	if len(all) == 1 && all[0].Name == routing.Plaintext && all[0].Protocol == routing.Plaintext {
		return nil
	}
	return all
}

// routes returns the listeners for the router.
func (a *advertiser) routes() (all []routing.Listener) {
	for _, c := range a.clients {
		all = append(all, routing.Listener{Name: c.listener.Name, Protocol: string(c.listener.Protocol), Address: c.forClient})
	}
	return all
}
