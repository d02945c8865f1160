package metagroup

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/network/rpccode"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
)

// A node with an empty disk probes every address of its --join list in rounds, and decide applies the
// rule of docs/internals/metadata.md#bootstrap. So an initial broker that lost its disk finds its cluster
// and joins it. Two of three that lost theirs find the third, and wait for a quorum that will not come.
//
// The steps of the bootstrapping node, each durable before the next, and what a crash leaves:
//
//	1 empty DATA/metadata, stamped with node, incarnation and cluster
//	2 its log with one entry: this node is the only voter
//	      Up to here node.json says "not a member": the next start removes DATA/metadata
//	      and probes again. No other node has seen the cluster id.
//	3 node.json: cluster, member
//	      From here on the next start is that of a member: the only voter elects itself and,
//	      as leader, writes the cluster id as the first command unless the log has it already.
//	      Only now do handshakes carry the id.
//	4 Raft runs; metadata.BootstrapCluster is applied; the others are admitted.
//
// That command also carries the number of initial brokers, which the stores' identity keeps until then.
// The cluster is bootstrapping (View.Bootstrapping) until that many have registered and vote.
// No broker is ready meanwhile, so no topic is left with too few replicas for good because it was
// created before the second broker joined. The leader then ends the bootstrap with a command of its
// own (endBootstrap).

// decision is what a node with an empty disk does next.
type decision struct {
	bootstrap bool          // bootstrap a cluster
	count     int           // of this many brokers,
	cluster   string        // or join this cluster
	via       []claim.Probe // through these members,
	reasons   []string      // or wait, for these reasons
	soon      bool          // the only reason is that another node is about to bootstrap
}

// decide applies the bootstrap rule to one round of probes. without is an address that need
// not respond, or empty.
func decide(self transport.Identity, list []string, without string, results []claim.Probe) decision {
	if d, ok := decideJoin(self, results); ok {
		return d
	}
	if self.Cluster != "" {
		reasons := []string{fmt.Sprintf("no broker of cluster %s answers at %s", self.Cluster, strings.Join(list, ", "))}
		for _, a := range results {
			if text := tlsRejection(a.Err); text != "" {
				reasons = append(reasons, a.Address+": "+text)
			}
		}
		return decision{reasons: reasons}
	}
	var reasons []string
	ids := map[metadata.NodeID]claim.Probe{}
	met := false
	for _, a := range results {
		if a.Err == nil && a.Peer == self {
			met = true
		}
		if problem := checkBootstrapPeer(self, list, without, a, ids); problem != "" {
			reasons = append(reasons, problem)
		}
	}
	if !met && !slices.ContainsFunc(results, unidentified) { // that may be its own
		reasons = append(reasons, "none of the --join addresses is this node itself (node "+fmt.Sprint(self.Node)+"): to found a cluster, the list must hold its own --rpc-addr or --rpc-advertise")
	}
	if len(reasons) > 0 {
		return decision{reasons: reasons}
	}
	lowest := self.Node
	for id := range ids {
		lowest = min(lowest, id)
	}
	if lowest == self.Node {
		return decision{bootstrap: true, count: len(ids)}
	}
	return decision{soon: true, reasons: []string{fmt.Sprintf("node %d at %s founds the cluster", lowest, ids[lowest].Address)}}
}

// decideJoin looks for an existing cluster among the results, rejected handshakes included.
func decideJoin(self transport.Identity, results []claim.Probe) (decision, bool) {
	var d decision
	for _, a := range results {
		cluster := a.Peer.Cluster
		if cluster == "" || a.Peer.Node == self.Node && a.Peer.Incarnation == self.Incarnation {
			continue
		}
		if self.Cluster != "" && cluster != self.Cluster {
			d.reasons = append(d.reasons, fmt.Sprintf("node %d at %s belongs to cluster %s, this node to cluster %s", a.Peer.Node, a.Address, cluster, self.Cluster))
			continue
		}
		if d.cluster != "" && d.cluster != cluster {
			return decision{reasons: []string{fmt.Sprintf("%s belongs to cluster %s, another address of --join to cluster %s", a.Address, cluster, d.cluster)}}, true
		}
		d.cluster = cluster
		switch {
		case a.Err != nil:
			d.reasons = append(d.reasons, fmt.Sprintf("%s: %s", a.Address, rpccode.Reason(a.Err)))
		case a.Hello.Member:
			d.via = append(d.via, a)
		}
	}
	if d.cluster == "" {
		return decision{reasons: d.reasons}, len(d.reasons) > 0
	}
	if len(d.via) == 0 {
		d.reasons = append(d.reasons, fmt.Sprintf("no member of cluster %s lets this node ask", d.cluster))
		d.cluster = ""
	}
	return d, true
}

// checkBootstrapPeer returns why the probed node prevents a bootstrap, or "". It adds a suitable
// node to ids.
func checkBootstrapPeer(self transport.Identity, list []string, without string, a claim.Probe, ids map[metadata.NodeID]claim.Probe) string {
	if a.Err != nil {
		var rejected *transport.RefusedError
		if errors.As(a.Err, &rejected) {
			return fmt.Sprintf("%s: %s", a.Address, rejected.Text)
		}
		if a.Address == without {
			return ""
		}
		if unresolved(a) {
			return fmt.Sprintf("%s does not resolve yet (%s)", a.Address, rpccode.Reason(a.Err))
		}
		if errors.Is(a.Err, transport.ErrNoHandshake) {
			return fmt.Sprintf("%s does not answer, though it accepts connections: it may be a Kafka or HTTP port, and --join takes the port of --rpc-addr", a.Address)
		}
		return fmt.Sprintf("%s does not answer (%s)", a.Address, rpccode.Reason(a.Err))
	}
	if a.Peer != self && !slices.Equal(a.Hello.List, list) {
		return fmt.Sprintf("node %d at %s was started with --join %s, this node with --join %s", a.Peer.Node, a.Address, orNone(a.Hello.List), orNone(list))
	}
	if other, taken := ids[a.Peer.Node]; taken && other.Peer != a.Peer {
		return fmt.Sprintf("%s and %s both have the node id %d: give one of them another --node-id", other.Address, a.Address, a.Peer.Node)
	}
	ids[a.Peer.Node] = a
	return ""
}

func orNone(list []string) string {
	if len(list) == 0 {
		return "(none)"
	}
	return strings.Join(list, ",")
}

// bootstrapOrJoin makes a node that is not a member bootstrap a cluster or join one. It returns
// when this node's Raft instance runs.
func (m *Group) bootstrapOrJoin() error {
	defer m.waiting.clear()
	backoff := syncutil.Backoff{Min: minProbePause, Max: maxRetry}
	heardOf := "" // the cluster that this process has tried to join
	for fast := fastProbePause; ; {
		d := decide(m.expectedIdentity(), m.config.Join, m.config.FoundWithout, m.probeAll(m.addresses.known()))
		if m.ctx.Err() != nil {
			return m.ctx.Err()
		}
		heardOf = cmp.Or(d.cluster, heardOf)

		switch {
		case heardOf != "" && (d.bootstrap || d.soon):
			m.waiting.set("cluster %s has answered at --join, and does not any more: check that each broker has its volume mounted; "+
				"to found a new cluster instead, restart this broker", heardOf)
		case d.bootstrap:
			return m.bootstrap(d.count)
		case d.cluster != "":
			joined, err := m.joinVia(d)
			if joined || err != nil {
				return err
			}
			if standing := m.guard.Standing(); standing.State.Final() {
				return m.waitAsSecond(standing.Evidence)
			}
		default:
			m.waiting.set("%s", strings.Join(append(d.reasons, m.expectationNotes()...), "; "))
		}
		if d.soon || d.cluster != "" {
			// Should the cluster vanish again, the pauses double from this one.
			backoff = syncutil.Backoff{Min: fast, Max: maxRetry}
			fast = min(fast+fast/4, maxRetry)
		}
		if err := m.pause(backoff.Next()); err != nil {
			return err
		}
	}
}

// expectedIdentity returns this node's identity, with the expected cluster if the disk has none.
// decide then treats an empty disk like one that has left that cluster.
func (m *Group) expectedIdentity() transport.Identity {
	self := m.node.Identity()
	if self.Cluster == "" {
		self.Cluster = m.config.ExpectCluster
	}
	return self
}

// expectationNotes tells the operator of a waiting node that its volume may be missing.
func (m *Group) expectationNotes() []string {
	if m.config.ExpectCluster == "" || m.node.ClusterID() != "" {
		return nil
	}
	return []string{fmt.Sprintf("%s holds no data, and with --expect-cluster this node founds no cluster: if its volume is not mounted, stop it, mount that, and start it again", m.dir.dataDir())}
}

// newClusterID draws a random cluster id, 22 characters like Kafka's.
func newClusterID() string {
	var b [16]byte
	rand.Read(b[:]) // never fails since Go 1.24
	return base64.RawURLEncoding.EncodeToString(b[:])
}

// bootstrap makes this node the first member of a new cluster that starts with founders brokers.
func (m *Group) bootstrap(founders int) error {
	cluster := newClusterID()
	stores, err := m.dir.create(cluster, founders)
	if err != nil {
		return err
	}
	id := m.serverID()
	only := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: id, Address: raft.ServerAddress(id)}}}
	err = raft.BootstrapCluster(m.raftConfig(id), stores, stores, stores.Snapshots(), nil, only)
	if err == nil {
		err = m.node.BecomeMember(cluster, nil)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("found a cluster: %w", err), stores.Close())
	}
	m.logger.Info("founded a cluster", "cluster", cluster, "founders", founders)
	return m.startInstance(stores)
}

// bootstrapWithout ends a bootstrap that waits for a broker which will never come
// (--found-without), even if the others have joined already. The flag may be given to any broker.
func (m *Group) bootstrapWithout() {
	if _, founding := m.View().Bootstrapping(); !founding {
		m.logger.Warn("the cluster is founded: remove --found-without, with which brokers on empty folders could found a second one")
		return
	}

	founders := max(len(m.config.Join)-1, 1)
	if founders == 1 {
		// The next command ends the bootstrap at once, before the leader would raise the level. A rejection
		// leaves that to the operator.
		_, _, _ = m.commit(m.ctx, &metadata.SetLevel{Level: highestLevel(m.config.Version)})
	}

	_, _, err := m.commit(m.ctx, &metadata.BootstrapWithout{Founders: uint32(founders)})
	switch {
	case m.ctx.Err() != nil:
	case err != nil:
		m.logger.Error("the cluster still waits for a founder", "address", m.config.FoundWithout, "err", err)
	default:
		m.logger.Info("the cluster does without a founder", "address", m.config.FoundWithout)
	}
}
