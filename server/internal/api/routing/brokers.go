package routing

import (
	"net"
	"strconv"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/network"
)

// Address is where a client reaches a broker.
type Address struct {
	Node metadata.NodeID
	Host string
	Port int32
	Rack *string
}

// Address returns a broker's address for the client of a session. Without --advertise, this
// broker's own address is the one at which the client's connection arrived. That is right on a
// machine with several addresses, whichever one the client used. If addresses or ports are
// translated on the way (NAT, a container's published port, a proxy or a tunnel), it is the inner
// address, which the client cannot reach, and --advertise is needed.
func (r *Router) Address(b *metadata.Broker, s *network.Session) Address {
	text := b.KafkaAddress
	if b.Node == r.cluster.Node() {
		text = r.advertised
		if text == "" {
			text = s.LocalAddr
		}
	}
	a := Address{Node: b.Node}
	host, port, err := net.SplitHostPort(text)
	if err == nil {
		number, _ := strconv.ParseUint(port, 10, 16)
		a.Host, a.Port = host, int32(number)
	}
	if IsLoopback(host) && !IsLoopback(s.Host()) {
		r.loopback.Do(func() {
			r.logger.Warn("a remote client is told a loopback address, which it cannot reach; set --advertise", "peer", b.Node, "address", text, "client", s.RemoteAddr)
		})
	}
	if b.Rack != "" {
		a.Rack = &b.Rack
	}
	return a
}

// IsLoopback reports whether only this machine can reach a host.
func IsLoopback(host string) bool {
	if host == "localhost" {
		return true
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}

// Addresses returns the address of every registered broker.
func (r *Router) Addresses(view *metadata.View, s *network.Session) []Address {
	all := make([]Address, 0, view.BrokerCount())
	for b := range view.Brokers() {
		all = append(all, r.Address(b, s))
	}
	return all
}

// Endpoints returns the addresses of the hinted leaders.
func (r *Router) Endpoints(view *metadata.View, s *network.Session, hints map[int32]struct{}) []Address {
	var all []Address
	for b := range view.Brokers() {
		if _, ok := hints[int32(b.Node)]; ok {
			all = append(all, r.Address(b, s))
		}
	}
	return all
}

// Alive reports whether a broker is reachable, as far as this one knows. This broker always is.
func (r *Router) Alive(id metadata.NodeID) bool {
	return id == r.cluster.Node() || r.cluster.Alive(id)
}

// Serving reports whether a client that is sent to a broker will get a response there.
func (r *Router) Serving(id metadata.NodeID) bool { return r.Alive(id) && !r.cluster.Missed(id) }

// Fenced returns the registered brokers to hide from clients: those that are not alive. In Kafka
// the controller fences brokers, which takes a quorum. Here each broker decides alone, and one that
// cannot reach half of the brokers or more may itself be the partitioned one. It then fences none,
// since clients that bootstrapped from it need the other addresses to get away from it.
func (r *Router) Fenced(view *metadata.View) map[metadata.NodeID]bool {
	fenced := map[metadata.NodeID]bool{}
	for b := range view.Brokers() {
		if !r.Alive(b.Node) {
			fenced[b.Node] = true
		}
	}
	if 2*len(fenced) >= view.BrokerCount() {
		return nil
	}
	return fenced
}

// ControllerID returns the leader of the metadata group, which is Kafka's controller, or -1. It
// never returns a dead broker, since clients look up the address in a list that omits it.
func (r *Router) ControllerID() int32 {
	if leader, ok := r.cluster.Controller(); ok && r.Alive(leader) {
		return int32(leader)
	}
	return -1
}
