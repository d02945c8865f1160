package transfer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
)

// Mark is an offset that ListOffsets can tell.
type Mark struct {
	timestamp int64
	isolation int8
}

// ReadCommitted is the isolation level at which a request sees only committed records.
const ReadCommitted = 1

// The marks of a partition.
var (
	LogStart      = Mark{timestamp: -2}
	StableEnd     = Mark{timestamp: -1, isolation: ReadCommitted}
	HighWatermark = Mark{timestamp: -1}
)

// Offsets returns a mark of all the partitions, or with an error of some.
func (c *Cluster) Offsets(ctx context.Context, at Mark, partitions ...partition) (map[partition]int64, error) {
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

// listOffsets asks once for a mark of the partitions, and adds what it gets to found.
func (c *Cluster) listOffsets(ctx context.Context, at Mark, partitions []partition, found map[partition]int64) error {
	response, err := at.request(partitions).RequestWith(ctx, c.Kgo())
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

	var request kmsg.MetadataRequest
	for _, t := range HighWatermark.request(partitions).Topics {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &t.Topic})
	}
	response, err := request.RequestWith(ctx, c.Kgo())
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

// request asks for the mark of partitions that are in the order of their topics.
func (at Mark) request(partitions []partition) *kmsg.ListOffsetsRequest {
	request := kmsg.NewPtrListOffsetsRequest()
	request.IsolationLevel = at.isolation
	for i, p := range partitions {
		if i == 0 || p.Topic != partitions[i-1].Topic {
			request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.Topic})
		}
		t := &request.Topics[len(request.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p.Index, CurrentLeaderEpoch: -1, Timestamp: at.timestamp})
	}
	return request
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
	starts, err := c.Offsets(ctx, LogStart, partitions...)
	if err != nil {
		return nil, err
	}

	ends, err := c.Offsets(ctx, StableEnd, partitions...)
	spans := map[partition]Span{}
	for p, end := range ends {
		spans[p] = Span{starts[p], end}
	}
	return spans, err
}
