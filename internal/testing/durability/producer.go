package durability

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/timeutil"
)

// maxBuffered bounds the records that a producer has in flight.
const maxBuffered = 4096

// Producer starts an idempotent producer with acks=all, which sends to all partitions in turn and
// retries until it gets a response.
func (l *Load) Producer() error {
	client, err := l.client(append(l.tuned(
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.MaxBufferedRecords(maxBuffered), kgo.ProducerLinger(2*time.Millisecond),
		kgo.UnknownTopicRetries(-1), kgo.StopProducerOnDataLossDetected(),
		kgo.ProducerBatchMaxBytes(int32(max(l.target.MaxMessageBytes, 1<<16))),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
	), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		return err
	}
	p := &producer{load: l, client: client, id: l.next}
	l.next++
	for partition := range l.target.Partitions {
		l.ledger.Open(p.id, partition, InOrder)
	}
	l.producers.Go(p.run)
	return nil
}

// producer is one idempotent producer.
type producer struct {
	load   *Load
	client *kgo.Client
	id     int
}

func (p *producer) run() {
	defer p.client.Close()
	pace := newPace(p.load.target.Rate)
	for n := int64(0); pace.wait(p.load.producing, n); n++ {
		e := Event{Producer: p.id, Partition: int32(n % int64(p.load.target.Partitions)), Sequence: n / int64(p.load.target.Partitions)}
		p.load.sent.Add(1)
		record := &kgo.Record{Topic: p.load.target.Topic, Partition: e.Partition, Value: e.encode(p.load.ledger.run, p.load.target.ValueBytes)}
		p.load.gate.RLock()
		p.client.Produce(p.load.context, record, func(r *kgo.Record, err error) { p.done(e, r, err) })
		p.load.gate.RUnlock()
	}
	if err := p.client.Flush(p.load.context); err != nil && p.load.context.Err() == nil {
		p.load.faults.Add(CE, "producer %d: flush: %v", p.id, err)
	}
}

// done records an outcome. The producer retries forever, so no fault can make it fail, and any
// error is a violation.
func (p *producer) done(e Event, r *kgo.Record, err error) {
	switch {
	case err == nil && r.Partition != e.Partition:
		p.load.faults.Add(CE, "%s was acknowledged in partition %d", e, r.Partition)
	case err == nil:
		p.load.acked(e, r.Offset)
	case errors.Is(err, kgo.ErrClientClosed) || p.load.context.Err() != nil:
		p.load.ledger.Unknown(e)
	default:
		p.load.faults.Add(CE, "%s failed: %v", e, err)
		if definite(err) {
			p.load.ledger.Refused(e)
		} else {
			p.load.ledger.Unknown(e)
		}
	}
}

// definite reports whether an error guarantees that the record will never be read. That holds for
// every Kafka error code except those of an unknown outcome. An error without a code, such as a
// closed connection, guarantees nothing.
func definite(err error) bool {
	var code *kerr.Error
	if !errors.As(err, &code) {
		return false
	}
	switch code {
	case kerr.RequestTimedOut, kerr.NotEnoughReplicasAfterAppend, kerr.UnknownServerError, kerr.NetworkException:
		return false
	}
	return true
}

// pace limits a loop to a number of iterations a second.
type pace struct {
	began time.Time
	rate  int
}

func newPace(rate int) *pace { return &pace{began: time.Now(), rate: rate} }

// wait waits until iteration n is due. It returns false if ctx has ended.
func (p *pace) wait(ctx context.Context, n int64) bool {
	if p.rate == 0 || n%64 != 0 {
		return ctx.Err() == nil
	}
	due := p.began.Add(time.Duration(n) * time.Second / time.Duration(p.rate))
	late := time.Since(due)
	switch {
	case late >= time.Second: // after an outage, catch up at no more than double speed
		p.began = p.began.Add(late / 2)
	case late < 0:
		return timeutil.Sleep(ctx, -late)
	}
	return ctx.Err() == nil
}
