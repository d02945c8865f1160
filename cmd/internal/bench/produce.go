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
	"github.com/millrace/millrace/internal/timeutil"
)

// stickyBytes is how much goes to one partition before another has its turn.
const stickyBytes = 64 << 10

// Produce writes records and measures how long they take to be acknowledged. The first that fails
// ends the run, and so does ctx: then there is an error, and a result too unless nothing had begun.
func Produce(ctx context.Context, config Config) (*Result, error) { return produce(ctx, config, nil) }

// EndToEnd is Produce, and measures also how long records take to reach consumers. Their keys
// are 16 bytes: a mark of the run, since others may write to the topic, and the time they were due.
func EndToEnd(ctx context.Context, config Config) (*Result, error) {
	return produce(ctx, config, slices.Clip(binary.BigEndian.AppendUint64(nil, rand.Uint64())))
}

func produce(ctx context.Context, config Config, mark []byte) (*Result, error) {
	r := newRun(ctx, config)
	defer r.close()
	readers := 0
	if mark != nil {
		readers = int(r.copies())
	}
	producers, consumers, err := r.connectProducers(readers, r.producerOptions)
	if err != nil {
		return nil, client.Typed(err)
	}
	r.ofRecords, r.main, r.begin = []*latencies{&r.sendDelay, &r.acknowledge}, &r.acknowledge, time.Now()
	if mark != nil {
		r.ofRecords, r.main = append(r.ofRecords, &r.endToEnd), &r.endToEnd
	}
	for _, consumer := range consumers {
		r.workers.Go(func() { r.receive(consumer, mark) })
	}
	var sending sync.WaitGroup
	for number, c := range producers {
		sending.Go(func() { r.send(c, number, mark) })
	}
	r.workers.Go(func() { r.endAfter(&sending) })
	return r.watch(func() bool { // a record may have been read whose acknowledgement never comes
		return r.awaited() || slices.ContainsFunc(producers, func(c *kgo.Client) bool { return c.BufferedProduceRecords() > 0 })
	})
}

func (r *run) producerOptions(int) []kgo.Opt {
	// Not adaptive: a partitioner that avoids a slow broker would hide it.
	partitioner := kgo.UniformBytesPartitioner(stickyBytes, false, false, nil)
	if r.RoundRobin { // franz-go's own would have all clients begin with the same partition
		partitioner = kgo.ManualPartitioner()
	}
	return []kgo.Opt{kgo.RecordPartitioner(partitioner)}
}

// awaited reports whether a record was sent and is not counted yet.
func (r *run) awaited() bool { return r.counted() < r.sent.Load() }

// endAfter ends the run once the senders have returned and all their records are counted.
func (r *run) endAfter(sending *sync.WaitGroup) {
	for sending.Wait(); r.awaited() && r.ctx.Err() == nil; {
		timeutil.Sleep(r.ctx, time.Millisecond)
	}
	r.end(errDone)
}

// connectProducers does beforehand what the first records would else be charged with.
func (r *run) connectProducers(readers int, options func(number int) []kgo.Opt) (producers, consumers []*kgo.Client, err error) {
	ctx, cancel := context.WithTimeout(r.ctx, r.Patience)
	defer cancel()
	_, ends, err := r.bounds(ctx)
	if err != nil {
		return nil, nil, err
	}
	r.partitions = len(ends)
	for range readers {
		from := map[int32]kgo.Offset{}
		for partition, end := range ends {
			from[partition] = kgo.NewOffset().At(end)
		}
		reading := []kgo.Opt{kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{r.Topic: from})}
		if r.PerTransaction > 0 {
			reading = append(reading, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		}
		c, err := r.connect(ctx, reading...)
		if err != nil {
			return nil, nil, err
		}
		consumers = append(consumers, c)
	}
	for number := range r.Clients {
		c, err := r.connect(ctx, append(options(number), kgo.WithHooks(&r.compression))...)
		if err != nil {
			return nil, nil, err
		}
		if _, _, err := c.ProducerID(ctx); err != nil {
			return nil, nil, fmt.Errorf("get a producer id: %w", err)
		}
		producers = append(producers, c)
	}
	return producers, consumers, nil
}

// send produces the records of one client, and waits for their acknowledgements.
func (r *run) send(c *kgo.Client, number int, mark []byte) {
	var window chan struct{}
	if r.InFlight > 0 {
		window = make(chan struct{}, r.InFlight)
	}
	r.pace(number, window, func(i int64, due time.Duration) {
		record := &kgo.Record{Topic: r.Topic, Value: r.value(number, i)}
		if r.RoundRobin {
			record.Partition = int32((int64(number) + i/int64(r.Clients)) % int64(r.partitions))
		}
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
			if window != nil {
				<-window
			}
		})
	})
	_ = c.Flush(r.ctx) // it fails only when the run has ended
}

// value returns that of a client's record. Each client goes through all values, from a place of its
// own.
func (r *run) value(number int, i int64) []byte {
	first := int64(number * len(r.Corpus) / r.Clients)
	return r.Corpus[(first+i/int64(r.Clients))%int64(len(r.Corpus))]
}

// receive reads the records of this run until it ends.
func (r *run) receive(c *kgo.Client, mark []byte) {
	r.eachRecord(c, func(record *kgo.Record) {
		if due, ours := bytes.CutPrefix(record.Key, mark); ours && len(due) == 8 {
			r.measure(&r.endToEnd, time.Duration(binary.BigEndian.Uint64(due)), 1)
			r.bytes.Add(int64(len(record.Value)))
			r.records.Add(1)
		}
	})
}

// eachRecord polls a consumer until the run ends.
func (r *run) eachRecord(c *kgo.Client, do func(*kgo.Record)) {
	for r.ctx.Err() == nil {
		fetches := c.PollFetches(r.ctx)
		fetches.EachRecord(do)
		if err := fetches.Err(); err != nil {
			r.end(err)
		}
	}
}
