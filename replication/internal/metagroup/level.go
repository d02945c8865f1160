package metagroup

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/metagroup/floor"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/replication/metadata"
)

// Raising the cluster level (docs/internals/metadata.md#cluster-levels), and what a crash after
// each step leaves:
//
//	1 the leader checks that every broker responds and supports the level (finalize)
//	      nothing has changed
//	2 it commits SetLevel
//	      there is no way back; every broker applies the command, at the latest after its restart
//	3 each broker raises FORMAT before it publishes the view (followLevel)
//	      the next start applies the command again, and finds FORMAT raised
//	4 each broker commits ConfirmLevel (ownEntries.due)
//	      the next start sees in its view whether it has confirmed
//	5 with the last confirmation the level is in force
//
// So nothing of the new level reaches a data directory that an earlier release would still open.

// announcedVersion returns the version text with which a broker registers. A release that names
// its levels keeps them, up to the newest: tests stand in for an earlier release that way.
func announcedVersion(version string) string {
	release, highest := metadata.SplitVersion(version)
	if release == version {
		return metadata.CurrentVersion(release)
	}
	return metadata.JoinVersion(release, min(highest, metadata.NewestLevel))
}

// highestLevel returns the highest level that an announced version supports.
func highestLevel(version string) metadata.Level {
	_, highest := metadata.SplitVersion(version)
	return highest
}

// checkPeerVersion rejects the hello of a broker that lacks the cluster's level. That broker
// then waits, and logs the reason, before it runs Raft or a replica. A normal reply might tell it
// that its disk is an old copy, and it would give up its replicas although it cannot rejoin.
func (m *Group) checkPeerVersion(peer transport.Peer, version string) error {
	view := m.View()
	level := view.TargetLevel()
	if m.node.IsMember() && !m.registeredIn(view) { // the view may not have caught up yet
		level = max(level, m.node.Level())
	}
	var refusal *metadata.Refusal
	if errors.As(level.CheckVersion(peer.Node, version), &refusal) {
		return &transport.RemoteError{Code: transport.CodeBadRequest, Message: refusal.Detail}
	}
	return nil
}

// checkSetLevel rejects a SetLevel that cannot succeed before it is forwarded. The leader may run
// an earlier release, which could only respond that it does not know the command.
func (m *Group) checkSetLevel(ctx context.Context, cmd metadata.Command) error {
	set, ok := cmd.(*metadata.SetLevel)
	if !ok {
		return nil
	}
	if err := m.catchUp(ctx); err != nil {
		return err
	}
	return m.View().CheckUpgrade(set.Level, func(*metadata.Broker) bool { return true })
}

// allRegistrations is the weight of Group.registering that excludes every registration.
const allRegistrations = math.MaxInt64

// serveSetLevel handles SetLevel as the leader.
func (m *Group) serveSetLevel(ctx context.Context, in *instance, level metadata.Level) (metadata.Result, error) {
	if err := m.finalize(ctx, in, level, nil); err != nil {
		return resultOf(err)
	}
	return metadata.Result{Index: m.View().Index()}, nil
}

// finalize sets a level as the leader, if all brokers but those in without respond and support it. Even a
// rejected SetLevel in the log would stop the brokers of an earlier release, so all checks come first.
func (m *Group) finalize(ctx context.Context, in *instance, level metadata.Level, without []metadata.NodeID) error {
	silent := m.probeBrokers(ctx, level, without)
	responds := func(b *metadata.Broker) bool { return m.connected(brokerID(b)) && !silent[b.Incarnation] }
	return m.setLevel(ctx, in, level, responds, without...)
}

// resultOf returns a *metadata.Refusal as a result, and any other error as it is.
func resultOf(err error) (metadata.Result, error) {
	if refusal, ok := errors.AsType[*metadata.Refusal](err); ok {
		return metadata.Result{Code: refusal.Code, Detail: refusal.Detail}, nil
	}
	return metadata.Result{}, err
}

// probeBrokers returns the other brokers that do not state now that they support a level above the
// target. A connection alone does not tell: the broker may be frozen, or may have gone back to an
// earlier release and not have registered yet.
func (m *Group) probeBrokers(ctx context.Context, level metadata.Level, without []metadata.NodeID) map[metadata.Incarnation]bool {
	ctx, cancel := context.WithTimeout(ctx, claim.HelloTimeout)
	defer cancel()
	view, silent := m.View(), map[metadata.Incarnation]bool{}
	var mu sync.Mutex
	var probes sync.WaitGroup
	for b := range view.Brokers() {
		if b.Node == m.node.ID() || level <= view.TargetLevel() || slices.Contains(without, b.Node) {
			continue
		}
		probes.Go(func() {
			theirs, err := m.exchangeHellos(ctx, b.Node, b.Incarnation)
			mu.Lock()
			defer mu.Unlock()
			silent[b.Incarnation] = err != nil || highestLevel(theirs.Version) < level
		})
	}
	probes.Wait()
	return silent
}

// setLevel commits SetLevel as the leader, unless View.CheckUpgrade rejects the level or it is the
// target already. The barrier applies the registrations that are in the log, and the lock keeps new
// ones out until the command is there too, so each is either checked here or rejected after it.
func (m *Group) setLevel(ctx context.Context, in *instance, level metadata.Level, up func(*metadata.Broker) bool, without ...metadata.NodeID) error {
	if err := m.registering.Acquire(ctx, allRegistrations); err != nil {
		return err
	}
	defer m.registering.Release(allRegistrations)
	if err := in.await(ctx, in.raft.Barrier(m.disk.stretch(timing.MajorityCall))); err != nil {
		return m.notLeader()
	}
	view := m.View()
	if err := view.CheckUpgrade(level, up, without...); err != nil || level == view.TargetLevel() {
		return err
	}
	return m.commitOwn(ctx, in, &metadata.SetLevel{Level: level})
}

// setFirstLevel gives a new cluster its level. The leader calls it before it admits any registration, its
// own included, so a crash in between is made up for, and no broker sees the cluster below the floor.
func (m *Group) setFirstLevel(in *instance) error {
	view := m.View()
	if view.BrokerCount() > 0 {
		return nil
	}

	// The other founders may run the previous release, so bootstrapTogether chooses the final level. A
	// cluster with security switches does not wait for that: they must hold before any broker serves.
	level := highestLevel(m.config.Version)
	if view.Founders() > 0 && m.config.BootstrapSwitches == (metadata.Switches{}) {
		level = m.floor.Level()
	}

	if level > view.TargetLevel() {
		if err := m.commitOwn(m.ctx, in, &metadata.SetLevel{Level: level}); err != nil {
			return err
		}
	}
	return m.bootstrapSwitches(in)
}

// bootstrapTogether gives a cluster that several brokers bootstrap the highest level that all
// support, and reports whether bootstrap may end. It waits for the confirmations of the brokers
// that are connected, so that the first clients find the level in force.
func (m *Group) bootstrapTogether(ctx context.Context, in *instance) (done bool, err error) {
	view, level := m.View(), metadata.NewestLevel
	done = true
	for b := range view.Brokers() {
		level = min(level, highestLevel(b.Version))
		done = done && (view.Confirmed(b) || !m.connected(brokerID(b)))
	}
	if level > view.TargetLevel() {
		return false, m.setLevel(ctx, in, level, func(*metadata.Broker) bool { return true })
	}
	return done, nil
}

// followLevel raises FORMAT to the target level of a view that is about to be published. It waits
// for space on the disk as the stores do.
func (m *Group) followLevel(view *metadata.View) error {
	level := view.TargetLevel()
	if level == metadata.BaseLevel {
		return nil
	}
	if err := level.CheckVersion(m.node.ID(), m.config.Version); err != nil || level <= m.node.Level() {
		return err
	}
	failure := fmt.Sprintf("the data directory cannot be raised to cluster level %d", level)
	err := m.writePatiently(failure, m.config.MakeRoom, func() error { return m.node.RaiseLevel(level) })
	if err == nil {
		m.logger.Info("the data directory was raised to the cluster level", "cluster_level", int(level))
	}
	return err
}

// writePatiently calls write, and retries while the disk lacks space. Meanwhile Waiting returns
// failure and the cause. makeRoom may be nil.
func (m *Group) writePatiently(failure string, makeRoom func(), write func() error) error {
	defer m.waiting.clear()
	backoff := syncutil.Backoff{Min: minRetry, Max: maxRetry}
	for {
		err := write()
		if err == nil || !diskerr.Transient(err) {
			return err
		}
		if makeRoom != nil {
			makeRoom()
		}
		m.waiting.set("%s: %v", failure, err)
		if m.pause(backoff.Next()) != nil {
			return raftutil.ErrClosed
		}
	}
}

// keepLevel returns the commands that end a recovered log so that its level does not fall. The
// survivor's FORMAT may know of a level that its log lacks. The placeholders for the disks that were
// given up would never confirm it; a broker that takes such a place must support it.
func keepLevel(view *metadata.View, level metadata.Level, placeholders []*metadata.RegisterBroker) (commands []metadata.Command) {
	if level == view.Level() {
		return nil
	}
	commands = append(commands, &metadata.SetLevel{Level: level})
	for _, p := range placeholders {
		commands = append(commands, &metadata.ConfirmLevel{Node: p.Node, Incarnation: p.Incarnation, Level: level})
	}
	return commands
}

// placeholderVersion returns a version with which a placeholder for a broker can register at a
// level. The broker itself may have gone back while the upgrade was finalized.
func placeholderVersion(b *metadata.Broker, level metadata.Level) string {
	version := b.Version
	if release, highest := metadata.SplitVersion(version); highest < level {
		version = metadata.JoinVersion(release, level)
	}

	if level < metadata.MinLevel {
		// The recovery leaves the level alone, since the survivors may still run their old release.
		return floor.MarkGone(version)
	}
	return version
}
