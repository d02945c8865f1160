package transactions

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/txnrpc"
)

const (
	// The wait for the leaders is short at first, since a frozen one is soon replaced. It doubles
	// each time it runs out, so that a slow one can finish.
	firstMarkerWait, maxMarkerWait = 2 * time.Second, 8 * time.Second
	// The backoff after a failed attempt doubles too.
	firstMarkerBackoff, maxMarkerBackoff = 5 * time.Millisecond, 250 * time.Millisecond
	// markerWarning is how long markers may be missing before the broker logs it.
	markerWarning = 30 * time.Second
)

// sendMarkers starts a goroutine that has the markers of the durable Prepare written, and then
// completes the transaction. The goroutine ends early if the shard's state is dropped.
func (e *entry) sendMarkers() {
	s, ctx := e.s, e.s.loaded
	m := &markers{
		cfg: &s.c.cfg, partitions: e.partitions, suspect: e.inherited, wait: firstMarkerWait, applied: map[txnrpc.Partition]bool{},
		request: txnrpc.MarkersRequest{EpochRaised: e.raised, Marker: segment.Marker{
			ProducerID: e.producer.id, Epoch: e.producer.epoch, Commit: e.committed(), Stamp: e.last.stamp}},
	}
	s.c.senders.Go(func() {
		began := time.Now()
		for backoff := firstMarkerBackoff; ; backoff = min(2*backoff, maxMarkerBackoff) {
			err := m.send(ctx)
			if err == nil {
				break
			}
			if time.Since(began) >= markerWarning {
				s.warn(e.id, "a transaction cannot end yet, will try again", "err", err)
			}
			select {
			case <-time.After(backoff):
			case <-ctx.Done():
				return
			}
		}
		if s.Relock() {
			defer s.Unlock()
			if ctx.Err() == nil {
				e.complete()
			}
		}
	})
}

// markers is the progress of one transaction's markers.
//
// A record names topics, and a name can be given to a new topic. A marker that went only to the old
// one would leave the transaction open in the new one. So each marker goes to the topic that has
// the name in this broker's metadata, which is recent enough if this broker verified the batches.
// Otherwise, and before a partition counts as deleted, the metadata must catch up.
type markers struct {
	cfg        *Config
	request    txnrpc.MarkersRequest
	partitions []partition
	applied    map[txnrpc.Partition]bool
	wait       time.Duration
	// suspect says that the metadata may be too old, and caughtUp that it is not.
	suspect, caughtUp bool
}

// send makes one attempt, and returns nil if every partition has its marker or is deleted. It sends
// before it catches up, so that readers do not wait for the metadata group.
func (m *markers) send(ctx context.Context) error {
	if err := m.write(ctx, m.missing()); err != nil || !m.suspect || m.caughtUp {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, m.wait)
	defer cancel()
	if err := m.cfg.CaughtUp(waiting); err != nil {
		return fmt.Errorf("catch up with the metadata: %w", err)
	}
	m.caughtUp = true
	return m.write(ctx, m.missing())
}

// missing returns the existing partitions that lack their marker.
func (m *markers) missing() (partitions []txnrpc.Partition) {
	for _, p := range m.partitions {
		t, ok := m.cfg.Topic(p.topic)
		target := txnrpc.Partition{Topic: p.topic, TopicID: t.ID, Number: p.number}
		switch {
		case !ok || p.number >= t.Partitions:
			m.suspect = true
		case !m.applied[target]:
			partitions = append(partitions, target)
		}
	}
	return partitions
}

// write sends the marker to some partitions, and returns the error of one that failed.
func (m *markers) write(ctx context.Context, partitions []txnrpc.Partition) (err error) {
	if len(partitions) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, m.wait)
	defer cancel()
	request := m.request
	request.Partitions = partitions
	for i, code := range m.cfg.WriteMarkers(ctx, request) {
		if p := partitions[i]; code == 0 {
			m.applied[p] = true
		} else if err == nil {
			err = fmt.Errorf("write the marker to %s/%d: %w", p.Topic, p.Number, kerr.ErrorForCode(code))
		}
	}
	if ctx.Err() != nil {
		m.wait = min(2*m.wait, maxMarkerWait)
	}
	return err
}
