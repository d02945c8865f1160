package cleanup_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/cleanup"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

// readerAt is a reader that stays at an offset in all partitions.
type readerAt segment.Offset

func (r readerAt) Limits(_ context.Context, _ time.Time, expiries []cleanup.Expiry) map[transport.GroupID]segment.Offset {
	limits := map[transport.GroupID]segment.Offset{}
	for _, e := range expiries {
		limits[e.ID] = min(e.End, max(e.Start, segment.Offset(r)))
	}
	return limits
}

func TestADeferredOrderWaitsForItsTimeAndForReaders(t *testing.T) {
	const tombstone = 2
	waitsForReaders := policies.TombstoneWait{Age: 10 * time.Second, ReaderWait: 30 * time.Second}

	for name, test := range map[string]struct {
		wait   policies.TombstoneWait
		reader readerAt
		stays  time.Duration
	}{
		"a reader that has finished": {waitsForReaders, tombstone + 1, 10 * time.Second},
		"a reader that is behind":    {waitsForReaders, tombstone, 30 * time.Second},
		"a chosen retention":         {policies.TombstoneWait{Age: 10 * time.Second}, tombstone, 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newErasing(t, 3)
				c.RetentionInterval = time.Second
				c.TombstoneReaders = test.reader
				c.Policy = func(*metadata.Topic) policies.Topic {
					return policies.Topic{SegmentBytes: 1 << 20, Tombstones: test.wait}
				}
				for _, n := range c.Nodes {
					n.Stop()
					n.Start()
				}
				c.AwaitReady()

				c.order()
				part := metadata.ErasedPartition{End: tombstone + 1, Term: c.Leader(c.topic, 0).Leadership().Term, Offsets: []segment.Offset{tombstone}}
				c.Change(&metadata.DeferErasure{Order: metadata.OrderErasure{
					ID: 100, Erasure: 1, Time: time.Now().UnixMilli(),
					Topics: []metadata.ErasedTopic{{ID: c.topic.ID, Name: c.topic.Name, Partitions: []metadata.ErasedPartition{part}}},
				}})

				time.Sleep(test.stays - time.Second)
				c.wantKeys(1, "a - b - -")
				time.Sleep(4 * time.Second)
				c.wantKeys(1, "a - - - -")
			})
		})
	}
}
