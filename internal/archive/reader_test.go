package archive

import (
	"bytes"
	"cmp"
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

func TestAFailedDownloadCancelsTheLaterOnes(t *testing.T) {
	const chunks, failing = 8, 3
	for name, soundReads := range map[string]int64{"a footer": 0, "a block": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				point, s := chunked(t, 1, chunks)
				log := point.Topics[0].Partitions[0]
				place := map[string]int{}
				for i, chunk := range got(point.Children(t.Context(), log.Pages[0])) {
					place[point.path(chunk.Ref)] = i
				}

				// The chunks before the failing one are slow, and those after it hang.
				refused := errors.New("refused")
				var reads [chunks]atomic.Int64
				var canceled atomic.Int64
				s.Inject(func(ctx context.Context, _, name string, serve func() error) error {
					i, isChunk := place[name]
					switch {
					case !isChunk, reads[i].Add(1) <= soundReads:
						return serve()
					case i < failing:
						time.Sleep(storeDelay)
						return cmp.Or(ctx.Err(), serve())
					case i == failing:
						return refused
					}
					<-ctx.Done()
					canceled.Add(1)
					return ctx.Err()
				})

				var reached int64
				err := point.Records(t.Context(), log, 0, func(p Piece) error {
					reached = p.End
					return nil
				})
				if err != refused || reached != failing {
					t.Errorf("got %v at offset %d, want %v at %d", err, reached, refused, failing)
				}
				if later := int64(chunks - failing - 1); canceled.Load() != later {
					t.Errorf("%d requests were canceled, want %d", canceled.Load(), later)
				}
			})
		})
	}
}
