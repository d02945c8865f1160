package bench

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
)

// stickyBytes is how much goes to one partition before another has its turn.
const stickyBytes = 64 << 10

// Produce writes records and measures how long they take to be acknowledged. The first that fails
// ends the run, and so does ctx: then there is an error, and a result too unless nothing had begun.
func Produce(ctx context.Context, config Config) (*Result, error) { return produce(ctx, config, nil) }

// EndToEnd is Produce, and measures also how long records take to reach a consumer. Their keys
// are 16 bytes: a mark of the run, since others may write to the topic, and the time they were due.
func EndToEnd(ctx context.Context, config Config) (*Result, error) {
	return produce(ctx, config, slices.Clip(binary.BigEndian.AppendUint64(nil, rand.Uint64())))
}

func produce(ctx context.Context, config Config, mark []byte) (*Result, error) {
	r := newRun(ctx, config)
	defer r.close()
	producers, consumer, err := r.connectProducers(mark != nil)
	if err != nil {
		return nil, client.Typed(err)
	}
	r.ofRecords, r.begin = []*latencies{&r.sendDelay, &r.acknowledge}, time.Now()
	if consumer != nil {
		r.ofRecords = append(r.ofRecords, &r.endToEnd)
		r.workers.Go(func() { r.receive(consumer, mark) })
	}
	awaited := func() bool { return r.records.Load() < r.sent.Load() }
	r.workers.Go(func() {
		var sending sync.WaitGroup
		for number, c := range producers {
			sending.Go(func() { r.send(c, number, mark) })
		}
		for sending.Wait(); awaited() && r.ctx.Err() == nil; {
			pause(r.ctx, time.Millisecond)
		}
		r.end(errDone)
	})
	return r.watch(func() bool { // a record may have been read whose acknowledgement never comes
		return awaited() || slices.ContainsFunc(producers, func(c *kgo.Client) bool { return c.BufferedProduceRecords() > 0 })
	})
}

// connectProducers does beforehand what the first records would else be charged with.
func (r *run) connectProducers(withConsumer bool) (producers []*kgo.Client, consumer *kgo.Client, err error) {
	ctx, cancel := context.WithTimeout(r.ctx, r.Patience)
	defer cancel()
	_, ends, err := r.bounds(ctx)
	if err != nil {
		return nil, nil, err
	}
	if withConsumer {
		from := map[int32]kgo.Offset{}
		for partition, end := range ends {
			from[partition] = kgo.NewOffset().At(end.Offset)
		}
		if consumer, err = r.connect(ctx, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{r.Topic: from})); err != nil {
			return nil, nil, err
		}
	}
	for range r.Clients {
		// Not adaptive: a partitioner that avoids a slow broker would hide it.
		c, err := r.connect(ctx, kgo.WithHooks(r), kgo.RecordPartitioner(kgo.UniformBytesPartitioner(stickyBytes, false, false, nil)))
		if err != nil {
			return nil, nil, err
		}
		if _, _, err := c.ProducerID(ctx); err != nil {
			return nil, nil, fmt.Errorf("get a producer id: %w", err)
		}
		producers = append(producers, c)
	}
	return producers, consumer, nil
}

// send produces the records of one client, and waits for their acknowledgements.
func (r *run) send(c *kgo.Client, number int, mark []byte) {
	first := int64(number * len(r.Corpus) / r.Clients) // each goes through all values, from a place of its own
	r.pace(number, func(i int64, due time.Duration) {
		record := &kgo.Record{Topic: r.Topic, Value: r.Corpus[(first+i/int64(r.Clients))%int64(len(r.Corpus))]}
		if mark != nil {
			record.Key = binary.BigEndian.AppendUint64(mark, uint64(due))
		}
		c.Produce(r.ctx, record, func(record *kgo.Record, err error) {
			if err != nil {
				r.end(err)
				return
			}
			r.measure(&r.acknowledge, due, 1)
			if mark == nil {
				r.bytes.Add(int64(len(record.Value)))
				r.records.Add(1)
			}
		})
	})
	_ = c.Flush(r.ctx) // it fails only when the run has ended
}

// receive reads the records of this run until it ends.
func (r *run) receive(c *kgo.Client, mark []byte) {
	for r.ctx.Err() == nil {
		fetches := c.PollFetches(r.ctx)
		fetches.EachRecord(func(record *kgo.Record) {
			if due, ours := bytes.CutPrefix(record.Key, mark); ours && len(due) == 8 {
				r.measure(&r.endToEnd, time.Duration(binary.BigEndian.Uint64(due)), 1)
				r.bytes.Add(int64(len(record.Value)))
				r.records.Add(1)
			}
		})
		if err := fetches.Err(); err != nil {
			r.end(err)
		}
	}
}
