// Package archivecheck judges a cluster's archive (property AR), for the simulator and the stories.
//
// While faults are injected, a reader goes through a tiered partition from offset 0 again and again,
// and must never miss one. At the end the newest point must have what consumers read.
package archivecheck

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"reflect"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/queueload"
	"github.com/millrace/millrace/internal/tools/copier"
	"github.com/millrace/millrace/segment"
)

// Check is one run's reader.
type Check struct {
	client  *kgo.Client
	store   store.Store
	faults  *durability.Faults
	stop    func()
	reading sync.WaitGroup
}

// Start reads the partition of the queue load that nobody trims, with a pause after each fetch.
func Start(s store.Store, faults *durability.Faults, pause time.Duration, options ...kgo.Opt) (*Check, error) {
	cl, err := kgo.NewClient(options...)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	c := &Check{client: cl, store: s, faults: faults, stop: stop}
	p := copier.Partition{Topic: queueload.JobTopic, Index: 1}
	c.reading.Go(func() {
		for end := int64(0); ctx.Err() == nil; {
			e := copier.Exporter{Client: cl, Partition: p, Until: end, Compacted: true} // reads to the end
			if c.read(ctx, &e, pause, func([]byte) error { return nil }) == nil && e.Start > 0 {
				faults.Add(durability.AR, "the tiered partition %s starts at offset %d", p, e.Start)
				return
			}
			end = max(end, e.End)
		}
	})
	return c, nil
}

// Close ends the reader.
func (c *Check) Close() {
	c.stop()
	c.reading.Wait()
	c.client.Close()
}

func (c *Check) read(ctx context.Context, e *copier.Exporter, pause time.Duration, visit func([]byte) error) error {
	for !e.Done {
		limited, cancel := context.WithTimeout(ctx, 5*time.Second)
		batches, err := e.Read(limited)
		if cancel(); err == nil {
			if err := visit(batches); err != nil {
				return err
			}
		} else if ctx.Err() != nil || errors.Is(err, copier.ErrStartOver) {
			return err
		} else {
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(pause)
	}
	return nil
}

// Verify compares the archive with the cluster, whose load has ended.
func (c *Check) Verify(ctx context.Context) (err error) {
	c.stop()
	defer func() {
		if err != nil {
			c.faults.Add(durability.AR, "%v", err)
		}
	}()
	status, err := ops.SyncArchive(ctx, c.client, nil)
	if err != nil {
		return fmt.Errorf("sync: %w: %+v", err, status)
	}
	s, err := archive.Open(ctx, c.store, "", time.Time{})
	if err != nil {
		return err
	}
	for _, t := range s.Topics {
		for i, l := range t.Partitions {
			if err := c.compare(ctx, s, t, int32(i), l); err != nil {
				return fmt.Errorf("%s-%d: %w", t.Name, i, err)
			}
		}
	}
	return s.LostGroups
}

func (c *Check) compare(ctx context.Context, s *archive.Snapshot, t archive.Topic, index int32, l archive.Partition) error {
	var saved, served content
	if t.Settings[protocol.CleanupPolicyKey] == "compact" {
		saved.table, served.table = map[string]string{}, map[string]string{}
	}
	converter := copier.Converter{End: l.Start, Next: l.Start}
	err := s.Records(ctx, l, 0, func(piece archive.Piece) error {
		page := copier.PageOf(piece)
		for original := page.Batches; piece.Corrupt == nil && converter.Next < page.Stable; {
			page.Batches = bytes.Clone(original)
			batches, _, err := converter.Convert(page)
			if err = cmp.Or(err, saved.add(batches)); err != nil {
				return err
			}
		}
		return piece.Corrupt
	})
	e := copier.Exporter{Client: c.client, Partition: copier.Partition{Topic: t.Name, Index: index}, Until: l.End}
	if err == nil {
		err = c.read(ctx, &e, 0, served.add)
	}
	if err == nil && (!reflect.DeepEqual(saved, served) || l.Start != e.Start) {
		err = fmt.Errorf("the archive has %v from offset %d on, and consumers read %v from %d on", saved, l.Start, served, e.Start)
	}
	return err
}

// content is the last value of each key if table is not nil, and otherwise a checksum of all records.
type content struct {
	table   map[string]string
	records int
	sum     uint32
}

func (c *content) add(batches []byte) error {
	for len(batches) > 0 {
		h, err := segment.DecodeHeader(batches)
		if err != nil {
			return err
		}
		records, err := segment.Records(batches[:h.FrameSize()], segment.DefaultMaxInflated)
		if batches = batches[h.FrameSize():]; h.Attributes.Control() {
			continue
		} else if err != nil {
			return err
		}
		for _, r := range records {
			switch {
			case c.table == nil:
				c.records, c.sum = c.records+1, crc32.Update(c.sum^uint32(r.Offset), crc32.IEEETable, r.Value)
			case r.Value == nil:
				delete(c.table, string(r.Key))
			default:
				c.table[string(r.Key)] = string(r.Value)
			}
		}
	}
	return nil
}
