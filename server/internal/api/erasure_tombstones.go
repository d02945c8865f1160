package api

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/keyindex"
	"github.com/millrace/millrace/server/internal/routing"
)

// This file writes an erasure's tombstones to a compacted topic, whose producers have no conditions.

var errKeyHasValue = errors.New("a key was written again")

// writeTombstones appends a call's batch, unless one of its keys has got a value since the caller has read the log.
func (h *erasureHandler) writeTombstones(ctx context.Context, r *request, view *metadata.View, call *tags.ErasureTombstones) (isChanged bool, _ *apierror.Error) {
	topic, failure := h.erasable(r, view, call.Topic)
	if failure != nil {
		return false, failure
	}
	if failure := r.client.caller.DeleteKeysOf(topic); failure != nil {
		return false, failure
	}

	if routing.ImportSource(topic) != "" {
		return false, routing.NotPromoted(topic)
	}
	if topic.Keyed() {
		return false, apierror.New(kerr.InvalidRequest, topic.Name+" is keyed, so its tombstones are conditional appends")
	}
	if _, _, failure := h.router.Leading(topic, call.Partition, -1); failure != nil {
		return false, failure
	}

	frame, keys, failure := h.buildTombstones(call.Tombstones)
	if failure != nil {
		return false, failure
	}

	inspect := func(frames []byte) error { return findValue(frames, keys) }
	err := h.erasures.AppendInspected(ctx, topic.ID, call.Partition, frame, segment.Offset(call.From), inspect)
	switch {
	case errors.Is(err, errKeyHasValue):
		return true, nil
	case err != nil:
		return false, apierror.FromProposal(err)
	}
	return false, nil
}

// buildTombstones returns a batch of tombstones, and their keys.
func (h *erasureHandler) buildTombstones(tombstones []tags.ErasureTombstone) (frame []byte, keys map[string]bool, _ *apierror.Error) {
	if len(tombstones) == 0 {
		return nil, nil, apierror.New(kerr.InvalidRequest, "the call has no tombstones")
	}

	now := h.clock.Now().UnixMilli()
	keys = map[string]bool{}

	var records []segment.Record
	for _, t := range tombstones {
		if t.Key == nil {
			return nil, nil, apierror.New(kerr.InvalidRequest, "a tombstone needs a key")
		}

		record := segment.Record{Timestamp: now, Key: t.Key}
		if t.Schema != nil {
			record.Headers = []segment.RecordHeader{{Key: schemas.Headers[schemas.Key], Value: t.Schema}}
		}
		records = append(records, record)
		keys[string(t.Key)] = true
	}

	frame = segment.Build(records, segment.BuildOptions{})
	if len(frame) > configs.MaxBatchBytes {
		return nil, nil, apierror.New(kerr.MessageTooLarge, "the tombstones do not fit into a batch")
	}
	return frame, keys, nil
}

// findValue returns errKeyHasValue if some batches have a value for one of the keys.
func findValue(frames []byte, keys map[string]bool) error {
	return keyindex.EachBatch(frames, func(header segment.Header, frame []byte) error {
		if header.Attributes.Control() {
			return nil
		}

		var found error
		err := segment.Scan(frame, nil, func(r *segment.Record) bool {
			if r.Key != nil && r.Value != nil && keys[string(r.Key)] {
				found = errKeyHasValue
			}
			return found == nil
		})
		return errors.Join(found, err)
	})
}
