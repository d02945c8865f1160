// Package scan reads the records of many topics once, for millrace search, millrace aggregate and
// erasures. Whatever it cannot read goes into a [Coverage].
package scan

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/logreader"
)

const (
	// maxLeaders bounds the leaders that are asked at a time. Times partBytes, it bounds the memory.
	maxLeaders = 4
	fetchBytes = 2 << 20
	partBytes  = 16 << 20
	// maxReads bounds the partitions in a fetch, to as many as a broker's default cache of tiered records serves.
	maxReads = 32
	// progressInterval is the time between two calls of Progress.
	progressInterval = 100 * time.Millisecond
)

// Scan says what to read, and who gets it.
type Scan struct {
	Cluster ops.Transport
	// Since is zero for the start of each partition.
	Since time.Time
	// Timeout is how long a request may take, and how long a partition may keep failing.
	Timeout time.Duration
	Report  *Coverage
	// Visit gets each record. Its error ends the scan.
	Visit func(*kgo.Record) error
	// Progress, unless nil, is often told how many partitions are left.
	Progress func(partitions int)

	// AwaitTransactions has each partition read up to its high watermark. One in which a transaction stays open
	// for Timeout is then unfinished, since it may hide records that others have committed.
	AwaitTransactions bool
	// Positions, unless nil, is where an earlier Run has ended. Run begins there, and updates it.
	Positions Positions

	// Uncommitted has the records of aborted and open transactions read too, up to the high watermark.
	Uncommitted bool
	// Narrow, unless nil, is told each partition's bounds, and returns the part of them to read.
	Narrow func(p ops.Partition, start, end int64) (from, until int64)
}

// Positions has the first offset of each partition that has not been visited.
type Positions map[ops.Partition]int64

// ErrOpenTransaction is within the reason for a partition whose transaction was awaited in vain.
var ErrOpenTransaction = errors.New("an open transaction hides its records")

func partitionOf(c *logreader.Cursor) ops.Partition {
	return ops.Partition{Topic: c.Topic, Index: c.Partition}
}

// Run reads each partition up to the end that it sees first, or until ctx ends.
func (s Scan) Run(ctx context.Context, topics []logreader.Topic) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	reader := logreader.New(logreader.Options{
		Cluster: s.Cluster, Since: s.Since, Uncommitted: s.Uncommitted, Timeout: s.Timeout, MetadataTimeout: s.Timeout / 2,
		MaxLeaders: maxLeaders, MaxReads: maxReads, FetchBytes: fetchBytes, PartBytes: partBytes, DecodeAhead: true,
	})
	open := s.cursorsOf(topics)
	for _, c := range open {
		reader.Add(c)
	}

	toldAt := time.Now()
	for ctx.Err() == nil && len(open) > 0 {
		results := reader.Poll(ctx)
		for _, result := range results {
			s.note(result)
			if replacement := s.rebound(result); replacement != nil {
				reader.Add(replacement)
				open = append(open, replacement)
			}
		}

		reader.Prefetch(ctx)
		for _, result := range results {
			if err := s.visit(ctx, result.Records); err != nil {
				// The visits of the other results then fail too, which marks their topics.
				cancel(err)
				s.Report.MarkUnfinished(result.Cursor.Topic, err)
			} else if s.Positions != nil && result.Kind == logreader.Fetched {
				s.Positions[partitionOf(result.Cursor)] = result.Next
			}
		}

		open = slices.DeleteFunc(open, (*logreader.Cursor).IsClosed)
		if s.Progress != nil && time.Since(toldAt) >= progressInterval {
			s.Progress(len(open))
			toldAt = time.Now()
		}
	}

	for _, c := range open {
		s.giveUp(c, whyUnfinished(c, context.Cause(ctx)))
	}
}

// cursorsOf returns a cursor for each partition, and reports the topics that have none.
func (s Scan) cursorsOf(topics []logreader.Topic) (cursors []*logreader.Cursor) {
	for _, t := range topics {
		if len(t.Leaders) == 0 {
			s.Report.MarkUnfinished(t.Name, errors.New("the cluster lists no partitions of it"))
		}
		for number, leader := range t.Leaders {
			cursors = append(cursors, &logreader.Cursor{Topic: t.Name, TopicID: t.ID, Partition: int32(number), Leader: leader, End: logreader.CurrentEnd})
		}
	}
	return cursors
}

// rebound closes a cursor whose bounds have just been found, if Positions, AwaitTransactions or Narrow give it others.
// It returns the cursor that reads within those, or nil if none is needed.
func (s Scan) rebound(result logreader.Result) *logreader.Cursor {
	if result.Kind != logreader.Bounded {
		return nil
	}
	c := result.Cursor

	end := result.Stable
	if s.AwaitTransactions && result.OpenTransaction {
		end = result.HighWatermark
	}

	next, isKnown := s.Positions[partitionOf(c)]
	if !isKnown {
		next = result.Next
	}
	if s.Narrow != nil {
		next, end = s.Narrow(partitionOf(c), next, end)
	}
	if s.Positions != nil {
		s.Positions[partitionOf(c)] = next
	}

	if next == result.Next && end == result.Stable {
		return nil
	}
	c.Close()

	switch {
	case next > end:
		s.Report.MarkUnfinished(c.Topic, fmt.Errorf("partition %d: %w before offset %d", c.Partition, logreader.ErrTruncated, next))
		return nil
	case next == end:
		return nil
	}
	return &logreader.Cursor{Topic: c.Topic, TopicID: c.TopicID, Partition: c.Partition, Leader: c.Leader, Next: next, End: end}
}

var errTopicDeleted = fmt.Errorf("it was %w", ErrDeleted)

// note reports what a result shows to be unreadable, and gives a partition up if another attempt is of no use.
func (s Scan) note(result logreader.Result) {
	c := result.Cursor

	switch {
	case result.OpenTransaction && !s.AwaitTransactions:
		s.Report.MarkOpenTransaction(c.Topic)
	case result.Kind == logreader.Deleted:
		s.Report.MarkDeleted(c.Topic, c.Partition, result.From, min(result.Next, c.End))
	case result.Kind != logreader.Failed:
		// Nothing is missing.
	case errors.Is(result.Err, kerr.TopicAuthorizationFailed):
		s.Report.MarkDenied(c.Topic)
		c.Close()
	case errors.Is(result.Err, logreader.ErrTopicGone):
		s.giveUp(c, errTopicDeleted)
	case s.AwaitTransactions && isBehindTransaction(result) && c.Failure.Duration() >= s.Timeout:
		s.giveUp(c, fmt.Errorf("in partition %d %w from offset %d on", c.Partition, ErrOpenTransaction, c.Next))
	case isFinal(result.Err) || c.Failure.Duration() >= s.Timeout:
		s.giveUp(c, whyUnfinished(c, nil))
	}
}

// isBehindTransaction reports whether a fetch was empty because it began at the last stable offset.
func isBehindTransaction(result logreader.Result) bool {
	return errors.Is(result.Err, logreader.ErrNothingSent) && result.Stable <= result.Cursor.Next
}

// visit passes on records until ctx ends.
func (s Scan) visit(ctx context.Context, records []*kgo.Record) error {
	for _, r := range records {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := s.Visit(r); err != nil {
			return err
		}
	}
	return nil
}

// isFinal reports whether another attempt would fail in the same way.
func isFinal(err error) bool {
	if rejection, ok := errors.AsType[*kerr.Error](err); ok {
		return !rejection.Retriable
	}
	return errors.Is(err, logreader.ErrUndecodable)
}

func (s Scan) giveUp(c *logreader.Cursor, reason error) {
	s.Report.MarkUnfinished(c.Topic, reason)
	c.Close()
}

// whyUnfinished prefers the partition's own failure to the cause that has ended the scan.
func whyUnfinished(c *logreader.Cursor, cause error) error {
	if c.Failure == nil {
		return cause
	}
	if errors.Is(c.Failure.Err, cause) {
		// The end of the scan has cut its last request short.
		return cause
	}
	return fmt.Errorf("partition %d cannot be read: %w", c.Partition, c.Failure.Err)
}
