package replication

import (
	"errors"
	"fmt"
	"time"
)

// The start counter is what an old copy of a disk is recognised by (docs/internals/metadata.md,
// faults D14). It is raised on the disk before it is registered, so an honest disk begins above all
// that the cluster has seen, and a copy does not.
//
// A copy must not get there by itself, as it would by starts that fail, or by hours in which it
// reaches nobody. So a member's number is unused until it has passed askBeforeStart and is about
// to be registered. One that is unused is not raised: the next start takes it again.

// hourly is how often a running node raises its start counter.
const hourly = time.Hour

// Starts is the start counter: raised at a start, unless the one before left its number unused,
// and each hour once the metadata group has registered this start.
func (n *Node) Starts() uint64 { return n.read().Starts }

// RaiseStarts raises the start counter.
func (n *Node) RaiseStarts() error { return n.change(func(f *nodeFile) { f.Starts++ }) }

// countStart gives a process that starts its number.
func (f *nodeFile) countStart() {
	if !f.StartUnused {
		f.Starts++
	}
	f.StartUnused = f.Member
}

// useStart notes, durably, that the cluster may hear of this start from now on.
func (n *Node) useStart() error {
	if !n.read().StartUnused {
		return nil
	}
	return n.change(func(f *nodeFile) { f.StartUnused = false })
}

// useStart is that of the node, and waits for space on the disk.
func (m *MetaGroup) useStart() error {
	for pause := minRetry; ; pause = min(2*pause, maxRetry) {
		err := m.node.useStart()
		if err == nil || !mayPass(err) {
			return err
		}
		m.waitFor("this start cannot be noted on the disk: %v", err)
		if err := m.pause(pause); err != nil {
			return err
		}
	}
}

// raiseStartsHourly raises the start counter, first on the disk and then in the
// metadata, so that a copy of the disk that is older than an hour is recognised. An
// hour that is left out, for lack of space, only makes that longer.
func (m *MetaGroup) raiseStartsHourly() {
	ticker := time.NewTicker(hourly)
	defer ticker.Stop()
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-ticker.C:
		}
		if !m.registeredIn(m.View()) {
			continue // the cluster has not accepted this start
		}
		err := m.node.RaiseStarts()
		if err != nil && mayPass(err) {
			m.logger.Warn("the start counter was not raised", "err", err)
			continue
		}
		if err != nil {
			m.config.Fatal(fmt.Errorf("metadata group: %w", err))
			return
		}
		if result, err := m.registerOnce(); err != nil || result.Err() != nil {
			m.logger.Debug("hourly registration", "err", errors.Join(err, result.Err()))
		}
	}
}
