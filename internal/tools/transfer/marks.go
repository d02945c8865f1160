package transfer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops"
)

// Offsets returns an offset of all the partitions, or with an error of some.
func (c *Cluster) Offsets(ctx context.Context, at ops.Lookup, partitions ...partition) (map[partition]int64, error) {
	found := map[partition]int64{}
	if len(partitions) == 0 {
		return found, nil
	}

	err := c.Do(ctx, "list offsets", func(ctx context.Context) error { return c.listOffsets(ctx, at, partitions, found) })
	if err == nil || !client.Retryable(err) || ctx.Err() != nil {
		return found, err
	}

	// The client may have waited for a leader until the timeout, without saying for whose.
	if leaderless := c.leaderless(ctx, partitions); len(leaderless) > 0 {
		return found, c.Side.noLeader(leaderless)
	}
	return found, err
}

// listOffsets asks once for an offset of the partitions, and adds what it gets to found.
func (c *Cluster) listOffsets(ctx context.Context, at ops.Lookup, partitions []partition, found map[partition]int64) error {
	query := ops.OffsetsQuery{Lookup: at}
	for _, p := range partitions {
		query.Partitions = append(query.Partitions, ops.Partition(p))
	}

	response, err := query.Request().RequestWith(ctx, c.Kgo())
	if response == nil {
		return err
	}

	for _, t := range response.Topics {
		for _, r := range t.Partitions {
			p := partition{Topic: t.Topic, Index: r.Partition}
			found[p] = r.Offset
			if r.ErrorCode != 0 {
				return fmt.Errorf("%s: %w", p, Rejection(kerr.ErrorForCode(r.ErrorCode), ""))
			}
		}
	}

	// The client leaves out a partition whose leader it cannot find or reach, and does not name it.
	for _, p := range partitions {
		if _, answered := found[p]; !answered {
			return fmt.Errorf("%s: %w", p, Rejection(cmp.Or(err, error(kerr.LeaderNotAvailable)), ""))
		}
	}
	return err
}

// leaderLookupTimeout bounds the request that only explains a failure.
const leaderLookupTimeout = 3 * time.Second

// leaderless returns those of the partitions that have no leader now, or none if no broker tells.
func (c *Cluster) leaderless(ctx context.Context, partitions []partition) []partition {
	ctx, cancel := context.WithTimeout(ctx, leaderLookupTimeout)
	defer cancel()

	var topics []string
	for _, p := range partitions {
		topics = append(topics, p.Topic)
	}
	slices.Sort(topics)

	response, err := ops.MetadataQuery{Topics: slices.Compact(topics)}.Ask(ctx, c.Kgo())
	if err != nil {
		return nil
	}

	lacksLeader := map[partition]bool{}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			lacksLeader[partition{Topic: *cmp.Or(t.Topic, new("")), Index: p.Partition}] = p.Leader < 0
		}
	}
	return slices.DeleteFunc(slices.Clone(partitions), func(p partition) bool { return !lacksLeader[p] })
}

// noLeader returns the error for partitions whose brokers are down.
func (s Side) noLeader(partitions []partition) *Error {
	var names []string
	for _, p := range partitions {
		names = append(names, p.String())
	}
	topic := partitions[0].Topic

	remedy := "start the brokers that millrace topic describe " + topic + " lists as its replicas, and repeat the command"
	if topic != JournalTopic {
		remedy += "; or leave the topic out with --exclude " + topic
	}
	cause := Rejection(kerr.LeaderNotAvailable, "no leader for "+Some(names))
	return s.Failed("list offsets", cause).Advise(remedy)
}

// Span is the offsets from Start on, and below End.
type Span struct{ Start, End int64 }

func (s Span) String() string {
	if s.End == s.Start+1 {
		return fmt.Sprint("offset ", s.Start)
	}
	return fmt.Sprintf("offsets %d to %d", s.Start, s.End-1)
}

// Spans returns what a consumer of committed records can read, or with an error some of it.
func (c *Cluster) Spans(ctx context.Context, partitions ...partition) (map[partition]Span, error) {
	starts, err := c.Offsets(ctx, ops.LogStart, partitions...)
	if err != nil {
		return nil, err
	}

	ends, err := c.Offsets(ctx, ops.StableEnd, partitions...)
	spans := map[partition]Span{}
	for p, end := range ends {
		spans[p] = Span{starts[p], end}
	}
	return spans, err
}
