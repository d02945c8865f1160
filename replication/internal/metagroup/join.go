package metagroup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"strings"
	"time"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
)

// Joining, each step durable before the next:
//
//	1 the cluster's leader has registered this node and its incarnation
//	2 empty DATA/metadata, named after node, incarnation and cluster
//	      until here node.json says "no member": the next start removes
//	      DATA/metadata and joins again, with the same incarnation. Raft has not
//	      run yet, so there is nothing that this disk could have forgotten.
//	3 node.json: cluster, member
//	4 raft runs; it says so, the leader takes it in without a vote, and gives it
//	  one, up to five, when it has caught up
//
// A member whose DATA/metadata is lost, or whose whole disk is an old copy, has
// forgotten votes and acknowledgements of its incarnation. It becomes another
// disk (reincarnate): that one may join its cluster, and found none.

// errStaleDisk is a disk that is not the one that the cluster knows by its
// incarnation.
var errStaleDisk = errors.New("this disk is not what the cluster knows it as")

// aliveTimeout is how long the leader waits for the present owner of a node id.
const aliveTimeout = time.Second

// registration is this process as the metadata should have it.
func (m *Group) registration() *metadata.RegisterBroker {
	rpc, kafka := m.advertised()
	return &metadata.RegisterBroker{Node: m.node.ID(), Incarnation: m.node.Incarnation(), Start: m.node.Starts(), Session: m.session.Load(),
		RPCAddress: rpc, KafkaAddress: kafka, Rack: m.config.Rack, Version: m.config.Version}
}

// openMember opens the stores of a member. It runs raft at once if this node has
// never seen another broker, nor been told of one; else a peer is asked first, see checkDiskWithPeers.
func (m *Group) openMember() (startState, error) {
	stores, err := m.openStores()
	if errors.Is(err, errStaleDisk) {
		return startState{lost: err}, nil
	}
	if err != nil {
		return startState{}, err
	}
	if len(m.knownAddresses()) > 0 { // a copy of the disk may be older than the first peer
		return startState{stores: stores}, nil
	}
	return startState{}, m.startInstance(stores)
}

// soleVoterWait is how long a node that is the only voter on its disk waits for
// an answer of the brokers that it has met.
const soleVoterWait = 3 * time.Second

// checkDiskWithPeers asks the brokers that this node knew whether its disk is an old
// copy, before raft runs on it: an old copy would vote and acknowledge as if it
// remembered what it has lost. One answer of a member is enough; without any there
// is no quorum in any case, unless this node is the only voter. That one starts
// when all have answered that they are no members, or are silent for a while.
func (m *Group) checkDiskWithPeers(stores datadir.MetaStores) error {
	defer m.clearWaiting()
	voters, err := m.storedVoters(stores)
	if err != nil {
		return err
	}
	m.diskVoters.Store(&voters)
	own, began := m.node.Identity(), time.Now()
	alone := len(voters) == 1 && voters[0] == m.serverID()
	for pause := minProbePause; ; pause = min(2*pause, maxProbePause) {
		answers := m.probeAll(m.knownAddresses())
		silent, heard := 0, false
		for _, a := range answers { // all: who has just started itself knows less than another
			if err := m.checkRollback(a); err != nil {
				return err
			}
			heard = heard || a.err == nil && a.peer.Cluster == own.Cluster && a.peer.Node != own.Node
			if a.err != nil {
				silent++
			}
		}
		if heard {
			return nil
		}
		if alone && (silent == 0 || time.Since(began) > soleVoterWait) {
			return nil
		}
		m.setWaiting("%s; no member answers: %s", m.quorumStatus(), describeFailures(answers))
		if err := m.pause(pause); err != nil {
			return err
		}
	}
}

// checkRollback decides by a peer's answer whether this disk is an old copy. The start
// counter was raised on this disk before anything else, so an honest disk is
// above whatever was registered.
func (m *Group) checkRollback(a probeResult) error {
	if err := m.checkRetired(a.err); err != nil {
		return err
	}
	you := a.hello.Receiver
	switch {
	case a.err != nil || you == nil || a.peer.Cluster != m.node.ClusterID() || a.peer.Node == m.node.ID():
		return nil
	case you.Replaced:
		return fmt.Errorf("%w: incarnation %s was replaced", errStaleDisk, m.node.Incarnation())
	case metadata.Incarnation(you.Incarnation) == m.node.Incarnation() && you.Starts >= m.node.Starts():
		return fmt.Errorf("%w: node %d at %s has seen start %d of it, and this is start %d: the disk is an old copy", errStaleDisk, a.peer.Node, a.address, you.Starts, m.node.Starts())
	}
	return nil
}

// detectRollback finds out that this disk is an old copy while raft runs on it. On one from before
// the cluster grew this node is the only voter and has met nobody, so that it could ask nobody
// either. Those who know it better introduce themselves as soon as they are connected.
func (m *Group) detectRollback(peer transport.Peer, theirs peerHello) {
	own, starts, you := m.node.Incarnation(), m.node.Starts(), theirs.Receiver
	if you == nil || metadata.Incarnation(you.Incarnation) != own || m.current() == nil {
		return
	}
	other := you.Session != 0 && uint64(you.Session) != m.session.Load()
	if you.Starts < starts || you.Starts == starts && !other {
		return
	}
	if len(m.node.KnownPeers()) == 0 { // the next start has to find the cluster
		if err := m.node.SetPeers([]datadir.Peer{{Node: peer.Node, Incarnation: peer.Incarnation, Address: theirs.Address}}); err != nil {
			m.logger.Warn("the address of a broker is not saved", "peer", peer.Node, "err", err)
		}
	}
	m.requestReincarnation(own, fmt.Errorf("%w: node %d has seen start %d of it by another process, and this is start %d: the disk is an old copy", errStaleDisk, peer.Node, you.Starts, starts))
}

// checkRetired is errStaleDisk if a peer has refused this very incarnation as replaced.
// What it refused while this disk was another one, which an old status may still
// say, is no news of the present one.
func (m *Group) checkRetired(err error) error {
	var refused *transport.RefusedError
	if errors.As(err, &refused) && refused.ByPeer && refused.Reason == transport.RefusedRetired && refused.Own.Incarnation == m.node.Incarnation() {
		return fmt.Errorf("%w: %s", errStaleDisk, refused.Text)
	}
	return nil
}

// describeFailures lists what the addresses said.
func describeFailures(answers []probeResult) string {
	var lines []string
	for _, a := range answers {
		if a.err != nil {
			lines = append(lines, fmt.Sprintf("%s (%s)", a.address, Brief(a.err)))
		}
	}
	return strings.Join(lines, ", ")
}

// Brief is an error in the words of what caused it, for a line that names the
// address and the occasion itself.
func Brief(err error) string {
	var remote *transport.RemoteError
	var refused *transport.RefusedError
	var network *net.OpError
	switch {
	case errors.As(err, &remote):
		return remote.Message
	case errors.As(err, &refused):
		return refused.Text
	case errors.As(err, &network):
		return network.Err.Error()
	case errors.Is(err, context.DeadlineExceeded):
		return "timed out"
	}
	return err.Error()
}

// joinVia asks members of the cluster, one after the other, to take this node in,
// and starts its instance when one has done it. false: not yet.
func (m *Group) joinVia(d decision) (bool, error) {
	command, err := m.View().EncodeCommand(metadata.Origin{}, m.registration())
	if err != nil {
		return false, err
	}
	trouble := d.reasons
	for _, member := range d.via {
		address := member.address
		ctx, cancel := context.WithTimeout(m.ctx, attemptTimeout+aliveTimeout)
		peer, reply, err := m.config.Mux.CallAddress(ctx, address, transport.MethodJoin, []byte{joinDirect}, command)
		cancel()
		var result metadata.Result
		if err == nil {
			result, err = metadata.DecodeResult(reply)
		}
		if err == nil && peer.Cluster != d.cluster {
			err = fmt.Errorf("it belongs to cluster %s now", peer.Cluster)
		}
		if err != nil {
			trouble = append(trouble, fmt.Sprintf("%s: %s", address, Brief(err)))
			continue
		}
		if err := m.checkRegistrationResult(result); err != nil {
			return false, err
		}
		if result.Err() == nil {
			return true, m.becomeMember(d)
		}
		if result.Code == metadata.DuplicateNode { // says the leader, whoever was asked
			m.setWaiting("%s", rejectionText(result))
			return false, nil
		}
		trouble = append(trouble, fmt.Sprintf("%s: %s", address, rejectionText(result)))
	}
	m.setWaiting("joining cluster %s: %s", d.cluster, strings.Join(trouble, "; "))
	return false, nil
}

// rejectionText is a refusal with what to do about it.
func rejectionText(r metadata.Result) string {
	if r.Code == metadata.DuplicateNode {
		return r.Detail + ": give this broker another --node-id"
	}
	return r.Err().Error()
}

// checkRegistrationResult is errStaleDisk if a registration was refused for what the disk is.
func (m *Group) checkRegistrationResult(r metadata.Result) error {
	if r.Code == metadata.Retired || r.Code == metadata.RolledBack {
		return fmt.Errorf("%w: %s", errStaleDisk, r.Detail)
	}
	return nil
}

// BecomeMember makes this node's empty part of the group and runs it.
func (m *Group) becomeMember(d decision) error {
	stores, err := m.createStores(d.cluster, 0)
	if err != nil {
		return err
	}
	var peers []datadir.Peer
	for _, a := range d.via {
		peers = append(peers, datadir.Peer{Node: a.peer.Node, Incarnation: a.peer.Incarnation, Address: a.address})
	}
	if err := m.node.BecomeMember(d.cluster, peers); err != nil {
		return errors.Join(fmt.Errorf("join cluster %s: %w", d.cluster, err), stores.Close())
	}
	for _, p := range peers { // only now: a connection that names no cluster would be closed again
		m.config.Mux.SetAddress(p.Node, p.Address)
	}
	m.logger.Info("joined a cluster", "cluster", d.cluster, "incarnation", m.node.Incarnation())
	return m.startInstance(stores)
}

// register makes this process known to the group and returns when this node's own
// view has it.
func (m *Group) register() error {
	defer m.clearWaiting()
	if err := m.useStart(); err != nil {
		return err
	}
	moved := make(chan struct{}, 1)
	defer m.leaderWatchers.Watch(moved)()
	for pause := minRetry; ; pause = min(2*pause, maxRetry) {
		result, err := m.registerOnce()
		if err == nil {
			if err := m.checkRegistrationResult(result); err != nil {
				return err
			}
			if result.Err() == nil && m.awaitRegistration() == nil {
				return nil
			}
		}
		select {
		case r := <-m.replaced:
			if r.incarnation == m.node.Incarnation() {
				return r.err
			}
		default:
		}
		switch {
		case m.rejectedAsReplaced(err) != nil:
			return m.rejectedAsReplaced(err)
		case err == nil && result.Err() != nil:
			m.setWaiting("registering with cluster %s: %s", m.node.ClusterID(), rejectionText(result))
		case err != nil:
			m.setWaiting("%s (%s)", m.quorumStatus(), Brief(err))
		}
		select {
		case <-time.After(pause):
		case <-moved:
		case <-m.ctx.Done():
			return m.ctx.Err()
		}
	}
}

func (m *Group) registerOnce() (metadata.Result, error) {
	command, err := m.View().EncodeCommand(metadata.Origin{}, m.registration())
	if err != nil {
		return metadata.Result{}, err
	}
	ctx, cancel := context.WithTimeout(m.ctx, attemptTimeout+aliveTimeout)
	defer cancel()
	return m.attempt(ctx, command)
}

// awaitRegistration waits until the view has this process.
func (m *Group) awaitRegistration() error {
	ctx, cancel := context.WithTimeout(m.ctx, attemptTimeout)
	defer cancel()
	return m.WaitView(ctx, m.registeredIn)
}

// registeredIn reports whether a view has the registration of this process.
func (m *Group) registeredIn(view *metadata.View) bool {
	return view.HasSession(m.node.ID(), m.session.Load())
}

// rejectedAsReplaced is errStaleDisk if a peer's handshake refuses this incarnation
// as replaced: then nothing else can reach it, not even the registration.
func (m *Group) rejectedAsReplaced(err error) error {
	causes := []error{err}
	for _, p := range m.node.KnownPeers() {
		if status, ok := m.config.Mux.Status(p.Node); ok {
			causes = append(causes, status.Err)
		}
	}
	for _, cause := range causes {
		if err := m.checkRetired(cause); err != nil {
			return err
		}
	}
	return nil
}

// reincarnate makes this disk another one: what it has of the metadata group is
// set aside, then a new incarnation is drawn. A crash in between leaves a member
// without DATA/metadata, which comes here again.
func (m *Group) reincarnate() error {
	if err := m.stopInstance(); err != nil {
		m.logger.Debug("stop the metadata group", "err", err)
	}
	if err := m.SetAside(); err != nil {
		return fmt.Errorf("set the metadata folder aside: %w", err)
	}
	m.session.Store(newSession())
	defer m.watchers.Notify() // replicas that run speak for the old one, and joining may take long
	return m.node.Reincarnate()
}

// SetAside moves DATA/metadata to DATA/quarantine; nothing is deleted.
func (m *Group) SetAside() error {
	fsys := m.config.FS
	if _, err := fsys.Stat(m.config.Dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	name := fmt.Sprintf("metadata-%s-%016x", m.node.Incarnation(), m.session.Load())
	return datadir.Quarantine(fsys, m.config.Dir, filepath.Join(m.dataDir(), "quarantine", name))
}

// The first byte of a request to be taken in: whether a member has passed it on.
const (
	joinDirect  = 0
	joinRelayed = 1
)

// handleJoin answers a node that wants to be taken in, or a member that passes
// its request on to the leader.
func (m *Group) handleJoin(r *transport.Request) {
	m.serve(r, func(ctx context.Context, body []byte) ([]byte, error) { return m.serveJoin(ctx, r.Peer, body) })
}

func (m *Group) serveJoin(ctx context.Context, peer transport.Peer, body []byte) ([]byte, error) {
	if len(body) < 1 || body[0] > joinRelayed {
		return nil, &transport.RemoteError{Code: transport.CodeBadRequest, Message: "a malformed request to join"}
	}
	relayed, command := body[0] == joinRelayed, body[1:]
	_, cmd, _, err := metadata.DecodeCommand(command)
	newcomer, ok := cmd.(*metadata.RegisterBroker)
	switch {
	case err != nil || !ok:
		return nil, &transport.RemoteError{Code: transport.CodeBadRequest, Message: "a request to join that registers no broker"}
	case !relayed && (newcomer.Node != peer.Node || newcomer.Incarnation != peer.Incarnation):
		return nil, &transport.RemoteError{Code: transport.CodeBadRequest, Message: fmt.Sprintf("node %d asks to take node %d in", peer.Node, newcomer.Node)}
	}
	leader, known := m.liveLeader()
	switch {
	case !known:
		return nil, m.notLeader()
	case leader == m.node.ID():
		return m.applyChange(ctx, transport.Peer{Node: newcomer.Node, Incarnation: newcomer.Incarnation}, command)
	case relayed:
		return nil, m.notLeader()
	}
	return m.config.Mux.Call(ctx, leader, transport.Control, transport.MethodJoin, []byte{joinRelayed}, command)
}

// admit registers a broker, as the leader. An incarnation that is new for its
// node id takes that over only if the present owner is dead: not connected to
// this node, and not at its address. A wiped disk's broker answers at the address
// of its former self, as somebody else.
func (m *Group) admit(ctx context.Context, in *instance, r *metadata.RegisterBroker) ([]byte, error) {
	if err := m.View().TargetLevel().CheckVersion(r.Node, r.Version); err != nil {
		return encodeRefusal(err) // the broker retries for ever, which must not fill the log
	}
	r.Replaces = 0
	if owner, ok := m.View().Broker(r.Node); ok && owner.Incarnation != r.Incarnation {
		if m.alive(ctx, owner) {
			return metadata.EncodeResult(metadata.Result{Code: metadata.DuplicateNode,
				Detail: fmt.Sprintf("node id %d belongs to the running broker at %s", r.Node, owner.RPCAddress)}), nil
		}
		r.Replaces = owner.Incarnation
	}
	command, err := m.View().EncodeCommand(metadata.Origin{}, r)
	if err != nil {
		return nil, err
	}
	if err := m.registering.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer m.registering.Release(1)
	result, err := m.apply(ctx, in, command)
	if err != nil {
		return nil, err
	}
	return metadata.EncodeResult(result), nil
}

// alive reports whether this incarnation of a broker runs.
func (m *Group) alive(ctx context.Context, b *metadata.Broker) bool {
	if b.Node == m.node.ID() || m.connected(brokerID(b)) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, aliveTimeout)
	defer cancel()
	own, err := m.encodeHello(b.Node, b.Incarnation)
	if err != nil {
		return false
	}
	// The handshake alone tells; a refusal is an answer too.
	peer, _, _ := m.config.Mux.CallAddress(ctx, b.RPCAddress, transport.MethodFounding, own)
	return peer.Node == b.Node && peer.Incarnation == b.Incarnation
}
