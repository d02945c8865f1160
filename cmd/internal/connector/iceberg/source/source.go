// Package source reads the committed records of a topic from a table's position on.
package source

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/table"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/logreader"
)

const (
	fetchBytes = 2 << 20
	// updateBytes is about how much memory the records of an update take.
	updateBytes = 1 << 20

	// describeAfterFailure is how soon a failure is traced to a deleted topic or a rejected login.
	describeAfterFailure = 200 * time.Millisecond
	// describeInterval is how soon an added partition is noticed.
	describeInterval = 5 * time.Second
	// lookupTimeout bounds a request for the topic's leaders or offsets.
	lookupTimeout = 5 * time.Second
	// ordersTimeout bounds the reading of a topic's orders from one broker.
	ordersTimeout = 15 * time.Second
)

// Update is what has been read since the last one, which may be nothing.
type Update struct {
	Pages []Page
	// Behind says that the topic has further records that can be read now.
	Behind bool
	// CompleteAt is a time at which the topic had no record that is still unread. Until there has been one,
	// it is the time at which the reading began.
	CompleteAt time.Time
	// Outage says why a partition cannot be read. The others go on.
	Outage error
	// Compaction is for the position after the pages.
	table.Compaction

	// isCompared says that no partition that can be read has yet to show its last record.
	isCompared bool
}

// Page is the progress of one partition.
type Page struct {
	Partition int32
	Records   []*kgo.Record
	// Next is the offset from which to go on.
	Next int64
	// Gap is nil unless the topic has deleted offsets before Next that were not read.
	Gap *table.Gap
}

// Advance moves a position past the page.
func (p Page) Advance(position table.Position) {
	position.Offsets[p.Partition] = p.Next
	if p.Gap != nil {
		// Another replica may still have the gap's records, which would look like another history.
		delete(position.LastRecords, p.Partition)
	}
	if len(p.Records) > 0 {
		position.LastRecords[p.Partition] = logreader.Identify(p.Records[len(p.Records)-1])
	}
}

// Split returns a page with the first records, at least one, and a page with the others, if there are any.
func (p Page) Split(records int) (first, rest Page) {
	if records == len(p.Records) {
		return p, Page{}
	}

	first = Page{Partition: p.Partition, Records: p.Records[:records], Next: p.Records[records].Offset, Gap: p.Gap}
	rest = Page{Partition: p.Partition, Records: p.Records[records:], Next: p.Next}
	return first, rest
}

// reader is the state of Read.
type reader struct {
	cluster *client.Client
	from    table.Position
	topicID [16]byte

	log         *logreader.Reader
	partitions  []*partition
	describedAt time.Time

	// deleteRetention is the topic's at the time configuredAt, in milliseconds.
	deleteRetention int64
	configuredAt    time.Time
	missedDeletes   table.MissedDeletes
}

// Read sends updates until ctx ends, or until reading on could miss or repeat records.
func Read(ctx context.Context, cluster *client.Client, from table.Position, updates chan<- Update) error {
	options := logreader.Options{Cluster: ops.KgoTransport(cluster.Kgo()), MetadataTimeout: lookupTimeout, FetchBytes: fetchBytes, PartBytes: updateBytes}
	r := &reader{cluster: cluster, from: from, log: logreader.New(options), missedDeletes: from.MissedDeletes}

	id, err := parseTopicID(from.TopicID)
	if err != nil {
		return err
	}
	r.topicID = id

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	if err := r.describe(ctx); err != nil {
		return err
	}

	for {
		pages, err := r.poll(ctx)
		if err != nil {
			return err
		}

		// The next response is then on its way while the caller is busy.
		r.log.Prefetch(ctx)
		select {
		case updates <- r.newUpdate(pages):
		case <-ctx.Done():
			return ctx.Err()
		}

		if r.needsDescription() {
			// If the cluster is away, the fetches tell of that.
			err := r.describe(ctx)
			if err != nil && !connector.IsClusterOutage(err) {
				return err
			}
		}
	}
}

func parseTopicID(text string) (id [16]byte, _ error) {
	decoded, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return id, fmt.Errorf("the topic's id: %w", err)
	}

	copy(id[:], decoded)
	return id, nil
}

// poll returns the pages that bring something new, if some come soon.
func (r *reader) poll(ctx context.Context) (pages []Page, err error) {
	for _, result := range r.log.Poll(ctx) {
		p := r.partitions[result.Cursor.Partition]
		before := p.Next

		page, err := r.apply(ctx, p, result)
		if err != nil {
			return nil, err
		}
		if p.Next > before {
			pages = append(pages, page)
		}
	}
	return pages, ctx.Err()
}

// apply moves a partition by a result. It returns an error only if waiting does not help.
func (r *reader) apply(ctx context.Context, p *partition, result logreader.Result) (Page, error) {
	switch result.Kind {
	case logreader.Fetched:
		if err := r.checkTombstones(ctx, p, result); err != nil {
			return Page{}, err
		}
		return p.accept(result)
	case logreader.Deleted:
		return p.skipTo(result.Next), nil
	default:
		p.IsAtEnd = false
		return Page{}, r.checkFailure(ctx, p, result.Err)
	}
}

// checkFailure returns nil for a failure that may pass.
func (r *reader) checkFailure(ctx context.Context, p *partition, cause error) error {
	if errors.Is(cause, kerr.TopicAuthorizationFailed) {
		return fmt.Errorf("the connector's user has lost Read on the topic %s; grant it again: %w", r.from.Topic, client.Typed(cause))
	}
	if !errors.Is(cause, logreader.ErrTruncated) {
		return nil
	}

	// A fetch also fails so if a new leader has not caught up, or cannot read its remote storage.
	ends, err := offsetsAt(ctx, r.cluster, r.from.Topic, client.End(), []int32{p.id})
	end, isListed := ends[p.id]
	if err == nil && isListed && end < p.Next {
		return beyondEndError(p.id, p.Next, end)
	}
	return nil
}

func (r *reader) needsDescription() bool {
	for _, p := range r.partitions {
		if p.Cursor.Failure != nil {
			return time.Since(r.describedAt) >= describeAfterFailure
		}
	}
	return time.Since(r.describedAt) >= describeInterval
}

// describe finds the topic's partitions and their leaders.
func (r *reader) describe(ctx context.Context) error {
	topic, err := Describe(ctx, r.cluster, r.from.Topic)
	r.describedAt = time.Now()
	if err != nil {
		return err
	}
	if topic.ID != r.from.TopicID {
		return otherTopicError(r.from, topic)
	}

	for i, described := range topic.Partitions {
		if i == len(r.partitions) {
			p := newPartition(described.ID, r.topicID, r.from, r.describedAt)
			r.partitions = append(r.partitions, p)
			r.log.Add(p.Cursor)
		}
		r.partitions[i].Cursor.Leader = described.Leader
	}
	return nil
}

// newUpdate adds the state of all partitions to some pages.
func (r *reader) newUpdate(pages []Page) Update {
	update := Update{Pages: pages, CompleteAt: time.Now(), isCompared: true}
	update.CaughtUpAt = update.CompleteAt.UnixMilli()
	update.MissedDeletes = r.missedDeletes

	for _, p := range r.partitions {
		update.CaughtUpAt = min(update.CaughtUpAt, p.caughtUpAt())
		if p.CompleteAt.Before(update.CompleteAt) {
			update.CompleteAt = p.CompleteAt
		}
		if p.Cursor.IsRereading() && p.Cursor.Failure == nil {
			update.isCompared = false
		}

		switch {
		case p.HasOutage():
			update.Outage = fmt.Errorf("partition %d cannot be read: %w", p.id, p.Cursor.Failure.Err)
		case !p.IsAtEnd:
			update.Behind = true
		}
	}
	return update
}
