package metagroup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/network/rpccode"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
)

// unresolved reports whether a probe failed because the address's name does not resolve.
func unresolved(a claim.Probe) bool { return errors.As(a.Err, new(*net.DNSError)) }

// tlsRejection returns why a handshake failed if the cause is TLS, and otherwise "".
func tlsRejection(err error) string {
	if rejected, ok := errors.AsType[*transport.RefusedError](err); ok && rejected.Reason == transport.RefusedTLS {
		return rejected.Text
	}
	return ""
}

// unidentified reports whether a probe failed in a way that leaves open whose address it is.
func unidentified(a claim.Probe) bool { return unresolved(a) || tlsRejection(a.Err) != "" }

// normalize trims, sorts and deduplicates a list of addresses, whose order has no meaning.
func normalize(list []string) []string {
	var clean []string
	for _, address := range list {
		if address = strings.TrimSpace(address); address != "" {
			clean = append(clean, address)
		}
	}
	slices.Sort(clean)
	return slices.Compact(clean)
}

// maxNewcomers bounds the number of nodes that newcomers remembers.
const maxNewcomers = 1024

// newcomers ends the pause between two rounds of probes when a node sends its first hello: it may
// be the one that was missing. Later hellos do not, or two nodes would wake each other forever.
type newcomers struct {
	arrived chan struct{} // capacity 1; signaled for each new node

	mu   sync.Mutex
	seen map[transport.Peer]bool // guarded by mu
}

func newNewcomers() *newcomers {
	return &newcomers{arrived: make(chan struct{}, 1), seen: map[transport.Peer]bool{}}
}

// record notes a hello that arrived while this node was not a member.
func (n *newcomers) record(peer transport.Peer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.seen[peer] && len(n.seen) < maxNewcomers {
		n.seen[peer] = true
		syncutil.Signal(n.arrived)
	}
}

// pause waits for d or for a new node's first hello. It returns an error if the group closes.
func (m *Group) pause(d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-m.newcomers.arrived:
		return nil
	case <-m.ctx.Done():
		return m.ctx.Err()
	}
}

// probeAll probes the addresses in parallel.
func (m *Group) probeAll(addresses []string) []claim.Probe {
	results := make([]claim.Probe, len(addresses))
	var work sync.WaitGroup
	for i, address := range addresses {
		work.Go(func() { results[i] = m.probe(address) })
	}
	work.Wait()
	m.addresses.findSelf(m.ctx, results)
	return results
}

// probe exchanges hellos with the node at an address.
func (m *Group) probe(address string) claim.Probe {
	ctx, cancel := context.WithTimeout(m.ctx, claim.HelloTimeout)
	defer cancel()
	a := claim.Probe{Address: address}
	hello := m.hello(raftutil.NoLeader, 0)
	if hello.Member && hello.Up == nil {
		// It may be a copy, which no broker must dial in place of the original.
		hello.Address = ""
	}
	var reply []byte
	a.Peer, reply, a.Err = m.config.Mux.CallAddress(ctx, address, transport.MethodFounding, hello.Encode())
	if a.Err != nil {
		return a
	}
	if a.Hello, a.Err = claim.DecodeHello(reply); a.Err == nil {
		a.Finding = m.learnFromHello(a.Peer, a.Hello)
	}
	return a
}

// warnOfForeignClusters logs an error, once per cluster, for --join addresses that belong to
// another cluster than this node's data directory. A member uses the list only to find its peers. A
// node that does not need them would otherwise serve its own cluster silently, while the operator
// believes that it has joined the other. Each address is probed until it responds, since its broker
// may start later.
func (m *Group) warnOfForeignClusters() {
	var work sync.WaitGroup
	var logged sync.Map // by cluster id
	for _, address := range m.config.Join {
		work.Go(func() {
			cluster := m.clusterAt(address)
			if cluster == "" || cluster == m.node.ClusterID() {
				return
			}
			if _, again := logged.LoadOrStore(cluster, true); again {
				return
			}
			m.logger.Error("a --join address belongs to another cluster; this node stays in the one of its data folder: "+claim.TwoClustersAdvice,
				"address", address, "its_cluster", cluster, "own_cluster", m.node.ClusterID(), "dir", m.dir.dataDir())
		})
	}
	work.Wait()
}

// clusterAt probes an address until it names its cluster, which a rejected handshake does too. It
// returns "" if the group closes first. A broker that is in no cluster yet may bootstrap one a
// moment later.
func (m *Group) clusterAt(address string) string {
	backoff := syncutil.Backoff{Min: maxRetry, Max: maxForeignProbePause}
	for {
		if a := m.probe(address); a.Peer.Incarnation != 0 && a.Peer.Cluster != "" {
			return a.Peer.Cluster
		}
		select {
		case <-time.After(backoff.Next()):
		case <-m.ctx.Done():
			return ""
		}
	}
}

// describeFailures lists the probes that failed, with their errors.
func describeFailures(results []claim.Probe) string {
	var lines []string
	for _, a := range results {
		if a.Err != nil {
			lines = append(lines, fmt.Sprintf("%s (%s)", a.Address, rpccode.Reason(a.Err)))
		}
	}
	return strings.Join(lines, ", ")
}
