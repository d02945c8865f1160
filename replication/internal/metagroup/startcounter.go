package metagroup

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/replication/internal/diskerr"
	"github.com/millrace/millrace/replication/internal/syncutil"
)

// The start counter detects an old copy of a disk (docs/internals/metadata.md, fault D14). It is
// raised on the disk before it is registered, so an intact disk starts above every value that the
// cluster has seen, and a copy does not.
//
// A copy must not catch up by itself, as it would through failed starts, or through hours in which
// it reaches no peer. So a member's value counts as unused until the node has passed
// checkDiskWithPeers and is about to register. An unused value is not raised: the next start takes
// it again.

// startRaiseInterval is how often a running node raises its start counter.
const startRaiseInterval = time.Hour

// useStart calls Node.UseStart, and retries while the disk lacks space.
func (m *Group) useStart() error {
	backoff := syncutil.Backoff{Min: minRetry, Max: maxRetry}
	for {
		err := m.node.UseStart()
		if err == nil || !diskerr.Transient(err) {
			return err
		}
		m.setWaiting("this start cannot be noted on the disk: %v", err)
		if err := m.pause(backoff.Next()); err != nil {
			return err
		}
	}
}

// raiseStartsHourly raises the start counter, first on the disk and then in the metadata, so that a
// copy of the disk that is older than an hour is detected. Skipping an hour for lack of space only
// widens that window.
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
