// Package source reads the committed records of a topic from a table's position on.
//
// It sends its own fetches, since a consumer hides what a table must know: how far a read has come past
// aborted records, whether the topic is still the same one, and which offsets retention has deleted.
package source

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/table"
)

const (
	// tickInterval is the longest time between two updates, and the pause after a failed fetch.
	tickInterval = 200 * time.Millisecond
	// describeInterval is how soon an added partition is noticed.
	describeInterval = 5 * time.Second
	// lookupTimeout bounds a request for the topic's leaders or offsets.
	lookupTimeout = 5 * time.Second
	// outageAfter is how long a partition may fail, as during an election, before that counts as an outage.
	outageAfter = 5 * time.Second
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
		position.LastRecords[p.Partition] = identify(p.Records[len(p.Records)-1])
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

// reader is the state of Read. The goroutines of its fetches use only cluster and responses.
type reader struct {
	cluster *client.Client
	from    table.Position
	topicID [16]byte

	partitions  []*partition
	describedAt time.Time

	fetches   sync.WaitGroup
	responses chan response
	// isBusy has the leaders with an open fetch.
	isBusy     map[int32]bool
	fetchBytes int32
}

// Read sends updates until ctx ends, or until reading on could miss or repeat records.
func Read(ctx context.Context, cluster *client.Client, from table.Position, updates chan<- Update) error {
	r := &reader{cluster: cluster, from: from, responses: make(chan response), isBusy: map[int32]bool{}, fetchBytes: minFetchBytes}
	id, err := base64.RawURLEncoding.DecodeString(from.TopicID)
	if err != nil {
		return fmt.Errorf("the topic's id: %w", err)
	}
	copy(r.topicID[:], id)

	ctx, cancel := context.WithCancel(ctx)
	defer r.fetches.Wait()
	defer cancel()

	if err := r.describe(ctx); err != nil {
		return err
	}

	for {
		r.startFetches(ctx)
		pages, err := r.awaitResponse(ctx)
		if err != nil {
			return err
		}

		// The next response is then on its way while the caller is busy.
		r.startFetches(ctx)
		select {
		case updates <- newUpdate(pages, r.partitions):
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

// awaitResponse returns the pages of one response, if one comes soon.
func (r *reader) awaitResponse(ctx context.Context) ([]Page, error) {
	select {
	case response := <-r.responses:
		return r.receive(ctx, response)
	case <-time.After(tickInterval):
		return nil, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (r *reader) needsDescription() bool {
	for _, p := range r.partitions {
		if p.failure != nil {
			return time.Since(r.describedAt) >= tickInterval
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
			r.partitions = append(r.partitions, newPartition(described.ID, r.from, r.describedAt))
		}

		p := r.partitions[i]
		p.leader = described.Leader
		if p.leader < 0 && !p.isFetching {
			p.fail(errors.New("it has no leader"), r.describedAt)
		}
	}
	return nil
}

// newUpdate adds the state of all partitions to some pages.
func newUpdate(pages []Page, partitions []*partition) Update {
	update := Update{Pages: pages, CompleteAt: time.Now(), isCompared: true}

	for _, p := range partitions {
		if p.completeAt.Before(update.CompleteAt) {
			update.CompleteAt = p.completeAt
		}
		if p.cursor < p.next && p.failure == nil {
			update.isCompared = false
		}

		switch {
		case p.hasOutage():
			update.Outage = fmt.Errorf("partition %d cannot be read: %w", p.id, p.failure.cause)
		case !p.isAtEnd:
			update.Behind = true
		}
	}
	return update
}
