package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/rules"
)

// Position is a place in every partition of a topic. The zero value is the start.
type Position struct {
	origin rules.Origin
	delta  int64 // for rules.AtOffset the offset itself, for rules.AtTime milliseconds
}

// Start is the oldest record that is still there.
func Start() Position { return Position{} }

// End is behind the newest record that can be read now. While a transaction is open that is its
// first record, the last stable offset, unless a subscription has [ReadUncommitted].
func End() Position { return Position{origin: rules.AtEnd} }

// At is the record with this offset, or the nearest end of the log where there
// is none.
func At(offset int64) Position { return Position{origin: rules.AtOffset, delta: offset} }

// Time is the first record with this time stamp or a later one, the end of the
// log if there is none.
func Time(t time.Time) Position { return Position{origin: rules.AtTime, delta: t.UnixMilli()} }

// AfterStart is n records after the start.
func AfterStart(n int64) Position { return Position{delta: n} }

// BeforeEnd is n records before the end: the last n of each partition. A subscription counts the
// records that it would hand out, and so no markers of transactions and no aborted records. It
// counts offsets beyond 10,000 records, and where it cannot read them in time. [Client.Offsets] and
// a group's seek always count offsets.
func BeforeEnd(n int64) Position { return Position{origin: rules.AtEnd, delta: -n} }

// clockSkew is how far a time may lie in the future and still be taken for the present.
const clockSkew = time.Second

// mistake describes why the position is probably not what the program meant, or is empty.
func (p Position) mistake() string {
	switch {
	case p.origin == rules.AtOffset && p.delta < 0:
		return "At with a negative offset is the start; use Start, End or BeforeEnd"
	case p.origin == rules.AtStart && p.delta < 0:
		return "AfterStart with a negative number is the start"
	case p.origin == rules.AtEnd && p.delta > 0:
		return "BeforeEnd with a negative number is the end; the last n records are BeforeEnd(n)"
	case p.origin == rules.AtTime && p.delta > time.Now().Add(clockSkew).UnixMilli():
		return "a Time in the future is not waited for: it is the present end, unless a record has such a timestamp"
	}
	return ""
}

// topicPartition names a partition.
type topicPartition struct {
	topic     string
	partition int32
}

// bounds are the ends of a partition's log as they were when asked for.
type bounds struct {
	start, end int64
	unstable   int64 // how many offsets lie behind end, which is then the start of an open transaction
}

func (b bounds) rule() rules.Bounds {
	return rules.Bounds{Start: b.start, End: b.end, High: b.end + b.unstable, Found: -1}
}

// listEnds asks for the last stable offsets if committed is set, or else the high watermarks.
func listEnds(ctx context.Context, adm *kadm.Client, topics []string, committed bool) (kadm.ListedOffsets, error) {
	if committed {
		return abandoning(ctx, func() (kadm.ListedOffsets, error) { return adm.ListCommittedOffsets(fresh(ctx), topics...) })
	}
	return abandoning(ctx, func() (kadm.ListedOffsets, error) { return adm.ListEndOffsets(fresh(ctx), topics...) })
}

// selection is what is asked about: topics, and which partitions of each; all if none
// are named.
type selection struct {
	topics     []string
	partitions []int32
}

func (s selection) has(partition int32) bool {
	return len(s.partitions) == 0 || slices.Contains(s.partitions, partition)
}

// listBounds asks for the bounds of the partitions selected.
func listBounds(ctx context.Context, adm *kadm.Client, of selection, committed bool) (map[topicPartition]bounds, error) {
	starts, err := retry(ctx, func(ctx context.Context) (map[topicPartition]int64, error) {
		return of.listed(abandoning(ctx, func() (kadm.ListedOffsets, error) { return adm.ListStartOffsets(fresh(ctx), of.topics...) }))
	})
	if err != nil {
		return nil, err
	}
	list := func(committed bool) (map[topicPartition]int64, error) {
		return retry(ctx, func(ctx context.Context) (map[topicPartition]int64, error) {
			return of.listed(listEnds(ctx, adm, of.topics, committed))
		})
	}
	ends, err := list(committed)
	highs := ends
	if err == nil && committed {
		highs, err = list(false)
	}
	if err != nil {
		return nil, err
	}
	all := make(map[topicPartition]bounds, len(ends))
	for tp, end := range ends {
		if start, ok := starts[tp]; ok {
			all[tp] = bounds{start: start, end: end, unstable: max(highs[tp]-end, 0)}
		}
	}
	return all, nil
}

// resolve turns a position into an offset of each partition in within.
func resolve(ctx context.Context, adm *kadm.Client, p Position, within map[topicPartition]bounds, of selection) (map[topicPartition]int64, error) {
	var times map[topicPartition]int64
	if p.origin == rules.AtTime {
		var err error
		times, err = retry(ctx, func(ctx context.Context) (map[topicPartition]int64, error) {
			// In the protocol a negative time names the start, the end or the newest record.
			return of.listed(abandoning(ctx, func() (kadm.ListedOffsets, error) {
				return adm.ListOffsetsAfterMilli(fresh(ctx), max(p.delta, 0), of.topics...)
			}))
		})
		if errors.Is(err, context.DeadlineExceeded) {
			return nil, fmt.Errorf("search by time: %w; in a tiered topic that reads the archive, and may need a longer timeout", err)
		}
		if err != nil {
			return nil, err
		}
	}
	offsets := make(map[topicPartition]int64, len(within))
	for tp, b := range within {
		log := b.rule()
		if found, ok := times[tp]; ok {
			log.Found = found
		}
		offsets[tp] = log.Offset(rules.Position{Origin: p.origin, N: p.delta})
	}
	return offsets, nil
}

// listed flattens an answer to ListOffsets; the error of any partition selected fails it.
// The answer is about whole topics: what the others are like must not matter.
func (s selection) listed(answer kadm.ListedOffsets, err error) (map[topicPartition]int64, error) {
	if err = s.failed(err); err != nil {
		return nil, err
	}
	offsets := map[topicPartition]int64{}
	for topic, partitions := range answer {
		for partition, l := range partitions {
			if partition >= 0 && !s.has(partition) {
				continue
			}
			if l.Err != nil {
				return nil, convert(l.Err, topic, listedPartition(l))
			}
			offsets[topicPartition{topic, partition}] = l.Offset
		}
	}
	return offsets, nil
}

// failed is what stands in the way of the partitions selected, and names one where franz-go
// does: those without a leader are no part of the answer, but requests that failed.
func (s selection) failed(err error) error {
	var parts *kadm.ShardErrors
	if !errors.As(err, &parts) {
		return convert(err, "", -1)
	}
	for _, part := range parts.Errs {
		req, ok := part.Req.(*kmsg.ListOffsetsRequest)
		if !ok {
			return convert(err, "", -1)
		}
		for _, topic := range req.Topics {
			for _, p := range topic.Partitions {
				if s.has(p.Partition) {
					return convert(part.Err, topic.Topic, p.Partition)
				}
			}
		}
	}
	return nil
}

// listedPartition is the partition that an error is about: -1 when the topic as a
// whole could not be asked for.
func listedPartition(l kadm.ListedOffset) int32 {
	if errors.Is(l.Err, kerr.UnknownTopicOrPartition) {
		return -1
	}
	return l.Partition
}

// Offsets resolves a position to an offset of each partition of a topic as it is now, or of
// only these partitions; one that does not exist is left out. A topic that does not exist
// is an error that matches [ErrUnknownTopic].
func (c *Client) Offsets(ctx context.Context, topic string, p Position, partitions ...int32) (map[int32]int64, error) {
	if c.isClosed() {
		return nil, fmt.Errorf("list offsets: %w", ErrClosed)
	}
	if mistake := p.mistake(); mistake != "" {
		c.warner.warnRarely("Offsets: "+mistake, "topic", topic)
	}
	adm, of := kadm.NewClient(c.kgo), selection{[]string{topic}, partitions}
	c.settle(ctx)
	within, err := listBounds(ctx, adm, of, true)
	if err != nil {
		return nil, fmt.Errorf("list offsets: %w", err)
	}
	resolved, err := resolve(ctx, adm, p, within, of)
	if err != nil {
		return nil, fmt.Errorf("list offsets: %w", err)
	}
	offsets := make(map[int32]int64, len(resolved))
	for tp, offset := range resolved {
		offsets[tp.partition] = offset
	}
	return offsets, nil
}
