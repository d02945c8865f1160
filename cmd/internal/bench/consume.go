package bench

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ErrEmpty is the error of Consume for a topic without records.
var ErrEmpty = errors.New("the topic has no records to read")

// share is the partitions that one client reads.
type share struct {
	client *kgo.Client
	from   map[int32]kgo.Offset
	ends   map[int32]int64 // of those that are not read to there yet
}

// Consume reads a topic from its start to where it ends now, without a group, and measures how long
// each poll waits. Errors are as those of Produce.
func Consume(ctx context.Context, config Config) (*Result, error) {
	r := newRun(ctx, config)
	defer r.close()
	shares, err := r.connectConsumers()
	if err != nil {
		return nil, err
	}
	r.main, r.begin = &r.poll, time.Now()
	if r.Duration > 0 {
		defer time.AfterFunc(r.Duration, func() { r.end(errDone) }).Stop()
	}
	r.workers.Go(func() {
		var reading sync.WaitGroup
		var taken atomic.Int64
		for _, s := range shares {
			reading.Go(func() { r.read(s, &taken) })
		}
		reading.Wait()
		r.end(errDone)
	})
	return r.watch(func() bool { return true })
}

// connectConsumers deals out the partitions that have records. Nothing is fetched yet.
func (r *run) connectConsumers() (shares []share, err error) {
	ctx, cancel := context.WithTimeout(r.ctx, r.Patience)
	defer cancel()
	starts, ends, err := r.bounds(ctx)
	if err != nil {
		return nil, err
	}
	filled := slices.DeleteFunc(slices.Sorted(maps.Keys(ends)), func(p int32) bool { return starts[p] >= ends[p] })
	if len(filled) == 0 {
		return nil, ErrEmpty
	}
	for i, partition := range filled {
		if i < r.Clients {
			c, err := r.connect(ctx, kgo.WithHooks(&r.compression), kgo.KeepControlRecords()) // a transaction's marker may be the last offset
			if err != nil {
				return nil, err
			}
			shares = append(shares, share{c, map[int32]kgo.Offset{}, map[int32]int64{}})
		}
		s := shares[i%r.Clients]
		s.from[partition] = kgo.NewOffset().At(starts[partition])
		s.ends[partition] = ends[partition]
	}
	return shares, nil
}

// read reads one share. taken counts for all, so that they stop at Config.Records exactly.
func (r *run) read(s share, taken *atomic.Int64) {
	s.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{r.Topic: s.from})
	for total := r.total(); len(s.ends) > 0 && taken.Load() < total; {
		asked := time.Since(r.begin)
		fetches := s.client.PollFetches(r.ctx)
		if err := fetches.Err(); err != nil {
			r.end(err)
			return
		}
		r.measure(&r.poll, asked, 1)
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			end := s.ends[p.Partition]
			var records, size int64
			for _, record := range p.Records {
				if record.Offset < end && !record.Attrs.IsControl() && taken.Add(1) <= total {
					records, size = records+1, size+int64(len(record.Value))
				}
			}
			r.bytes.Add(size)
			r.records.Add(records)
			if n := len(p.Records); n > 0 && p.Records[n-1].Offset >= end-1 {
				delete(s.ends, p.Partition)
				s.client.PauseFetchPartitions(map[string][]int32{r.Topic: {p.Partition}})
			}
		})
	}
}
