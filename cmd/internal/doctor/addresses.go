package doctor

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/millrace/millrace/internal/rules/oserr"
	"github.com/millrace/millrace/internal/versions"
)

const hintAdvertise = "start broker %d with --advertise HOST:PORT, an address at which its clients reach it"

func (s *survey) checkAddresses() (checks []Check) {
	for _, address := range s.bootstrap {
		advertised := slices.ContainsFunc(s.endpoints, func(e endpoint) bool { return e.address == address })
		if !advertised { // else it has a line below
			checks = append(checks, s.checkBootstrap(s.probes[address]))
		}
	}
	for _, e := range s.endpoints {
		checks = append(checks, s.checkAdvertised(e))
	}
	return append(checks, s.checkPeers()...)
}

func (s *survey) checkBootstrap(p *probe) Check {
	c := newCheck(areaAddresses, "bootstrap")
	switch {
	case p.rejection != nil:
		return c.is(Failure, "%s", p.rejection.Message).hint("%s", p.rejection.Hint)
	case p.err != nil:
		return c.is(Failure, "%s: %s", p.address, cause(p)).hint("%s", remedy(p))
	case !s.isMember(p):
		return c.is(Failure, "%s belongs to cluster %s, but %s to cluster %s", p.address, p.cluster, s.first.address, s.first.cluster).
			hint("list brokers of one cluster; brokers that were first started without --join each form their own: " +
				"to make them one, save the records of all but one (millrace backup), and start those with --join on empty folders")
	case p.node == unknownNode:
		return c.is(OK, "%s answers as a broker of cluster %s", p.address, p.cluster)
	}
	return c.of(p.node).is(OK, "%s answers as broker %d", p.address, p.node)
}

func (s *survey) checkAdvertised(e endpoint) Check {
	c, p := newCheck(areaAddresses, "advertised").of(e.node), s.probes[e.address]
	host, _, _ := net.SplitHostPort(e.address)
	ip, _ := netip.ParseAddr(host)
	loopback := ip.IsLoopback() || strings.EqualFold(host, "localhost")
	switch {
	case p.rejection != nil:
		return c.is(Failure, "%s", p.rejection.Message).hint("%s", p.rejection.Hint)
	case p.err != nil && s.isAlive(e.node) && s.versionObstacle(e.node) != "":
		return c.is(Failure, "broker %d does not serve at %s", e.node, e.address).hint("%s", s.versionObstacle(e.node))
	case loopback && !s.first.isLocal() && !s.works(e):
		return c.is(Failure, "broker %d advertises %s, which leads clients on other machines to themselves", e.node, e.address).
			hint(hintAdvertise, e.node)
	case p.err != nil && s.isAlive(e.node) && !p.stalls():
		return c.is(Failure, "broker %d runs, but not at its advertised address %s: %s", e.node, e.address, cause(p)).
			hint("check the network from here, or "+hintAdvertise, e.node)
	case p.err != nil:
		return c.is(Failure, "broker %d at %s: %s", e.node, e.address, cause(p)).hint("%s", remedy(p))
	case !s.isMember(p):
		return c.is(Failure, "broker %d advertises %s, where a broker of another cluster (%s) answers", e.node, e.address, p.cluster).
			hint("if that is broker %d's own address, it has started without its volume: stop it and mount that; otherwise "+hintAdvertise, e.node, e.node)
	case !s.works(e):
		return c.is(Failure, "broker %d advertises %s, where broker %d answers", e.node, e.address, p.node).
			hint(hintAdvertise+"; brokers cannot share an address or a load balancer", e.node)
	case loopback && !s.first.remote.Addr().IsLoopback():
		return c.is(Warning, "broker %d advertises %s, which works here but not on other machines", e.node, e.address).
			hint(hintAdvertise, e.node)
	case p.node == unknownNode:
		return c.is(OK, "a broker of the cluster answers at %s; it does not tell whether it is broker %d", e.address, e.node)
	}
	return c.is(OK, "broker %d answers at %s", e.node, e.address)
}

// isAlive reports whether a broker answered somewhere, or one that answered reaches it.
func (s *survey) isAlive(node int32) bool {
	for _, p := range s.probes {
		if s.isMember(p) && p.status != nil {
			for _, b := range p.status.Brokers {
				if b.Node == node && b.Reached {
					return true
				}
			}
		}
	}
	return s.probeOf(node) != nil
}

// versionObstacle says what to do for a broker whose version cannot serve at the cluster's level, or returns "".
func (s *survey) versionObstacle(node int32) string {
	for _, p := range s.probes {
		if s.isMember(p) && p.status != nil {
			return versions.Obstacle(p.status, node)
		}
	}
	return ""
}

// checkPeers reports the brokers that run but that another broker cannot reach. It goes by what the
// brokers say: their RPC addresses need not be reachable from here.
func (s *survey) checkPeers() (checks []Check) {
	nodes := nodesOf(s.endpoints)
	cutOff, rpc := map[int32][]int32{}, map[int32]string{}
	for _, node := range nodes {
		if p := s.probeOf(node); p != nil && p.status != nil {
			for _, other := range p.status.Brokers {
				if !other.Reached && s.probeOf(other.Node) != nil {
					cutOff[other.Node], rpc[other.Node] = append(cutOff[other.Node], node), other.RPC
				}
			}
		}
	}
	for _, node := range nodes {
		if len(cutOff[node]) > 0 {
			checks = append(checks, newCheck(areaAddresses, "rpc").of(node).
				is(Failure, "%s cannot reach broker %d at %s", brokerList(cutOff[node]), node, rpc[node]).
				hint("check the network between the brokers, and --rpc-addr and --rpc-advertise of broker %d", node))
		}
	}
	return checks
}

func timedOut(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded)
}

// stalls reports whether a connection was made, on which no answer came.
func (p *probe) stalls() bool { return p.remote.IsValid() && timedOut(p.err) }

// cause says at which step an address failed.
func cause(p *probe) string {
	var name *net.DNSError
	var errno syscall.Errno
	switch {
	case p.rejection != nil:
		return p.rejection.Message
	case errors.As(p.err, &name):
		return "the name does not resolve (" + name.Err + ")"
	case p.stalls():
		return "it accepts connections, but does not answer in time"
	case p.remote.IsValid():
		return "it accepts connections, but not the Kafka protocol"
	case timedOut(p.err):
		return "no connection in time"
	case errors.As(p.err, &errno):
		return errno.Error()
	}
	return p.err.Error()
}

// remedy says what to do about the cause.
func remedy(p *probe) string {
	switch {
	case errors.As(p.err, new(*net.DNSError)):
		return "check its spelling, and this machine's DNS"
	case p.stalls():
		return "is that the port of --kafka-addr, and not of --http-addr? if so, the broker may be paused, overloaded or out of open files: see its log"
	case p.remote.IsValid():
		return "name the port of --kafka-addr, not that of --http-addr or --rpc-addr; a broker at max.connections also hangs up"
	case timedOut(p.err), oserr.Is(p.err, syscall.ENETUNREACH, syscall.EHOSTUNREACH):
		return "check that the machine is up, that a route leads there, and that no firewall is in the way"
	}
	return "start the broker, or correct the address; a broker refuses clients until it has found a quorum, and its log says so"
}
