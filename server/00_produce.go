package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/configs"
	"github.com/millrace/millrace/server/internal/network"
)

// Produce (key 0). Announced from version 0, because librdkafka takes a higher
// minimum for a broker without codecs, and answered from version 3 (record
// batches of magic 2). Version 5 adds the log start offset, 7 zstd, 8 error
// records and messages, 9 flexible encoding, 10 the present leader (KIP-951),
// 13 topic ids.
//
// The batches of a connection enter each partition's queue in the order in which
// they were sent, while those of later requests are checked and compressed
// already: each convoy of requests has a goroutine that prepares their batches, then
// waits until the one before it has queued its own. acks=1 is treated as acks=all.

const (
	// maxProduceWait bounds how long a client may let a produce request wait.
	maxProduceWait = 2 * time.Minute
	// parallelBytes is the size from which on the batches of one request are
	// prepared side by side.
	parallelBytes = 64 << 10
)

// errAcksZero closes the connection of a producer that waits for no answer and
// sent something that cannot be written: the only way to tell it, as in Kafka.
var errAcksZero = errors.New("a batch sent with acks=0 was refused")

// producing is one produce request under way.
type producing struct {
	node  *node
	body  *kmsg.ProduceRequest
	view  *metadata.View
	at    time.Time
	size  int // of the request
	items []*produceItem
	grown atomic.Int64 // the bytes that it holds of admission.RecompressionBudget

	pooled *network.PooledFrame // the request's frame, if that is to be used again
	convoy *convoy
	first  bool       // in the convoy
	next   *producing // in the convoy
}

// produceItem is one batch of a request.
type produceItem struct {
	of       *producing
	ref      topicRef
	topic    *metadata.Topic
	number   int32
	frame    []byte
	header   segment.Header
	appended int64 // LogAppendTime in milliseconds, -1 without
	start    segment.Offset
	// postponed is by how many bytes it grows when it is recoded, if there was no memory for that.
	postponed int64

	partition partition
	term      segment.Term // in which this broker leads it
	lost      segment.Term // that term, once it does no more; else 0
	proposal  proposal
	result    replication.Result
	failure   *failure
	record    int // the record that is wrong, -1
}

// beginProduce starts a request on the reader's goroutine.
func beginProduce(ctx context.Context, n *node, r *request) func(context.Context) (kmsg.Response, error) {
	body := r.Body.(*kmsg.ProduceRequest)
	p := &producing{node: n, body: body, view: n.cluster.View(), at: r.Received, size: r.Size, pooled: r.Pooled}
	for i := range body.Topics {
		t := &body.Topics[i]
		for j := range t.Partitions {
			p.items = append(p.items, &produceItem{of: p, ref: topicRef{t.Topic, t.TopicID}, number: t.Partitions[j].Partition,
				frame: t.Partitions[j].Records, appended: -1, start: -1, record: -1})
		}
	}
	r.client.produce.send(ctx, p, n.current().Linger)
	return func(ctx context.Context) (kmsg.Response, error) { return p.finish(ctx, r) }
}

// prepare makes the batches ready for their logs.
func (p *producing) prepare(ctx context.Context) {
	named := map[seat]bool{}
	for _, item := range p.items {
		p.find(item, named)
	}
	if p.body.Acks == 0 {
		ctx = context.WithoutCancel(ctx) // who waits for no answer may hang up at once
	}
	p.prepareItems(ctx)
}

// propose queues a batch that was prepared. It is the last use of its bytes in the request's frame.
func (p *producing) propose(ctx context.Context, item *produceItem) {
	if p.body.Acks == 0 {
		ctx = p.node.draining // a full queue is waited for also when the client has hung up
	}
	if item.postponed > 0 {
		p.proposeGrown(ctx, item)
		return
	}
	p.enqueue(ctx, item)
}

// enqueue gives a batch to its partition, unless it was refused.
func (p *producing) enqueue(ctx context.Context, item *produceItem) {
	if item.failure != nil {
		// Now, not when it is answered: the next request queues before that.
		p.remember(item)
		return
	}
	refused := p.node.refusals.before(p.key(item), item.header)
	item.proposal = item.partition.Propose(ctx, item.frame, replication.Guard{Refused: refused})
}

// find resolves the partition of an item, and adds it to those that the request has named.
func (p *producing) find(item *produceItem, named map[seat]bool) {
	if item.topic, item.failure = p.node.topic(p.view, item.ref); item.failure != nil {
		return
	}
	if known := item.number >= 0 && int(item.number) < len(item.topic.Partitions); known && (p.body.Acks < -1 || p.body.Acks > 1) {
		item.failure = fail(kerr.InvalidRequiredAcks, "")
		return
	}
	if item.topic.Internal {
		// Its records are the coordinators' state: whoever wrote one by hand could
		// move the positions of any group.
		item.failure = fail(kerr.InvalidTopicException, "clients may not write to an internal topic")
		return
	}
	var l replication.Leadership
	if item.partition, l, item.failure = p.node.leading(item.topic, item.number, -1); item.failure != nil {
		return
	}
	item.term = l.Term
	s := seat{item.topic.ID, item.number}
	if named[s] {
		item.failure = fail(kerr.InvalidRecord, "a request can hold one batch for a partition")
		return
	}
	named[s] = true
	settings := p.node.live.Topic(item.topic)
	assigned := &item.topic.Partitions[item.number]
	replicas := len(assigned.Replicas)
	if p.body.Acks != -1 || settings.MinInSync <= replicas/2+1 || !l.Ready {
		return // Raft asks for a majority by itself
	}
	if need := configs.EffectiveMinInSync(settings.MinInSync, assigned.Needed()); need > replicas/2+1 && item.partition.InSync() < need {
		item.failure = fail(kerr.NotEnoughReplicas, fmt.Sprintf("min.insync.replicas is %d; the partition has %d replicas, %d in sync",
			need, replicas, item.partition.InSync()))
	}
}

// prepareItems checks and compresses the batches, side by side where that is worth it.
func (p *producing) prepareItems(ctx context.Context) {
	if len(p.items) < 2 || p.size < parallelBytes {
		for _, item := range p.items {
			if item.failure == nil {
				p.prepareItem(ctx, item)
			}
		}
		return
	}
	var wg sync.WaitGroup
	work := make(chan *produceItem)
	for range min(len(p.items), cap(p.node.processor)) {
		wg.Go(func() {
			defer func() {
				if r := recover(); r != nil {
					p.node.logger.Error("preparing a batch panicked", "panic", r)
					for item := range work { // nobody else might be left to take them
						item.failure = fail(kerr.UnknownServerError, "")
					}
				}
			}()
			for item := range work {
				item.failure = fail(kerr.UnknownServerError, "") // if it panics
				p.prepareItem(ctx, item)
			}
		})
	}
	for _, item := range p.items {
		if item.failure == nil {
			work <- item
		}
	}
	close(work)
	wg.Wait()
}

// prepareItem checks and compresses one batch in a slot of the node.
func (p *producing) prepareItem(ctx context.Context, item *produceItem) {
	select {
	case p.node.processor <- struct{}{}:
	case <-ctx.Done():
		item.failure = fail(kerr.NotLeaderForPartition, "")
		return
	}
	defer func() { <-p.node.processor }()
	batch, f := prepareBatch(item.frame, p.node.live.Topic(item.topic), p.node.now())
	item.header, item.record = batch.header, batch.record
	if item.failure = f; f != nil || !item.keepsGrowth(int64(len(batch.frame)-len(item.frame))) {
		return
	}
	item.frame, item.appended = batch.frame, batch.appended
	if !batch.fresh && (p.pooled != nil || 2*len(item.frame) < p.size) {
		// The log keeps recent batches in memory: the next request must not overwrite
		// one, and a small one must not keep the whole request alive.
		item.frame = bytes.Clone(item.frame)
	}
}

// finish waits for the outcomes and answers.
func (p *producing) finish(ctx context.Context, r *request) (kmsg.Response, error) {
	turn := time.Now()
	<-p.convoy.queued
	defer r.client.produce.unanswered.Add(-1)
	defer p.releaseGrowth()
	if p.convoy.panic != nil {
		panic(p.convoy.panic) // on the goroutine of the connection, which closes it
	}
	if p.body.Acks == 0 {
		var err error
		for _, item := range p.items {
			if _, failed := item.known(); item.failure != nil || failed {
				err = errAcksZero
			} else {
				p.node.meters.Produced(item.topic, &item.header)
			}
		}
		return nil, err
	}
	timer := time.NewTimer(p.timeLeft())
	defer timer.Stop()
	for _, item := range p.items {
		if item.proposal == nil {
			continue
		}
		if err := p.await(ctx, item, timer); err != nil {
			return nil, err
		}
	}
	p.node.awaitSuccessors(ctx, p.vacant(), time.Duration(p.body.TimeoutMillis)*time.Millisecond-p.node.now().Sub(p.at), nil)
	if p.first {
		r.client.produce.pause(ctx, p, turn)
	}
	r.followed = p.next != nil && p.next.acknowledged()
	return p.response(r), nil
}

// timeLeft is how long outcomes may still be waited for.
func (p *producing) timeLeft() time.Duration {
	wait := min(max(time.Duration(p.body.TimeoutMillis)*time.Millisecond, time.Second), maxProduceWait)
	return wait - p.node.now().Sub(p.at)
}

// known is the outcome of the item's proposal, without waiting: neither while there is none. On a
// full disk it fails at once.
func (item *produceItem) known() (committed, failed bool) {
	if item.proposal == nil {
		return false, false
	}
	select {
	case <-item.proposal.Done():
		_, err := item.proposal.Result()
		return err == nil, err != nil
	default:
		return false, false
	}
}

// acknowledged reports whether finish would answer without waiting.
func (p *producing) acknowledged() bool {
	for _, item := range p.items {
		if committed, _ := item.known(); !committed {
			return false
		}
	}
	return p.body.Acks != 0
}

// vacant are the partitions whose next leader the client has to hear of; none if there is
// something to acknowledge, which must not wait for them, unless the broker is leaving.
func (p *producing) vacant() map[seat]segment.Term {
	var seats map[seat]segment.Term
	for _, item := range p.items {
		if item.failure == nil && !p.node.leaving() {
			return nil
		}
		if item.failure == nil || item.topic == nil || !hintsFor(item.failure.code) {
			continue
		}
		if seats == nil {
			seats = map[seat]segment.Term{}
		}
		seats[seat{item.topic.ID, item.number}] = item.lost
	}
	return seats
}

// await waits for one outcome. The error is the end of the connection.
func (p *producing) await(ctx context.Context, item *produceItem, timer *time.Timer) error {
	select {
	case <-item.proposal.Done():
	default:
		select {
		case <-item.proposal.Done():
		case <-timer.C:
			timer.Reset(0) // for the items after this one
			item.failure = fail(kerr.RequestTimedOut, "not acknowledged in time: the outcome is unknown")
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	var err error
	if item.result, err = item.proposal.Result(); err != nil {
		item.failure = p.outcome(item, err)
	} else if !item.result.Duplicate {
		p.node.meters.Produced(item.topic, &item.header)
	}
	if errors.Is(err, replication.ErrNotLeader) {
		item.lost = item.term
	}
	item.start = item.partition.Log().StartOffset()
	return nil
}

// outcome maps the error of a proposal; a gap in the sequence that this broker's
// own refusals may have made is not a loss.
func (p *producing) outcome(item *produceItem, err error) *failure {
	f := proposalFailure(err)
	if f.code == kerr.OutOfOrderSequenceNumber.Code && p.node.refusals.recent(p.key(item)) {
		return fail(kerr.NotLeaderForPartition, "")
	}
	return f
}

func (p *producing) key(item *produceItem) refusalKey {
	return refusalKey{item.ref, item.number, item.header.ProducerID}
}

// remember notes a refusal of an idempotent producer.
func (p *producing) remember(item *produceItem) {
	if len(item.ref.name) > metadata.MaxTopicName {
		return // no topic, and too long to be remembered
	}
	h := item.header
	if h.NumRecords == 0 { // refused before it was checked
		var err error
		if h, err = segment.DecodeHeader(item.frame); err != nil {
			return
		}
		item.header = h
	}
	if h.ProducerID < 0 || item.failure.code == kerr.OutOfOrderSequenceNumber.Code {
		return
	}
	// After an error that is the batch's own fault its client goes on with the
	// next one, which is right to begin with that.
	refusal, ok := replication.RefusalOf(h)
	if !ok || !kerr.IsRetriable(kerr.ErrorForCode(item.failure.code)) {
		p.node.refusals.note(p.key(item), nil)
		return
	}
	p.node.refusals.note(p.key(item), &refusal)
}

// response builds the answer in the order of the request.
func (p *producing) response(r *request) *kmsg.ProduceResponse {
	resp := kmsg.NewPtrProduceResponse()
	hints := map[int32]struct{}{}
	next := 0
	for i := range p.body.Topics {
		t := kmsg.NewProduceResponseTopic()
		t.Topic, t.TopicID = p.body.Topics[i].Topic, p.body.Topics[i].TopicID
		for range p.body.Topics[i].Partitions {
			t.Partitions = append(t.Partitions, p.answerItem(p.items[next], hints))
			next++
		}
		resp.Topics = append(resp.Topics, t)
	}
	for _, a := range p.node.endpoints(p.view, r.client, hints) {
		b := kmsg.NewProduceResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = int32(a.node), a.host, a.port, a.rack
		resp.Brokers = append(resp.Brokers, b)
	}
	return resp
}

// answerItem is one partition's part of the answer.
func (p *producing) answerItem(item *produceItem, hints map[int32]struct{}) kmsg.ProduceResponseTopicPartition {
	sp := kmsg.NewProduceResponseTopicPartition()
	sp.Partition, sp.BaseOffset, sp.LogAppendTime, sp.LogStartOffset = item.number, -1, -1, -1
	if item.failure == nil {
		sp.BaseOffset, sp.LogAppendTime, sp.LogStartOffset = int64(item.result.Base), item.appended, int64(item.start)
		return sp
	}
	if item.proposal != nil {
		p.remember(item)
	}
	sp.ErrorCode, sp.ErrorMessage = storageErrorFor(item.failure.code, p.body.Version >= 4), item.failure.text()
	if item.record >= 0 {
		bad := kmsg.NewProduceResponseTopicPartitionErrorRecord()
		bad.RelativeOffset, bad.ErrorMessage = int32(item.record), item.failure.text()
		sp.ErrorRecords = append(sp.ErrorRecords, bad)
	}
	if item.topic != nil && hintsFor(item.failure.code) {
		h := p.node.hint(item.topic.ID, item.number)
		if p.body.Version < 10 { // version 9 has tags, but a client that knows these refuses them there
			return sp
		}
		sp.CurrentLeader.LeaderID, sp.CurrentLeader.LeaderEpoch = h.node, h.epoch
		hints[h.node] = struct{}{}
	}
	return sp
}
