package postgres

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/postgres/pgdb"
	"github.com/millrace/millrace/cmd/internal/connector/postgres/pgjson"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/timeutil"
)

// This file tells consumers of a TRUNCATE: by Debezium's event, or where that cannot be sent, by a
// tombstone for each key. The stream names no rows, so those keys are read from the topic.

const (
	// markerPause is the time between two looks at whether a topic's transactions have ended.
	markerPause = 20 * time.Millisecond
	// markerTimeout is how long that may take.
	markerTimeout = 30 * time.Second
)

// truncation is a TRUNCATE that waits for its tombstones. The round ends before it, so that the topics have
// all earlier records. The position passes it only with the last tombstone, so an attempt that is cut
// short is followed by one that sends the rest.
type truncation struct {
	received pgdb.Received
	message  *pglogrepl.TruncateMessage

	// unread has the tables whose topics are still to be read, and unsent the keys that were found.
	unread []*table
	unsent []liveKeys
}

// liveKeys are those of a table that have no tombstone.
type liveKeys struct {
	table *table
	keys  []string
}

// needsTombstones reports whether a table's topic cannot get the event, which has no key.
func (c *capture) needsTombstones(t *table) bool { return c.format == rowFormat || t.topic.needsKey }

// handleTruncate takes a TRUNCATE, or makes it wait for its tombstones.
func (c *capture) handleTruncate(ctx context.Context, r pgdb.Received, m *pglogrepl.TruncateMessage) error {
	// A copy of the progress tells whether the change is new, and leaves the position where it is.
	ahead := c.progress
	isNew, err := ahead.change(r.LSN, c.isSteadyTruncate(m))
	if err != nil {
		return err
	}

	var unread []*table
	for _, oid := range m.RelationIDs {
		if t := c.relationOfChange(oid).table; t != nil && c.needsTombstones(t) {
			unread = append(unread, t)
		}
	}

	if isNew && len(unread) > 0 {
		c.truncation = &truncation{received: r, message: m, unread: unread}
		return nil
	}
	return c.takeTruncate(ctx, r, m)
}

func (c *capture) isSteadyTruncate(m *pglogrepl.TruncateMessage) bool {
	return slices.ContainsFunc(m.RelationIDs, func(oid uint32) bool { return c.relationOfChange(oid).isSteady() })
}

// takeTruncate moves the position to a TRUNCATE whose tombstones are sent, and sends its events.
func (c *capture) takeTruncate(ctx context.Context, r pgdb.Received, m *pglogrepl.TruncateMessage) error {
	isNew, err := c.takeChange(r, c.isSteadyTruncate(m))
	if err != nil || !isNew {
		return err
	}

	for _, oid := range m.RelationIDs {
		of := c.relationOfChange(oid)
		if of.renamedFrom != nil {
			c.noteChangeUnderOtherName(of.renamedFrom)
		}

		t := of.table
		if t == nil {
			continue
		}
		if !c.needsTombstones(t) {
			if err := c.sendTruncateEvents(ctx, t); err != nil {
				return err
			}
		}

		c.snapshot.discardChunkOf(t)
		t.state.Description.ObsoleteBefore = c.tick()
		t.state.Rewrites.noteTruncate(c.transaction.id)
		c.unstored[t] = true
		c.round.counts.changes++
	}
	return nil
}

// sendTruncateEvents sends the event to each partition of a table's topic, since only within one does it
// stand between the rows that are gone and the later ones.
func (c *capture) sendTruncateEvents(ctx context.Context, t *table) error {
	l, err := c.newLayout(ctx, t, nil, nil)
	if err != nil {
		return err
	}
	described, err := c.client.Admin().Describe(ctx, t.topic.name)
	if err != nil {
		return err
	}

	value := l.encoder.AppendEvent(nil, c.event(pgjson.Truncate, nil, nil))
	for partition := range int32(len(described.Partitions)) {
		record := &client.Record{Topic: t.topic.name, Partition: partition, Value: value}
		record.Timestamp = c.progress.position.Clock.Stamp(time.Now())
		c.produce(ctx, record)
	}
	return nil
}

// readTruncatedKeys reads the topics of a TRUNCATE that waits, if there is one. It runs between two rounds.
func (c *capture) readTruncatedKeys(ctx context.Context) error {
	if c.truncation == nil {
		return nil
	}

	for _, t := range c.truncation.unread {
		keys, err := c.readLiveKeys(ctx, t)
		if errors.Is(err, client.ErrDenied) {
			return fmt.Errorf("%s was truncated, and its tombstones need the keys in %s, so allow the connector to read that topic: %w",
				t.state.Name, t.topic.name, err)
		}
		if err != nil {
			return fmt.Errorf("read the keys of %s, whose table was truncated: %w", t.topic.name, err)
		}
		c.truncation.unsent = append(c.truncation.unsent, liveKeys{table: t, keys: keys})
	}

	c.truncation.unread = nil
	return nil
}

// readLiveKeys returns the keys whose last record in some partition of a table's topic has a value.
func (c *capture) readLiveKeys(ctx context.Context, t *table) ([]string, error) {
	if err := c.awaitMarkers(ctx, t.topic.name); err != nil {
		return nil, err
	}

	subscription, err := c.client.Subscribe(ctx, client.Topics(t.topic.name), client.Until(client.End()))
	if err != nil {
		return nil, err
	}

	// A key can be in two partitions once their number has grown, and those are read in any order.
	live := map[int32]map[string]struct{}{}
	for record, err := range subscription.Records(ctx) {
		if err != nil {
			return nil, err
		}
		if live[record.Partition] == nil {
			live[record.Partition] = map[string]struct{}{}
		}

		if record.Value == nil {
			delete(live[record.Partition], string(record.Key))
		} else if record.Key != nil {
			live[record.Partition][string(record.Key)] = struct{}{}
		}
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	var keys []string
	for _, ofPartition := range live {
		keys = slices.AppendSeq(keys, maps.Keys(ofPartition))
	}
	slices.Sort(keys)
	return slices.Compact(keys), c.warnOfExpiredKeys(ctx, t)
}

// awaitMarkers waits until readers see all that was committed to a topic. A commit returns before that.
func (c *capture) awaitMarkers(ctx context.Context, topic string) error {
	written := ops.OffsetsOfTopic(ctx, c.client.Kgo(), ops.HighWatermark, topic)
	if written.Err != nil {
		return client.Typed(written.Err)
	}

	giveUpAt := time.Now().Add(markerTimeout)
	for time.Now().Before(giveUpAt) {
		stable := ops.OffsetsOfTopic(ctx, c.client.Kgo(), ops.StableEnd, topic)
		if stable.Err != nil {
			return client.Typed(stable.Err)
		}

		isVisible := true
		for partition, end := range written.Found {
			isVisible = isVisible && stable.Found[partition] >= end
		}
		if isVisible {
			return nil
		}
		timeutil.Sleep(ctx, markerPause)
	}
	return connector.Transient(errors.New("the topic has an open transaction"))
}

// warnOfExpiredKeys warns if retention has deleted records of a table, whose keys nobody knows any more.
func (c *capture) warnOfExpiredKeys(ctx context.Context, t *table) error {
	starts := ops.OffsetsOfTopic(ctx, c.client.Kgo(), ops.LogStart, t.topic.name)
	if starts.Err != nil {
		return client.Typed(starts.Err)
	}

	for _, start := range starts.Found {
		if start > 0 {
			c.warn(t, tableTruncated, "was truncated, and the rows whose records its topic had deleted by then got no tombstone; "+
				"clear what consumers have of those, and give the topic cleanup.policy=compact")
		}
	}
	return nil
}

// continueTruncation sends tombstones until the round must end. After the last one it takes the TRUNCATE.
func (c *capture) continueTruncation(ctx context.Context) error {
	waiting := c.truncation

	for i := range waiting.unsent {
		live := &waiting.unsent[i]
		for len(live.keys) > 0 {
			if err := c.sendRow(ctx, live.table, []byte(live.keys[0]), nil, nil); err != nil {
				return err
			}
			live.keys = live.keys[1:]
			c.round.hasChanges = true

			if err := c.tuning.reached(tombstoneSent); err != nil {
				return err
			}
			if c.round.isOver(time.Now(), c.progress.inTransaction) {
				return nil
			}
		}
	}

	c.truncation = nil
	return c.takeTruncate(ctx, waiting.received, waiting.message)
}
