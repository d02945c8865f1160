package doctor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
)

// advertisedRounds is how often the survey follows advertised addresses. Once is not enough: a
// broker may tell its own clients another address than the other brokers tell theirs.
const advertisedRounds = 2

// survey is what was learned of a cluster.
type survey struct {
	bootstrap []string
	probes    map[string]*probe // by address
	// first is the first bootstrap address that answered, and defines the cluster; nil if none did.
	first *probe
	// endpoints are what the cluster's brokers advertise, sorted.
	endpoints []endpoint
}

func takeSurvey(ctx context.Context, o Options) *survey {
	return surveyWith(o.Bootstrap, func(address string) *probe {
		p := runProbe(ctx, address, o.Credentials, o.Timeout/4)
		if p.err != nil && p.remote.IsValid() && !p.stalls() && o.Rejection != nil {
			limited, cancel := context.WithTimeout(ctx, o.Timeout/4)
			defer cancel()
			p.rejection = o.Rejection(limited, address)
		}
		return p
	})
}

func (s *survey) rejected() bool {
	for _, p := range s.probes {
		if p.rejection != nil {
			return true
		}
	}
	return false
}

func surveyWith(bootstrap []string, ask func(address string) *probe) *survey {
	s := &survey{probes: map[string]*probe{}}
	for _, address := range bootstrap {
		if address = withPort(address); !slices.Contains(s.bootstrap, address) {
			s.bootstrap = append(s.bootstrap, address)
		}
	}
	s.visit(s.bootstrap, ask)
	for _, address := range s.bootstrap {
		if p := s.probes[address]; s.first == nil && p.err == nil {
			s.first = p
		}
	}
	for range advertisedRounds {
		for _, p := range s.probes {
			if s.isMember(p) {
				s.endpoints = append(s.endpoints, p.advertised...)
			}
		}
		slices.SortFunc(s.endpoints, func(a, b endpoint) int {
			return cmp.Or(cmp.Compare(a.node, b.node), cmp.Compare(a.address, b.address))
		})
		s.endpoints = slices.Compact(s.endpoints)
		var addresses []string
		for _, e := range s.endpoints {
			addresses = append(addresses, e.address)
		}
		s.visit(addresses, ask)
	}
	return s
}

// withPort adds Kafka's port to an address without one, as clients do.
func withPort(address string) string {
	if _, _, err := net.SplitHostPort(address); err == nil {
		return address
	}
	if ip, err := netip.ParseAddr(address); err == nil {
		return net.JoinHostPort(ip.String(), "9092")
	}
	return address + ":9092"
}

// visit probes the addresses that are new, all at once.
func (s *survey) visit(addresses []string, ask func(string) *probe) {
	var probing sync.WaitGroup
	for _, address := range addresses {
		if s.probes[address] == nil {
			p := &probe{}
			s.probes[address] = p
			probing.Go(func() { *p = *ask(address) })
		}
	}
	probing.Wait()
}

func (s *survey) isMember(p *probe) bool { return p.err == nil && p.cluster == s.first.cluster }

// works reports whether the right broker answers at an advertised address, as far as it tells.
func (s *survey) works(e endpoint) bool {
	p := s.probes[e.address]
	return s.isMember(p) && (p.node == e.node || p.node == unknownNode)
}

// probeOf returns where a broker answered, be it only at a bootstrap address; nil if nowhere.
func (s *survey) probeOf(node int32) *probe {
	for _, e := range s.endpoints {
		if e.node == node && s.works(e) {
			return s.probes[e.address]
		}
	}
	for _, address := range s.bootstrap {
		if p := s.probes[address]; s.isMember(p) && p.node == node {
			return p
		}
	}
	return nil
}

func nodesOf(endpoints []endpoint) (nodes []int32) {
	for _, e := range endpoints {
		nodes = append(nodes, e.node)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

func (s *survey) route() Route {
	r := Route{dead: map[string]error{}}
	for address, p := range s.probes {
		if p.err != nil {
			r.dead[address] = errors.New(cause(p))
		} else if !s.isMember(p) {
			r.dead[address] = errors.New("it belongs to another cluster")
		}
	}
	for _, address := range s.bootstrap {
		if r.dead[address] == nil {
			r.Seeds = append(r.Seeds, address)
		}
	}
	return r
}

// Broker is a broker of the cluster, as far as a debug bundle needs it.
type Broker struct {
	Node int32
	// Kafka is where it answered; empty if it did not.
	Kafka string
	// Status is as the broker sent it; nil if it sent none.
	Status json.RawMessage
	// HTTP is where this machine reaches its HTTP listener. If it is empty, NoHTTP says why.
	HTTP, NoHTTP string
	// HTTPS says that the HTTP listener has TLS.
	HTTPS bool
}

func (s *survey) brokers() (all []Broker) {
	for _, node := range nodesOf(s.endpoints) {
		b := Broker{Node: node, NoHTTP: "the broker did not answer"}
		if p := s.probeOf(node); p != nil {
			b.Kafka, b.Status = p.address, p.statusText
			b.HTTP, b.NoHTTP = p.httpAddress()
			b.HTTPS = p.status != nil && p.status.HTTPS
		}
		all = append(all, b)
	}
	return all
}

// httpAddress turns the address on which a broker listens for HTTP into one to dial. It gives none
// where that address would lead to some other program: behind translated ports, and on the loopback
// interface of another machine or container.
func (p *probe) httpAddress() (address, whyNot string) {
	if errors.Is(p.statusErr, kerr.ClusterAuthorizationFailed) {
		return "", "the broker tells its HTTP address only to a user with Describe on the cluster"
	} else if p.status == nil {
		return "", "the broker does not tell its HTTP address"
	}
	listens := addrPort(p.status.HTTP)
	switch direct := addrPort(p.status.Local) == p.remote; {
	case !listens.IsValid():
		return "", "the broker serves no HTTP"
	case !direct || p.isLocal() && addrPort(p.status.Remote) != p.local:
		return "", "the broker listens for HTTP on " + p.status.HTTP + ", behind a proxy or translated ports"
	case listens.Addr().IsUnspecified():
		return netip.AddrPortFrom(p.remote.Addr(), listens.Port()).String(), ""
	case listens.Addr().IsLoopback() && !p.isLocal():
		return "", "the broker listens for HTTP on " + p.status.HTTP + ", which only its own machine reaches"
	}
	return listens.String(), ""
}
