package metagroup

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/syncutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
)

// errStaleDisk means that the disk does not hold what its incarnation has promised the cluster, or
// that the cluster has replaced the incarnation.
var errStaleDisk = errors.New("this disk is not what the cluster knows it as")

// soleVoterWait is how long a node whose stores list it as the only voter waits for a response from
// the brokers that it knows.
const soleVoterWait = 3 * time.Second

// checkDiskWithPeers asks the known brokers whether this disk is an old copy, before Raft runs on
// it: an old copy would vote and acknowledge as if it still had what it lost. One member's response
// is enough. Without any there is no quorum anyway, unless this node is the only voter. Such a node
// starts when all peers have responded that they are not members, or after soleVoterWait.
func (m *Group) checkDiskWithPeers(stores datadir.MetaStores) error {
	defer m.clearWaiting()
	voters, err := m.storedVoters(stores)
	if err != nil {
		return err
	}
	m.diskVoters.Store(&voters)
	own, began := m.node.Identity(), time.Now()
	alone := len(voters) == 1 && voters[0] == m.serverID()
	backoff := syncutil.Backoff{Min: minProbePause, Max: maxProbePause}
	for {
		results := m.probeAll(m.knownAddresses())
		silent, heard := 0, false
		for _, a := range results { // all: a peer that has just started may know less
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
		if slices.ContainsFunc(results, func(a probeResult) bool { return tlsRejection(a.err) != "" }) {
			m.setWaiting("no member answers: %s", describeFailures(results)) // the status would repeat it
		} else {
			m.setWaiting("%s; no member answers: %s", m.quorumStatus(), describeFailures(results))
		}
		if err := m.pause(backoff.Next()); err != nil {
			return err
		}
	}
}

// checkRollback returns errStaleDisk if a peer's response shows this disk to be an old copy. This
// start raised the start counter before anything else, so an intact disk is above every registered
// value.
func (m *Group) checkRollback(a probeResult) error {
	if err := m.checkRetired(a.err); err != nil {
		return err
	}
	known := a.hello.Receiver
	switch {
	case a.err != nil || known == nil || a.peer.Cluster != m.node.ClusterID() || a.peer.Node == m.node.ID():
		return nil
	case known.Replaced:
		return fmt.Errorf("%w: incarnation %s was replaced", errStaleDisk, m.node.Incarnation())
	case metadata.Incarnation(known.Incarnation) == m.node.Incarnation() && known.Starts >= m.node.Starts():
		return fmt.Errorf("%w: node %d at %s has seen start %d of it, and this is start %d: the disk is an old copy", errStaleDisk, a.peer.Node, a.address, known.Starts, m.node.Starts())
	}
	return nil
}

// detectRollback detects an old copy of the disk while Raft already runs on it. On a copy from
// before the cluster grew, this node is the only voter and knows no peer, so it had none to ask.
// The peers that know better send a hello as soon as they are connected.
func (m *Group) detectRollback(peer transport.Peer, theirs peerHello) {
	own, starts, known := m.node.Incarnation(), m.node.Starts(), theirs.Receiver
	if known == nil || metadata.Incarnation(known.Incarnation) != own || m.current() == nil {
		return
	}
	other := known.Session != 0 && uint64(known.Session) != m.session.Load()
	if known.Starts < starts || known.Starts == starts && !other {
		return
	}
	if len(m.node.KnownPeers()) == 0 { // the next start has to find the cluster
		if err := m.node.SetPeers([]datadir.Peer{{Node: peer.Node, Incarnation: peer.Incarnation, Address: theirs.Address}}); err != nil {
			m.logger.Warn("the address of a broker is not saved", "peer", peer.Node, "err", err)
		}
	}
	m.requestReincarnation(own, fmt.Errorf("%w: node %d has seen start %d of it by another process, and this is start %d: the disk is an old copy", errStaleDisk, peer.Node, known.Starts, starts))
}

// checkRetired returns errStaleDisk if err is a peer's rejection of the current incarnation as
// replaced. A stale connection status may still hold the rejection of an earlier incarnation, which
// says nothing about this one.
func (m *Group) checkRetired(err error) error {
	var rejected *transport.RefusedError
	if errors.As(err, &rejected) && rejected.ByPeer && rejected.Reason == transport.RefusedRetired && rejected.Own.Incarnation == m.node.Incarnation() {
		return fmt.Errorf("%w: %s", errStaleDisk, rejected.Text)
	}
	return nil
}

// checkRegistrationResult returns errStaleDisk if a registration was rejected because the disk is
// retired or rolled back.
func (m *Group) checkRegistrationResult(r metadata.Result) error {
	if r.Code == metadata.Retired || r.Code == metadata.RolledBack {
		return fmt.Errorf("%w: %s", errStaleDisk, r.Detail)
	}
	return nil
}

// rejectedAsReplaced returns errStaleDisk if err or a peer's last handshake rejects this
// incarnation as replaced. No other message can reach the node then, not even the result of a
// registration.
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

// retiredCheckInterval is how often a broker checks whether its peers reject it as replaced. A
// forced recovery may have retired it while it was down, and the peers now follow another log.
const retiredCheckInterval = time.Second

// watchIncarnation returns an error once the cluster has replaced this disk.
func (m *Group) watchIncarnation() error {
	tick := time.NewTicker(retiredCheckInterval)
	defer tick.Stop()
	for {
		select {
		case r := <-m.replaced:
			if r.incarnation == m.node.Incarnation() {
				return r.err
			}
			if err := m.register(); err != nil {
				return err
			}
		case <-tick.C:
			err := m.rejectedAsReplaced(nil)
			if err == nil && m.registrationOutdated() {
				err = m.register()
			}
			if err != nil {
				return err
			}
		case <-m.ctx.Done():
			return m.ctx.Err()
		}
	}
}

// replacement reports that the cluster has replaced an incarnation of this disk; err says how that
// was detected. The disk may have a newer incarnation by the time run receives it.
type replacement struct {
	incarnation metadata.Incarnation
	err         error
}

// checkOwnRegistration requests a new incarnation if another disk has taken over this node's id.
func (m *Group) checkOwnRegistration(own *metadata.Broker) {
	if incarnation := m.node.Incarnation(); slices.Contains(own.Retired, incarnation) {
		m.requestReincarnation(incarnation, fmt.Errorf("%w: node id %d was taken over by the broker at %s (incarnation %s)", errStaleDisk, own.Node, own.RPCAddress, own.Incarnation))
	}
}

// requestReincarnation tells run that an incarnation of this disk is stale. It does not block.
func (m *Group) requestReincarnation(incarnation metadata.Incarnation, err error) {
	select {
	case m.replaced <- replacement{incarnation, err}:
	default:
	}
}

// reincarnate quarantines the disk's metadata stores and then draws a new incarnation. A crash in
// between leaves a member without DATA/metadata, which comes here again.
func (m *Group) reincarnate() error {
	if err := m.stopInstance(); err != nil {
		m.logger.Debug("stop the metadata group", "err", err)
	}
	if err := m.quarantineStores(); err != nil {
		return fmt.Errorf("set the metadata folder aside: %w", err)
	}
	m.session.Store(newSession())
	// running replicas still act for the old incarnation, and joining may take long
	defer m.watchers.Notify()
	return m.node.Reincarnate()
}
