package produce

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/rules/margin"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/access"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/clients"
	"github.com/millrace/millrace/server/internal/network"
	"github.com/millrace/millrace/server/internal/registry"
	"github.com/millrace/millrace/server/internal/routing"
)

const (
	// maxProduceWait caps the timeout of a request.
	maxProduceWait = 2 * time.Minute
	// parallelBytes is the request size from which its batches are prepared in parallel.
	parallelBytes = 64 << 10
)

// errAcksZero closes the connection of a producer whose batch with acks=0 cannot be written. As in
// Kafka, that is the only way to tell it.
var errAcksZero = errors.New("a batch sent with acks=0 was refused")

// Request is a Produce request in flight.
type Request struct {
	handler  *Handler
	pipeline *Pipeline
	body     *kmsg.ProduceRequest
	view     *metadata.View
	at       time.Time
	size     int // of the request
	items    []*produceItem
	grown    atomic.Int64 // the bytes that it holds of the recompression budget
	worked   atomic.Int64 // the time.Duration for which its batches held processor slots

	pooled *network.PooledFrame // the request's buffer if it is pooled and not yet released, else nil
	batch  *produceBatch
	next   *Request // the next request of batch, or nil
	// runsBatch says that batch has no goroutine, and that this request's Finish runs it.
	runsBatch bool

	importedBatches int // proposed so far
}

// produceItem is the record batch for one partition of a request.
type produceItem struct {
	of       *Request
	ref      routing.TopicRef
	topic    *metadata.Topic
	number   int32
	frame    []byte
	header   segment.Header
	appended int64 // LogAppendTime in milliseconds, -1 without
	start    segment.Offset
	// postponed is how many bytes recompression adds, if there was no memory for them; else 0.
	postponed int64
	imported  *partitionImport // nil for a producer's batch
	// usesAppendTime says that the topic gives the batch the leader's time.
	usesAppendTime bool

	partition routing.Partition
	term      segment.Term      // the term in which this broker leads the partition
	lost      segment.Term      // that term once the leadership is lost, else 0
	guard     replication.Guard // what the append needs to know of a transactional or keyed batch
	proposal  routing.Proposal
	result    replication.Result
	failure   *apierror.Error
	denied    bool // by the ACLs, or as a malformed import
	record    int  // the index of the invalid record, or -1
	// changeable says that failure comes from a rule that an earlier copy may have passed.
	changeable bool

	invalid *registry.Check // nil unless a record has failed schema validation
	culprit culprit         // the invalid record, if the topic's recordRules have found it

	isSampled bool
	keys      *clients.KeySample // of a valid batch that isSampled; may be nil
}

// Begin starts a request on its connection's reader. The Pipeline and the Caller are that connection's.
func (h *Handler) Begin(ctx context.Context, pipeline *Pipeline, in *network.Request, caller *access.Caller) *Request {
	body := in.Body.(*kmsg.ProduceRequest)
	p := &Request{handler: h, pipeline: pipeline, body: body, view: h.router.View(), at: in.Received, size: in.Size, pooled: in.Pooled}
	in.Pooled = nil // The connection keeps in until the response, which is long after releaseFrame.

	var deniedAll *apierror.Error
	var messages access.Messages
	if p.transactional() {
		deniedAll = caller.WriteTransaction(*body.TransactionID)
	}
	for i := range body.Topics {
		t, denial := &body.Topics[i], deniedAll
		if denial == nil {
			denial = caller.WriteTopic(p.view, t.Topic, t.TopicID)
		}
		for j := range t.Partitions {
			item := &produceItem{of: p, ref: routing.TopicRef{Name: t.Topic, ID: t.TopicID}, number: t.Partitions[j].Partition,
				frame: t.Partitions[j].Records, appended: -1, start: -1, record: -1, failure: denial}
			if fields := &t.Partitions[j].UnknownTags; denial == nil && fields.Len() > 0 {
				item.failure = item.beginImport(fields, caller)
			}
			item.failure, item.denied = messages.Limit(item.failure), item.failure != nil
			p.items = append(p.items, item)
		}
	}
	p.detachBody()

	p.chooseSamples(&pipeline.sampler)
	pipeline.send(ctx, p, h.configs.Broker().Linger, in.Alone)
	return p
}

// prepare resolves the partitions of the batches, checks and compresses the batches, and verifies
// the transactional ones.
func (p *Request) prepare(ctx context.Context) {
	named := map[routing.PartitionID]bool{}
	for _, item := range p.items {
		p.find(item, named)
	}
	if p.body.Acks == 0 {
		ctx = context.WithoutCancel(ctx) // a producer that expects no response may disconnect at once
	}
	p.checkCopies(ctx)
	p.prepareItems(ctx)
	p.verify(ctx)
}

// propose queues a batch that was prepared. It is the last use of its bytes in the request's frame.
func (p *Request) propose(ctx context.Context, item *produceItem) {
	if p.body.Acks == 0 {
		ctx = p.handler.draining // wait for a full queue even if the client has disconnected
	}
	if item.imported != nil {
		if item.failure == nil {
			p.proposeImport(ctx, item)
		}
		return
	}
	if item.postponed > 0 && item.failure == nil {
		p.proposeGrown(ctx, item)
		return
	}
	p.enqueue(ctx, item)
}

// enqueue proposes a batch to its partition, unless it was rejected.
func (p *Request) enqueue(ctx context.Context, item *produceItem) {
	if item.failure != nil {
		// Record the rejection now: the next request is queued before this one's response is built.
		p.remember(item)
		if item.changeable && p.body.Acks != 0 {
			item.proposeIfDuplicate(ctx)
		}
		return
	}

	if item.usesAppendTime {
		// Batches are prepared side by side, so an earlier reading of the clock could run against their order.
		item.appended = p.handler.clock.Now().UnixMilli()
		segment.SetAppendTime(item.frame, item.appended)
	}

	item.guard.LimitProducers = true
	item.guard.Refused = p.handler.rejections.before(p.key(item), item.header)
	item.proposal = item.partition.Propose(ctx, item.frame, item.guard)
}

// find resolves the partition of an item, and adds it to named.
func (p *Request) find(item *produceItem, named map[routing.PartitionID]bool) {
	if item.denied {
		return
	}
	if item.topic, item.failure = routing.FindTopic(p.view, item.ref); item.failure != nil {
		return
	}
	if known := item.number >= 0 && int(item.number) < len(item.topic.Partitions); known && (p.body.Acks < -1 || p.body.Acks > 1) {
		item.failure = apierror.New(kerr.InvalidRequiredAcks, "")
		return
	}
	if item.topic.Internal {
		// Its records are the coordinators' state: a client that wrote one could change the
		// committed offsets of any group.
		item.failure = apierror.New(kerr.InvalidTopicException, "clients may not write to an internal topic")
		return
	}
	var l replication.Leadership
	if item.partition, l, item.failure = p.handler.router.Leading(item.topic, item.number, -1); item.failure != nil {
		return
	}
	item.term = l.Term
	id := routing.PartitionID{Topic: item.topic.ID, Partition: item.number}
	if named[id] {
		item.failure = apierror.New(kerr.InvalidRecord, "a request can hold one batch for a partition")
		return
	}
	named[id] = true
	settings := p.handler.configs.Topic(item.topic)
	assigned := &item.topic.Partitions[item.number]
	replicas := len(assigned.Replicas)
	if p.body.Acks != -1 || settings.MinInSync <= replicas/2+1 || !l.Ready {
		return // Raft itself requires a majority
	}
	if need := margin.WriteNeeds(assigned.Needed(), settings.MinInSync); need > replicas/2+1 && item.partition.InSync() < need {
		item.failure = apierror.New(kerr.NotEnoughReplicas, fmt.Sprintf("min.insync.replicas is %d; the partition has %d replicas, %d in sync",
			need, replicas, item.partition.InSync()))
		item.changeable = true
	}
}

// prepareItems checks and compresses the batches, in parallel if the request is large.
func (p *Request) prepareItems(ctx context.Context) {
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
	for range min(len(p.items), cap(p.handler.processors)) {
		wg.Go(func() {
			defer func() {
				if r := recover(); r != nil {
					p.handler.logger.Error("preparing a batch panicked", "panic", r)
					for item := range work { // this may be the last worker
						item.failure = apierror.New(kerr.UnknownServerError, "")
					}
				}
			}()
			for item := range work {
				item.failure = apierror.New(kerr.UnknownServerError, "") // if it panics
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

// Worked returns how long the request's batches took to check and compress. It is valid after Finish.
func (p *Request) Worked() time.Duration { return time.Duration(p.worked.Load()) }

func (p *Request) key(item *produceItem) rejectionKey {
	return rejectionKey{item.ref, item.number, item.header.ProducerID}
}

// remember records that a batch of an idempotent producer was rejected.
func (p *Request) remember(item *produceItem) {
	if item.denied {
		return // its sender must not affect the producers that may write
	}
	if len(item.ref.Name) > metadata.MaxTopicName {
		return // no topic has such a name, and it is too long to keep
	}
	h := item.header
	if h.NumRecords == 0 { // rejected before it was checked
		var err error
		if h, err = segment.DecodeHeader(item.frame); err != nil {
			return
		}
		item.header = h
	}
	if h.ProducerID < 0 || item.failure.Code == kerr.OutOfOrderSequenceNumber.Code {
		return
	}
	// After a non-retriable error the client drops the batch and continues with the next one, which
	// may then begin the sequence.
	rejection, ok := replication.RefusalOf(h)
	if !ok || !kerr.IsRetriable(kerr.ErrorForCode(item.failure.Code)) {
		p.handler.rejections.note(p.key(item), nil)
		return
	}
	p.handler.rejections.note(p.key(item), &rejection)
}
