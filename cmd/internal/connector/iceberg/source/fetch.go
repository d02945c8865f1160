package source

import (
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
		p.isFetching = true
		request.Reads = append(request.Reads, ops.Read{Topic: r.from.Topic, TopicID: r.topicID, Partition: p.id, Offset: p.fetchOffset()})

		if p.state == behind && p.goal > p.fetchOffset() {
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

	for i, p := range response.partitions {
		p.isFetching = false
		if response.err != nil {
			p.fail(response.err, time.Now())
			continue
		}

		before := p.next
		page, err := r.receivePage(ctx, p, response.pages[i])
		if err != nil {
			return nil, err
		}
		if p.next > before {
			pages = append(pages, page)
		}
	}

	r.fetchBytes = nextFetchBytes(r.fetchBytes, response.pages, pages)
	return pages, nil
}

// receivePage returns an error only if waiting does not help.
func (r *reader) receivePage(ctx context.Context, p *partition, raw ops.Page) (Page, error) {
	switch {
	case errors.Is(raw.Err, ops.ErrOmitted):
		// The client waits as long as the quota demands.
		return Page{}, nil
	case errors.Is(raw.Err, kerr.OffsetOutOfRange), raw.Err == nil && raw.Raw.HighWatermark < p.next:
		return r.explainRange(ctx, p)
	case errors.Is(raw.Err, kerr.TopicAuthorizationFailed):
		return Page{}, fmt.Errorf("read %s: %w", raw.Topic, client.Typed(raw.Err))
	case raw.Err != nil:
		p.fail(raw.Err, time.Now())
		return Page{}, nil
	}

	records, next, err := raw.Records()
	if err != nil && len(records) == 0 {
		// A batch is damaged. Another replica may have it whole.
		p.fail(fmt.Errorf("offset %d: %w", raw.Offset, err), time.Now())
		return Page{}, nil
	}
	if err != nil {
		// The next fetch begins at that batch.
		next = records[len(records)-1].Offset + 1
	}

	return p.accept(fetched{from: raw.Offset, to: next, records: records, stable: raw.Raw.LastStableOffset, end: raw.Raw.HighWatermark}, time.Now())
}

// explainRange finds out why a leader lacks a partition's offset.
func (r *reader) explainRange(ctx context.Context, p *partition) (Page, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()

	starts, err := r.cluster.Offsets(ctx, r.from.Topic, client.Start(), p.id)
	if err == nil && starts[p.id] > p.fetchOffset() {
		return p.skipTo(starts[p.id]), nil
	}

	ends, err := r.cluster.Offsets(ctx, r.from.Topic, client.End(), p.id)
	if err == nil && ends[p.id] < p.next {
		return Page{}, beyondEndError(p.id, p.next, ends[p.id])
	}

	// A new leader has not caught up, or cannot read its remote storage.
	p.fail(kerr.OffsetOutOfRange, time.Now())
	return Page{}, nil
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
