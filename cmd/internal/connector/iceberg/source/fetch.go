package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops"
)

const (
	// fetchWait is how long a leader waits for records.
	fetchWait = 500 * time.Millisecond
	// storedWait is for records that are known to exist. Kafka before 3.8 cancels a read from remote storage
	// at the end of the wait.
	storedWait = 2 * time.Second

	// A fetch asks for so many compressed bytes that its records take about decodedBytes.
	minFetchBytes = 32 << 10
	maxFetchBytes = 2 << 20
	decodedBytes  = 4 << 20
	// maxDecompressedBytes ends the decoding of a response that grows far more than the one before it.
	maxDecompressedBytes = 2 * decodedBytes
)

// response is the result of one fetch.
type response struct {
	leader     int32
	partitions []*partition
	// pages has one for each of the partitions, unless there is an error.
	pages []ops.Page
	err   error
}

// startFetches sends a fetch to each leader that has none open.
func (r *reader) startFetches(ctx context.Context) {
	now := time.Now()
	byLeader := map[int32][]*partition{}
	for _, p := range r.partitions {
		if p.isReady(now) && !r.isBusy[p.leader] {
			byLeader[p.leader] = append(byLeader[p.leader], p)
		}
	}

	for leader, partitions := range byLeader {
		r.startFetch(ctx, leader, partitions)
	}
}

func (r *reader) startFetch(ctx context.Context, leader int32, partitions []*partition) {
	// The first partitions may fill the response, so they take turns.
	slices.SortStableFunc(partitions, func(a, b *partition) int { return a.servedAt.Compare(b.servedAt) })

	request := ops.Fetch{Committed: true, PartitionBytes: r.fetchBytes, MaxBytes: r.fetchBytes, Wait: fetchWait}
	for _, p := range partitions {
		offset := p.beginFetch()
		request.Reads = append(request.Reads, ops.Read{Topic: r.from.Topic, TopicID: r.topicID, Partition: p.id, Offset: offset})

		if !p.isAtEnd && p.goal > offset {
			request.Wait = storedWait
		}
	}

	r.isBusy[leader] = true
	r.fetches.Go(func() {
		fetched, err := request.Send(ctx, r.cluster.Kgo().Broker(int(leader)))
		select {
		case r.responses <- response{leader: leader, partitions: partitions, pages: fetched.Pages, err: err}:
		case <-ctx.Done():
		}
	})
}

// receive decodes a response, and returns the pages that bring something new.
func (r *reader) receive(ctx context.Context, response response) (pages []Page, err error) {
	r.isBusy[response.leader] = false
	budget := ops.NewBudget(maxDecompressedBytes)
	var outOfRange []*partition

	for i, p := range response.partitions {
		p.isFetching = false

		switch {
		case response.err != nil:
			p.fail(response.err, time.Now())

		case isOutOfRange(p, response.pages[i]):
			outOfRange = append(outOfRange, p)

		default:
			before := p.next
			page, err := decodePage(p, response.pages[i], budget, time.Now())
			if err != nil {
				return nil, err
			}
			if p.next > before {
				pages = append(pages, page)
			}
		}
	}

	r.fetchBytes = nextFetchBytes(r.fetchBytes, response.pages, pages)
	if budget.IsSpent() {
		r.fetchBytes = minFetchBytes
	}

	gaps, err := r.explainRanges(ctx, outOfRange)
	return append(pages, gaps...), err
}

func isOutOfRange(p *partition, raw ops.Page) bool {
	if raw.Err != nil {
		return errors.Is(raw.Err, kerr.OffsetOutOfRange)
	}

	// A fetch that begins at the last record succeeds also if the partition now ends before next.
	return raw.Raw.HighWatermark < p.next
}

// decodePage returns an error only if waiting does not help.
func decodePage(p *partition, raw ops.Page, budget *ops.Budget, now time.Time) (Page, error) {
	switch {
	case errors.Is(raw.Err, ops.ErrOmitted):
		// The client waits as long as the quota demands.
		return Page{}, nil
	case errors.Is(raw.Err, kerr.TopicAuthorizationFailed):
		return Page{}, fmt.Errorf("the connector's user has lost Read on the topic %s; grant it again: %w", raw.Topic, client.Typed(raw.Err))
	case raw.Err != nil:
		p.fail(raw.Err, now)
		return Page{}, nil
	}

	records, next, err := raw.RecordsWithin(budget)
	if err != nil && len(records) == 0 {
		// A batch is damaged. Another replica may have it whole.
		p.fail(fmt.Errorf("offset %d: %w", raw.Offset, err), now)
		return Page{}, nil
	}
	if err != nil {
		// The next fetch begins at that batch.
		next = records[len(records)-1].Offset + 1
	}

	if err := p.checkMissingLast(raw, records); err != nil {
		return Page{}, err
	}
	return p.accept(fetched{from: raw.Offset, to: next, records: records, stable: raw.Raw.LastStableOffset, end: raw.Raw.HighWatermark}, now)
}

// explainRanges finds out why a leader lacks the offsets of some partitions, and returns a page for each gap.
func (r *reader) explainRanges(ctx context.Context, partitions []*partition) (gaps []Page, err error) {
	if len(partitions) == 0 {
		return nil, nil
	}

	var ids []int32
	for _, p := range partitions {
		ids = append(ids, p.id)
	}
	starts, startsErr := offsetsAt(ctx, r.cluster, r.from.Topic, client.Start(), ids)
	ends, endsErr := offsetsAt(ctx, r.cluster, r.from.Topic, client.End(), ids)

	for _, p := range partitions {
		end, isListed := ends[p.id]

		switch {
		case startsErr != nil || endsErr != nil:
			p.fail(cmp.Or(startsErr, endsErr), time.Now())

		case isListed && end < p.next:
			return nil, beyondEndError(p.id, p.next, end)

		case starts[p.id] > p.cursor:
			page := p.skipTo(starts[p.id])
			if page.Gap != nil {
				gaps = append(gaps, page)
			}

		default:
			// A new leader has not caught up, or cannot read its remote storage.
			p.fail(kerr.OffsetOutOfRange, time.Now())
		}
	}
	return gaps, nil
}

// nextFetchBytes returns the size of the next fetches, by how the last response has grown when decoded.
func nextFetchBytes(current int32, raw []ops.Page, decoded []Page) int32 {
	var before, after int64
	for _, page := range raw {
		if page.Raw != nil {
			before += int64(len(page.Raw.RecordBatches))
		}
	}
	for _, page := range decoded {
		for _, record := range page.Records {
			after += MemoryOf(record)
		}
	}

	if after == 0 {
		return current
	}
	fitting := decodedBytes * before / after
	return int32(max(minFetchBytes, min(fitting, 2*int64(current), maxFetchBytes)))
}

// MemoryOf returns about how many bytes a decoded record takes.
func MemoryOf(r *kgo.Record) int64 {
	const ofRecord, ofHeader = 200, 48

	size := ofRecord + len(r.Key) + len(r.Value)
	for _, header := range r.Headers {
		size += ofHeader + len(header.Key) + len(header.Value)
	}
	return int64(size)
}
