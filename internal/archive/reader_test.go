package archive

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/millrace/millrace/internal/archive/store/storetest"
)

const storeDelay = 100 * time.Millisecond

// chunked returns a point whose partitions have so many chunks, each with one record.
func chunked(t *testing.T, partitions, chunks int) (*Snapshot, *storetest.Memory) {
	s, ctx := new(storetest.Memory), t.Context()
	w := got(Create(ctx, s, "c"))
	w.blockBytes, w.chunkBytes = len(batches(0, 1)), len(batches(0, 1))

	topic := Topic{Name: "t"}
	for range partitions {
		p := w.Partition(0)
		got(0, p.Append(ctx, batches(0, int64(chunks))))
		topic.Partitions = append(topic.Partitions, got(p.Close(ctx)))
	}

	got(0, w.Commit(ctx, time.Now(), State{Topics: []Topic{topic}}, nil))
	return got(Open(ctx, s, "", time.Time{})), s
}

// delay makes each request take some time, and returns the most that were in flight.
func delay(s *storetest.Memory, duration func() time.Duration) (peak *int) {
	var mu sync.Mutex
	inFlight, peak := 0, new(int)

	s.Inject(func(_ context.Context, _, _ string, serve func() error) error {
		mu.Lock()
		inFlight++
		*peak = max(*peak, inFlight)
		wait := duration()
		mu.Unlock()

		time.Sleep(wait)

		mu.Lock()
		defer mu.Unlock()
		inFlight--
		return serve()
	})
	return peak
}

func TestOnePartitionIsReadInOrderWithManyRequestsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const chunks = 300 // which take two pages
		point, s := chunked(t, 1, chunks)
		random := rand.New(rand.NewPCG(1, 2))
		peak := delay(s, func() time.Duration { return time.Duration(random.Int64N(int64(storeDelay))) })

		var read []byte
		began := time.Now()
		err := point.Records(t.Context(), point.Topics[0].Partitions[0], 0, func(p Piece) error {
			read = append(read, p.Batches...)
			return nil
		})

		if err != nil || !bytes.Equal(read, batches(0, chunks)) {
			t.Fatalf("read %d bytes that are not the log's, or: %v", len(read), err)
		}
		if *peak < footersAhead || *peak > readerRequests {
			t.Errorf("%d requests were in flight, want %d to %d", *peak, footersAhead, readerRequests)
		}
		if took := time.Since(began); took > 20*storeDelay {
			t.Errorf("%d requests took %s", 2*chunks, took)
		}
	})
}

func TestPartitionsShareTheRequestsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		point, s := chunked(t, 100, 3)
		peak := delay(s, func() time.Duration { return storeDelay })

		if gaps, err := point.Verify(t.Context(), true); len(gaps) > 0 || err != nil {
			t.Fatal(gaps, err)
		}
		if *peak != readerRequests {
			t.Errorf("%d requests were in flight, want %d", *peak, readerRequests)
		}
	})
}

func TestPartitionsShareTheMemoryForReadingAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions, chunks, blocksInMemory = 3, 10, 5
		point, s := chunked(t, partitions, chunks)
		reader := point.NewReader()
		reader.memory = semaphore.NewWeighted(int64(blocksInMemory * len(batches(0, 1))))

		var requests, visits atomic.Int64
		s.Inject(func(_ context.Context, _, _ string, serve func() error) error {
			requests.Add(1)
			return serve()
		})

		target := make(chan struct{})
		var readers sync.WaitGroup
		for _, log := range point.Topics[0].Partitions {
			readers.Go(func() {
				got(0, reader.Records(t.Context(), log, 0, func(Piece) error {
					<-target
					visits.Add(1)
					return nil
				}))
			})
		}

		synctest.Wait()
		const lists = partitions * (1 + chunks)
		if blocks := requests.Load() - lists; blocks != blocksInMemory {
			t.Errorf("%d blocks were read while the target took none, want %d", blocks, blocksInMemory)
		}

		close(target)
		readers.Wait()
		if visits.Load() != partitions*chunks {
			t.Errorf("%d blocks were visited, want %d", visits.Load(), partitions*chunks)
		}
	})
}

func TestAFailedDownloadCancelsTheOthers(t *testing.T) {
	const chunks = 8
	// The page is the first request, the footers follow, and then the blocks.
	for name, failing := range map[string]struct{ firstHanging, request int64 }{
		"a footer": {2, 1 + chunks},
		"a block":  {2 + chunks, 1 + 2*chunks},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				point, s := chunked(t, 1, chunks)
				refused := errors.New("refused")
				var requests, hanging atomic.Int64
				s.Inject(func(ctx context.Context, _, _ string, serve func() error) error {
					switch n := requests.Add(1); {
					case n == failing.request:
						return refused
					case n >= failing.firstHanging:
						hanging.Add(1)
						defer hanging.Add(-1)
						<-ctx.Done()
						return ctx.Err()
					}
					time.Sleep(storeDelay)
					return serve()
				})

				err := point.Records(t.Context(), point.Topics[0].Partitions[0], 0, func(p Piece) error {
					t.Errorf("offset %d was visited", p.Start)
					return nil
				})
				if err != refused || hanging.Load() > 0 {
					t.Errorf("got %v with %d requests in flight, want %v with none", err, hanging.Load(), refused)
				}
			})
		})
	}
}
