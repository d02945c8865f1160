package metagroup

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/replication/internal/diskerr"
)

// The start counter is what an old copy of a disk is recognised by (docs/internals/metadata.md,
// faults D14). It is raised on the disk before it is registered, so an honest disk begins above all
// that the cluster has seen, and a copy does not.
//
// A copy must not get there by itself, as it would by starts that fail, or by hours in which it
// reaches nobody. So a member's number is unused until it has passed checkDiskWithPeers and is about
// to be registered. One that is unused is not raised: the next start takes it again.

// startRaiseInterval is how often a running node raises its start counter.
const startRaiseInterval = time.Hour

// UseStart is that of the node, and waits for space on the disk.
func (m *Group) useStart() error {
	for pause := minRetry; ; pause = min(2*pause, maxRetry) {
		err := m.node.UseStart()
		if err == nil || !diskerr.Transient(err) {
			return err
		}
		m.setWaiting("this start cannot be noted on the disk: %v", err)
		if err := m.pause(pause); err != nil {
			return err
		}
	}
}

// raiseStartsHourly raises the start counter, first on the disk and then in the
// metadata, so that a copy of the disk that is older than an hour is recognised. An
// hour that is left out, for lack of space, only makes that longer.
func (m *Group) raiseStartsHourly() {
	ticker := time.NewTicker(startRaiseInterval)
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
		if err != nil && diskerr.Transient(err) {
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
