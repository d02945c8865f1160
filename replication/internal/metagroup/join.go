package metagroup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/rpccode"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/replication/metadata"
)

// Joining, each step durable before the next:
//
//	1 the cluster's leader has registered this node and its incarnation
//	2 empty DATA/metadata, stamped with node, incarnation and cluster
//	      Up to here node.json says "not a member": the next start removes DATA/metadata and
//	      joins again, with the same incarnation. Raft has not run yet, so there is nothing
//	      that this disk could have forgotten.
//	3 node.json: cluster, member
//	4 Raft runs and announces that; the leader adds it as a non-voter, and promotes it when it
//	  has caught up, up to five voters
//
// A member that lost DATA/metadata, or whose whole disk is an old copy, has forgotten votes and
// acknowledgments of its incarnation. It takes a new incarnation (reincarnate), which may join its
// cluster but never bootstraps one.

// registration returns the command that registers this process.
func (m *Group) registration() *metadata.RegisterBroker {
	rpc, kafka := m.addresses.advertised()
	return &metadata.RegisterBroker{Node: m.node.ID(), Incarnation: m.node.Incarnation(), Start: m.node.Starts(), Session: m.Session(),
		RPCAddress: rpc, KafkaAddress: kafka, Rack: m.config.Rack, Version: m.config.Version}
}

// askToJoin sends this node's registration to a member, and returns the response.
func (m *Group) askToJoin(address string, command []byte) (transport.Peer, []byte, error) {
	timeout := m.disk.stretch(timing.MajorityCall + claim.HelloTimeout)
	ctx, cancel := context.WithTimeout(m.ctx, timeout)
	defer cancel()

	peer, reply, err := m.config.Mux.CallAddress(ctx, address, transport.MethodJoin, []byte{joinDirect}, command)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		// A node that is no member knows nothing of the cluster's disks, so its next attempt waits longer.
		m.disk.writes.notePeers(timeout / writesPerAttempt)
	}
	return peer, reply, err
}

// joinVia asks members of the cluster, one at a time, to admit this node, and starts Raft once one
// has. It reports whether the node has joined; if not, the caller retries.
func (m *Group) joinVia(d decision) (bool, error) {
	command, err := m.View().EncodeCommand(metadata.Origin{}, m.registration())
	if err != nil {
		return false, err
	}
	reasons := d.reasons
	for _, member := range d.via {
		address := member.Address
		peer, reply, err := m.askToJoin(address, command)
		var result metadata.Result
		if err == nil {
			result, err = metadata.DecodeResult(reply)
		}
		if err == nil && peer.Cluster != d.cluster {
			err = fmt.Errorf("it belongs to cluster %s now", peer.Cluster)
		}
		if err != nil {
			reasons = append(reasons, fmt.Sprintf("%s: %s", address, rpccode.Reason(err)))
			continue
		}
		if err := m.guard.CheckResult(result); err != nil {
			return false, err
		}
		if result.Err() == nil {
			return true, m.becomeMember(d)
		}
		// the leader's decision, whichever member was asked
		if result.Code == metadata.DuplicateNode {
			m.waiting.set("%s", rejectionText(result))
			m.guard.YieldToOwner(d.via, result)
			return false, nil
		}
		reasons = append(reasons, fmt.Sprintf("%s: %s", address, rejectionText(result)))
	}
	m.waiting.set("joining cluster %s: %s", d.cluster, strings.Join(reasons, "; "))
	return false, nil
}

// waitAsSecond keeps a node that has yielded its id from joining, until Close.
func (m *Group) waitAsSecond(evidence string) error {
	for {
		m.waiting.set("%s", cmp.Or(m.guard.RestartReason(), evidence+": "+claim.IDTakenAdvice))
		m.guard.WatchOwner(m.probeAll(m.addresses.known()))
		if err := m.pause(checkInterval); err != nil {
			return err
		}
	}
}

// rejectionText describes a rejected registration and what to do about it.
func rejectionText(r metadata.Result) string {
	if r.Code == metadata.DuplicateNode {
		return r.Detail + ": " + claim.IDTakenAdvice
	}
	return r.Err().Error()
}

// becomeMember creates this node's empty stores, records the membership and starts Raft.
func (m *Group) becomeMember(d decision) error {
	stores, err := m.dir.create(d.cluster, 0)
	if err != nil {
		return err
	}
	var peers []datadir.Peer
	for _, a := range d.via {
		peers = append(peers, datadir.Peer{Node: a.Peer.Node, Incarnation: a.Peer.Incarnation, Address: a.Address})
	}
	if err := m.node.BecomeMember(d.cluster, peers); err != nil {
		return errors.Join(fmt.Errorf("join cluster %s: %w", d.cluster, err), stores.Close())
	}
	m.dialPeers(nil) // not earlier: a connection that names no cluster would be closed
	m.logger.Info("joined a cluster", "cluster", d.cluster, "incarnation", m.node.Incarnation())
	return m.startInstance(stores)
}

// register registers this process with the group, and returns when this node's own view has the
// registration.
func (m *Group) register() error {
	defer m.waiting.clear()
	if err := m.writePatiently("this start cannot be noted on the disk", nil, m.node.UseStart); err != nil {
		return err
	}
	moved := make(chan struct{}, 1)
	defer m.leaderWatchers.Watch(moved)()
	backoff := syncutil.Backoff{Min: minRetry, Max: maxRetry}
	for {
		if err := m.guard.CheckStanding(); err != nil {
			return err
		}

		result, err := m.registerOnce()
		if err == nil {
			if err := m.guard.CheckResult(result); err != nil {
				return err
			}
			if result.Err() == nil && m.awaitRegistration() == nil {
				return nil
			}
		}
		if replaced := cmp.Or(m.guard.CheckOwner(), m.guard.CheckRefusals(err)); replaced != nil {
			return replaced
		}

		switch {
		case err == nil && result.Err() != nil:
			m.waiting.set("registering with cluster %s: %s", m.node.ClusterID(), rejectionText(result))
		case err != nil && len(m.knownVoters()) == 0:
			// The error would say that it knows no leader, although the group may have one.
			m.waiting.set("%s", m.quorumStatus())
		case err != nil:
			m.waiting.set("%s (%s)", m.quorumStatus(), rpccode.Reason(err))
		}
		select {
		case <-time.After(backoff.Next()):
		case <-moved:
		case err := <-m.guard.KeptOut():
			// The view can make the broker serve before the response to its registration arrives.
			return err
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
	ctx, cancel := context.WithTimeout(m.ctx, m.disk.stretch(timing.MajorityCall+claim.HelloTimeout))
	defer cancel()
	return m.attempt(ctx, command)
}

// awaitRegistration waits up to timing.MajorityCall for the view to have this process's registration.
func (m *Group) awaitRegistration() error {
	ctx, cancel := context.WithTimeout(m.ctx, m.disk.stretch(timing.MajorityCall))
	defer cancel()
	return m.WaitView(ctx, m.registeredIn)
}

// registeredIn reports whether a view has the registration of this process.
func (m *Group) registeredIn(view *metadata.View) bool {
	return view.HasSession(m.node.ID(), m.Session())
}

// raiseCounter raises the counter on the disk, and reports whether it has.
func (m *Group) raiseCounter() bool {
	if !m.registeredIn(m.View()) {
		return false // the cluster has not accepted this start
	}

	err := m.node.RaiseStarts()
	switch {
	case diskerr.Transient(err):
		m.logger.Debug("the start counter was not raised", "err", err)
	case err != nil:
		m.config.Fatal(fmt.Errorf("metadata group: %w", err))
	}
	return err == nil
}

// registerCounter registers this process again, with the counter's present value.
func (m *Group) registerCounter() {
	result, err := m.registerOnce()
	if err != nil || result.Err() != nil {
		m.logger.Debug("hourly registration", "err", errors.Join(err, result.Err()))
	}
}
