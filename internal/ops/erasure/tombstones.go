package erasure

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// This file writes tombstones.

const (
	// appendsAtOnce bounds the conditional appends that are under way.
	appendsAtOnce = 16
	// tombstoneBatchBytes is about how large a batch of tombstones is, and tombstoneOverhead what each adds to its key.
	tombstoneBatchBytes = 16 << 10
	tombstoneOverhead   = 10
)

// writeTombstones gives one to each chosen key that a keyed or compacted topic has.
func (p *Plan) writeTombstones(ctx context.Context) error {
	for _, t := range p.where(func(t *topic) bool { return t.kind == keyedTopic }) {
		if err := p.deleteKeyed(ctx, t); err != nil {
			return err
		}
	}

	for _, t := range p.where(func(t *topic) bool { return t.kind == compactedTopic }) {
		for index := range t.partitions {
			if err := p.deleteCompacted(ctx, t, int32(index)); err != nil {
				return fmt.Errorf("write tombstones: %w", err)
			}
		}
	}
	return nil
}

// deleteKeyed writes the tombstones of a keyed topic, each for the version that the plan has read.
func (p *Plan) deleteKeyed(ctx context.Context, t *topic) error {
	var tombstones []conditional
	for _, part := range t.partitions {
		for key, last := range part.rows {
			tombstones = append(tombstones, conditional{&kgo.Record{Key: []byte(key), Headers: last.headers}, last.version})
		}
	}

	written, err := p.appendAll(ctx, t, tombstones, "a tombstone")
	p.Done.Tombstones += written

	switch {
	case errors.As(err, new(*keyed.ConflictError)):
		return changedIn(t.Name)
	case err != nil:
		return fmt.Errorf("write a tombstone to %s: %w", t.Name, err)
	}
	return nil
}

// conditional is a record with the version that its key must have.
type conditional struct {
	record  *kgo.Record
	version int64
}

// appendAll appends records to a keyed topic until one fails, and returns how many were stored. Appends that are
// under way then finish, so that the number is right. what names such a record for Done.Uncertain.
func (p *Plan) appendAll(ctx context.Context, t *topic, records []conditional, what string) (written int, failure error) {
	target := keyed.NewTopic(p.eraser.transport(), t.Name)

	for len(records) > 0 && failure == nil {
		if ctx.Err() != nil {
			return written, context.Cause(ctx)
		}

		results := make([]error, min(len(records), appendsAtOnce))
		var appending sync.WaitGroup
		for i := range results {
			appending.Go(func() {
				limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), p.eraser.Timeout)
				defer cancel()
				_, results[i] = target.Append(limited, records[i].version, records[i].record)
			})
		}
		appending.Wait()
		records = records[len(results):]

		for _, err := range results {
			switch {
			case err == nil:
				written++
			case errors.Is(err, keyed.ErrUnknownOutcome):
				p.Done.Uncertain = what
				failure = err
			case failure == nil:
				failure = err
			}
		}
	}
	return written, failure
}

// deleteCompacted writes the tombstones of one partition. They go where the keys were found, whichever partitioner
// has put them there.
func (p *Plan) deleteCompacted(ctx context.Context, t *topic, index int32) error {
	left := len(t.partitions[index].rows)

	call := &tags.ErasureTombstones{Topic: t.ID, Partition: index, From: t.partitions[index].latestEnd}
	size := 0
	for key, last := range t.partitions[index].rows {
		tombstone := tags.ErasureTombstone{Key: []byte(key)}
		for _, h := range last.headers {
			tombstone.Schema = h.Value
		}
		call.Tombstones = append(call.Tombstones, tombstone)

		left--
		size += len(key) + len(tombstone.Schema) + tombstoneOverhead
		if left > 0 && size < tombstoneBatchBytes {
			continue
		}

		if err := p.sendTombstones(ctx, t, call); err != nil {
			return err
		}
		p.Done.Tombstones += len(call.Tombstones)
		call.Tombstones = nil
		size = 0
	}
	return nil
}

// sendTombstones has a partition's leader store a batch of tombstones, unless a key has got a value since the last
// reading. After a failure it may store them twice.
func (p *Plan) sendTombstones(ctx context.Context, t *topic, call *tags.ErasureTombstones) error {
	var wasSent, isChanged bool
	send := func(ctx context.Context, leader int32, _ []ops.Partition) []error {
		wasSent = true
		answer, err := p.eraser.callBroker(ctx, leader, tags.ErasureRequest{Tombstones: call})
		isChanged = answer.Changed
		return []error{err}
	}

	err := p.eraser.atLeaders(ctx, []ops.Partition{{Topic: t.Name, Index: call.Partition}}, send)
	if err != nil && wasSent && mayPass(err) {
		p.Done.Uncertain = "a tombstone"
	}

	if isChanged {
		return changedIn(t.Name)
	}
	return err
}
