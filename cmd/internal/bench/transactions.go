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

// abortWait bounds the abort of a transaction that is open when a run is cut short.
const abortWait = 2 * time.Second

// commits holds the transactions whose records the consumer still waits for. Their keys are those
// of their records: a mark of the run, and the number of the transaction's first record.
type commits struct {
	mark    []byte
	pending sync.Map // of *commit by string key
}

type commit struct {
	asked  time.Duration // when the producer asked for it
	unread int           // records; only the consumer changes it
}

// Transactions writes records in transactions of Config.PerTransaction, to the topic's partitions
// in turn, and reads them with read_committed. It measures how long a commit takes, and how long
// from its start until the consumer has the whole transaction. Errors are as those of Produce.
func Transactions(ctx context.Context, config Config) (*Result, error) {
	r := newRun(ctx, config)
	defer r.close()
	c := &commits{mark: slices.Clip(binary.BigEndian.AppendUint64(nil, rand.Uint64()))}
	producers, consumers, err := r.connectProducers(1, func(number int) []kgo.Opt {
		return []kgo.Opt{kgo.TransactionalID(fmt.Sprintf("millrace-bench-%x-%d", c.mark, number)),
			kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerLinger(time.Second)} // Flush ends the linger
	})
	if err != nil {
		return nil, client.Typed(err)
	}
	r.main, r.begin = &r.commitToRead, time.Now()
	var sending sync.WaitGroup
	defer sending.Wait() // so that open transactions are aborted before their clients close
	for number, producer := range producers {
		sending.Go(func() { r.transact(producer, number, c) })
	}
	r.workers.Go(func() { r.receiveCommitted(consumers[0], c) })
	r.workers.Go(func() { r.endAfter(&sending) })
	return r.watch(r.awaited)
}

// transact runs the transactions of one client.
func (r *run) transact(producer *kgo.Client, number int, c *commits) {
	var records []*kgo.Record
	end := func() {
		if err := r.commit(producer, records, c); err != nil {
			r.end(err)
			ctx, cancel := context.WithTimeout(context.WithoutCancel(r.ctx), abortWait)
			defer cancel()
			if producer.AbortBufferedRecords(ctx) == nil {
				_ = producer.EndTransaction(ctx, kgo.TryAbort) // otherwise it times out
			}
		}
		records = nil
	}
	var key []byte
	r.pace(number, nil, func(i int64, _ time.Duration) {
		if len(records) == 0 {
			key = binary.BigEndian.AppendUint64(c.mark, uint64(i))
		}
		records = append(records, &kgo.Record{Topic: r.Topic, Key: key, Value: r.value(number, i)})
		if len(records) == r.PerTransaction {
			end()
		}
	})
	if len(records) > 0 && r.ctx.Err() == nil {
		end()
	}
}

// commit writes records as one transaction.
func (r *run) commit(producer *kgo.Client, records []*kgo.Record, c *commits) error {
	began := time.Since(r.begin)
	if err := producer.BeginTransaction(); err != nil {
		return err
	}
	var failed kgo.FirstErrPromise
	for _, record := range records {
		producer.Produce(r.ctx, record, failed.Promise())
	}
	if err := producer.Flush(r.ctx); err != nil {
		return err
	}
	if err := failed.Err(); err != nil {
		return err
	}
	asked := time.Since(r.begin)
	c.pending.Store(string(records[0].Key), &commit{asked, len(records)})
	if err := producer.EndTransaction(r.ctx, kgo.TryCommit); err != nil {
		return err
	}
	r.measure(&r.committing, asked, 1)
	r.measure(&r.transaction, began, 1)
	return nil
}

// receiveCommitted reads the transactions of this run until it ends.
func (r *run) receiveCommitted(consumer *kgo.Client, c *commits) {
	r.eachRecord(consumer, func(record *kgo.Record) {
		if !bytes.HasPrefix(record.Key, c.mark) {
			return
		}
		found, ok := c.pending.Load(string(record.Key))
		if !ok {
			r.end(fmt.Errorf("read offset %d of partition %d twice, or before its commit", record.Offset, record.Partition))
			return
		}
		if pending := found.(*commit); pending.unread == 1 {
			c.pending.Delete(string(record.Key))
			r.measure(&r.commitToRead, pending.asked, 1)
			r.transactions.Add(1)
		} else {
			pending.unread--
		}
		r.bytes.Add(int64(len(record.Value)))
		r.records.Add(1)
	})
}
