package produce

import (
	"bytes"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
)

// This file has the way of a batch from a request to its stored form. A new rule for batches is a
// stage of convert. What that stage has to wait for is looked up by findRules, since nothing may wait
// while it holds a processor slot.

// batch is a record batch on that way.
type batch struct {
	frame    []byte
	settings *configs.Topic
	rules    recordRules
	now      time.Time // by the cluster's clock, for its timestamps
	began    time.Time // when the work on it began, by the machine's clock
	level    level
	// doubt is how far the right time may be ahead of now, or behind it if negative.
	doubt time.Duration

	header segment.Header // as it was sent
	fresh  bool           // frame is a new buffer, not a part of the request

	// These describe a failure.
	record     int  // the index of the invalid record, or -1
	changeable bool // the batch may have passed at an earlier time
	badContent bool // the record would be invalid in any batch
}

func newBatch(frame []byte, settings *configs.Topic, now time.Time) batch {
	return batch{frame: frame, settings: settings, now: now, began: time.Now(), record: -1}
}

// prepareItem checks and compresses the batch of one partition, or the batches of an import.
func (p *Request) prepareItem(ctx context.Context, item *produceItem) {
	if item.imported != nil {
		item.failure = p.prepareImport(ctx, item)
		return
	}

	rules, failure := p.runStages(ctx, item)
	if rules.missedSchema() {
		// The producer may just have registered its schema through another broker.
		if !p.handler.registry.CatchUp(ctx) {
			item.failure = apierror.New(kerr.NotEnoughReplicas, "this broker cannot ask a majority about a record's schema")
			item.record = -1
			return
		}
		rules, failure = p.runStages(ctx, item)
	}

	if failure == errKeyFormUnfixed {
		failure = p.handler.fixKeyForm(ctx, rules.keyForm)
		if failure == nil {
			// The form may be that of another broker's batch, so this one is checked again.
			rules, failure = p.runStages(ctx, item)
		}
	}

	item.failure = failure
	if rules.schemas != nil && rules.schemas.Invalid() > 0 {
		item.invalid = rules.schemas
	}
	if rules.keys != nil && failure == nil {
		item.guard = rules.keys.Check.Guard()
	}
}

// runStages takes a producer's batch all the way. The rules that it returns hold what they have found.
func (p *Request) runStages(ctx context.Context, item *produceItem) (recordRules, *apierror.Error) {
	h := p.handler
	settings := h.configs.Topic(item.topic)
	rules, failure := p.findRules(ctx, item, settings)
	if failure != nil {
		return rules, failure
	}

	if failure := h.takeSlot(ctx); failure != nil {
		return rules, failure
	}
	defer h.releaseSlot()

	now, doubt := h.clock.Estimate()
	b := newBatch(item.frame, settings, now)
	b.doubt = doubt
	b.rules = rules
	b.level = h.chooseLevel(&b)
	failure = b.convert()
	h.countLoad(&b, failure == nil)
	p.worked.Add(int64(time.Since(b.began)))

	item.noteFindings(&b)
	if failure == nil {
		item.sampleKeys()
		p.keep(item, &b)
	}
	return rules, failure
}

// convert validates a batch (docs/internals/request-handling.md) and gives it its stored form. It does
// not retain the frame.
func (b *batch) convert() *apierror.Error {
	if failure := b.checkFormat(); failure != nil {
		return failure
	}
	if failure := b.checkSchemas(); failure != nil {
		return failure
	}
	if failure := b.checkKeys(); failure != nil {
		return failure
	}
	if failure := b.checkKeyForm(); failure != nil {
		return failure
	}

	if b.header.Attributes.Control() {
		// An import's marker stays as it is, since clients expect it uncompressed.
		return nil
	}
	if failure := b.recode(); failure != nil {
		b.changeable = true
		return failure
	}
	return b.checkStoredSize()
}

// takeSlot waits until a processor is free to check and compress.
func (h *Handler) takeSlot(ctx context.Context) *apierror.Error {
	select {
	case h.processors <- struct{}{}:
		return nil
	case <-ctx.Done():
		return apierror.New(kerr.NotLeaderForPartition, "")
	}
}

func (h *Handler) releaseSlot() { <-h.processors }

// noteFindings copies what the response and the log need to know of a batch, also of a rejected one.
func (item *produceItem) noteFindings(b *batch) {
	item.header = b.header
	item.record = b.record
	item.changeable = b.changeable

	item.culprit = culprit{}
	if b.badContent {
		item.culprit = culpritAt(item.topic.Name, item.frame, b.record)
	}
}

// keep gives an item the stored form of its batch.
func (p *Request) keep(item *produceItem, b *batch) {
	if !item.reserveGrowth(int64(len(b.frame) - len(item.frame))) {
		// There is no memory for it now, so proposeGrown will run the stages again.
		return
	}

	item.frame = b.frame
	item.usesAppendTime = b.settings.AppendTime
	if !b.fresh && (p.pooled != nil || 2*len(item.frame) < p.size) {
		// The log keeps recent batches in memory: the next request must not overwrite
		// one, and a small one must not keep the whole request alive.
		item.frame = bytes.Clone(item.frame)
	}
}
