package txnload

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testing/checker"
	"github.com/millrace/millrace/internal/testing/durability/rawclient"
)

const (
	// fetchBytes is the usual bound of a fetch.
	fetchBytes = 1 << 20
	// The inspector deletes records in one round of trimOneIn.
	trimOneIn = 20
)

func stableName(p checker.Partition) string { return "the last stable offset of " + p.String() }

func committedName(partition int32) string {
	return fmt.Sprintf("the committed offset of %s/%d", InputTopic, partition)
}

// fetch reads once at read_committed, and tells the history what it got.
func (c *client) fetch(ctx context.Context, p checker.Partition, from int64, maxBytes int32, wait time.Duration) (got []checker.Delivery, next int64, err error) {
	read, next, err := c.Fetch(ctx, p, from, maxBytes, wait)
	if err != nil {
		return nil, from, err
	}
	for _, r := range read.Records {
		id, _ := strconv.Atoi(string(r.Value)) // 0 is no record's
		got = append(got, checker.Delivery{Offset: r.Offset, Record: checker.RecordID(id)})
	}
	c.history.Read(p, from, next, got)
	c.history.Reached(stableName(p), read.LastStableOffset)
	return got, next, nil
}

// lastStable asks once for a last stable offset, which must not have gone back.
func (c *client) lastStable(ctx context.Context, p checker.Partition) (int64, error) {
	responded := c.history.Rising(stableName(p))
	offset, err := c.LogEnd(ctx, p, rawclient.ReadCommitted)
	if err == nil {
		responded(offset)
	}
	return offset, err
}

// committed asks once for the group's stable offset of an input partition, which must not have
// gone back. It returns 0 if there is none.
func (c *client) committed(ctx context.Context, partition int32) (int64, error) {
	responded := c.history.Rising(committedName(partition))
	req := &kmsg.OffsetFetchRequest{
		Version: 7, Group: Group, RequireStable: true, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: InputTopic, Partitions: []int32{partition}}},
	}
	resp, err := c.Call(ctx, groupCoordinator, req)
	if err != nil {
		if !rawclient.Retriable(err) {
			c.Unexpected(req, err)
		}
		return 0, err
	}
	offset := resp.(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].Offset
	responded(offset)
	return max(offset, 0), nil
}

// follow is the loop of a partition's reader.
func (c *client) follow(ctx context.Context, p *partition) {
	for c.Pause(ctx, c.config.Pause) {
		if _, next, err := c.fetch(ctx, p.Partition, p.read.Load(), fetchBytes, c.config.Patience/4); err == nil {
			p.read.Store(next)
		}
	}
}

// inspect is the loop of the inspector. Its reads begin and end in the middle of transactions, and
// in segments that were rolled, recovered, copied or compacted since the first reader was there.
func (c *client) inspect(ctx context.Context) {
	for c.Pause(ctx, c.config.Pause) {
		p := c.partitions[c.Rand.IntN(len(c.partitions))]
		end, err := c.lastStable(ctx, p.Partition)
		if start := p.trimmed.Load(); err == nil && start < end {
			_, _, _ = c.fetch(ctx, p.Partition, start+c.Rand.Int64N(end-start), 64<<c.Rand.IntN(8), 0)
		}
		done := p.read.Load()
		if p.Topic == InputTopic {
			copied, _ := c.committed(ctx, p.Number)
			done = min(done, copied)
		}
		if start := p.trimmed.Load(); p.Topic != TableTopic && start < done && c.OneIn(trimOneIn) {
			c.trim(ctx, p, start+c.Rand.Int64N(done-start)/2)
		}
	}
}

// trim asks once to delete the records below an offset.
func (c *client) trim(ctx context.Context, p *partition, offset int64) {
	p.trimmed.Store(offset)
	c.Trim(ctx, p.Partition, offset)
}
