package produce

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/access"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/routing"
)

// An import writes batches that keep their offsets. docs/internals/import.md has the rules and their
// reasons.

const (
	// importWindow is how many batches a request proposes before it waits for one, since a proposal
	// takes more memory than a tiny batch has claimed.
	importWindow = 4096
	// importsAtOnce bounds how many partitions one request trims or confirms concurrently.
	importsAtOnce = 128
)

// partitionImport is what an item has beyond a producer's.
type partitionImport struct {
	tags.ImportRequest
	base, end segment.Offset // the log's end before the batches, and after them
	frames    [][]byte
}

// beginImport makes the item an import if its partition has the tag.
func (item *produceItem) beginImport(fields *kmsg.Tags, caller *access.Caller) (failure *apierror.Error) {
	fields.Each(func(tag uint32, value []byte) {
		if tag != tags.Import {
			return
		}
		item.imported = new(partitionImport)
		if json.Unmarshal(value, &item.imported.ImportRequest) != nil || item.imported.Source == "" || item.of.body.Acks != -1 {
			failure = apierror.New(kerr.InvalidRequest, "an import must name its source, and have acks=all")
		} else {
			failure = caller.ImportTopic(item.of.view, item.ref.Name, item.ref.ID)
		}
	})
	return failure
}

// checkCopies rejects a producer's batches for a copy, and imports for any other topic.
func (p *Request) checkCopies(ctx context.Context) {
	var caughtUp func() error
	for _, item := range p.items {
		if item.failure != nil || item.imported == nil && routing.ImportSource(item.topic) == "" {
			continue
		}
		if caughtUp == nil {
			caughtUp = sync.OnceValue(func() error { return p.handler.caughtUp(ctx) })
		}
		item.failure = p.checkCopy(item, caughtUp)
	}
}

func (p *Request) checkCopy(item *produceItem, caughtUp func() error) *apierror.Error {
	im := item.imported
	if im != nil { // before the key: if that is still set, no producer has written below this end
		im.base = item.partition.Log().NextOffset()
	}
	source, failure := p.handler.router.CurrentImportSource(item.topic, caughtUp)
	switch {
	case failure != nil:
		return failure
	case im == nil && source != "":
		return routing.NotPromoted(item.topic)
	case im == nil || source == im.Source:
		return nil
	case source == "":
		return apierror.New(kerr.PolicyViolation, fmt.Sprintf("topic %s takes no imports: it was promoted, or never was a copy", item.topic.Name))
	}
	return apierror.New(kerr.PolicyViolation, fmt.Sprintf("topic %s is a copy of another source, %s", item.topic.Name, source))
}

// prepareImport checks and compresses the batches of an import. The source has applied its own rules
// of size, time and keys, so the topic's do not count.
func (p *Request) prepareImport(ctx context.Context, item *produceItem) *apierror.Error {
	if failure := p.handler.takeSlot(ctx); failure != nil {
		return failure
	}
	defer p.handler.releaseSlot()

	began := time.Now()
	defer func() { p.worked.Add(int64(time.Since(began))) }()

	im, s := item.imported, *p.handler.configs.Topic(item.topic)
	s.Limits = segment.Limits{MaxBatchBytes: configs.MaxBatchBytes, MaxInflatedBytes: s.InflatedBytes, AllowControl: true, Imported: true}
	im.end = im.base
	for rest := item.frame; len(rest) > 0; {
		h, err := segment.DecodeHeader(rest)
		switch {
		case err != nil:
			return checkFailure(rest, err)
		case h.BaseOffset != im.end && len(im.frames) == 0:
			return notAtEnd()
		case h.BaseOffset != im.end:
			return apierror.New(kerr.InvalidRecord, fmt.Sprintf("the batch at offset %d must begin at %d", h.BaseOffset, im.end))
		}
		size := min(h.FrameSize(), len(rest))
		b := newBatch(rest[:size], &s, p.handler.clock.Now())
		b.level = p.handler.chooseLevel(&b)
		failure := b.convert()
		p.handler.countLoad(&b, failure == nil)
		if failure == nil && !hasNoProducer(h, rest[:size]) {
			failure = apierror.New(kerr.InvalidRecord, "an import has no producers, and only inert markers")
		}
		if failure != nil {
			return &apierror.Error{Code: failure.Code, Message: fmt.Sprintf("the batch at offset %d: %s", h.BaseOffset, failure.Message)}
		}
		if !b.fresh || len(b.frame) > size { // no budget covers growth
			b.frame = bytes.Clone(rest[:size])
		}
		im.frames = append(im.frames, b.frame)
		im.end = h.NextOffset()
		rest = rest[size:]
		if !h.Attributes.Control() { // the meter counts the import as one batch
			item.header.NumRecords += h.NumRecords
			item.header.Length += h.Length
		}
	}
	return nil
}

func notAtEnd() *apierror.Error {
	return apierror.New(kerr.OffsetOutOfRange, "the import does not begin at the end of the log")
}

// hasNoProducer reports whether a batch leaves the state of all real producers as it is.
func hasNoProducer(h segment.Header, frame []byte) bool {
	if !h.Attributes.Control() {
		return h.ProducerID == -1
	}
	m, err := segment.DecodeMarker(frame)
	return err == nil && m == segment.Marker{ProducerID: protocol.InertProducerID, Commit: true} && h.BaseSequence == -1
}

// proposeImport keeps only the last proposal, which succeeds only if all others have.
func (p *Request) proposeImport(ctx context.Context, item *produceItem) {
	ctx, cancel := context.WithTimeout(ctx, p.timeLeft())
	defer cancel()
	guard := replication.Guard{Term: item.term, ImportAt: new(item.imported.base)}
	for _, frame := range item.imported.frames {
		item.proposal = item.partition.Propose(ctx, frame, guard)
		if p.importedBatches++; p.importedBatches%importWindow == 0 {
			awaitResult(ctx, item.proposal)
		}
		if _, failed := item.known(); failed {
			return
		}
	}
}

// finishImports follows the results of the proposals.
func (p *Request) finishImports(ctx context.Context) {
	var group *errgroup.Group
	for _, item := range p.items {
		if item.imported == nil || item.failure != nil {
			continue
		}
		if group == nil {
			group = new(errgroup.Group)
			group.SetLimit(importsAtOnce)
		}
		group.Go(func() error {
			item.failure = p.finishImport(ctx, item)
			return nil
		})
	}
	if group != nil {
		_ = group.Wait() // the items hold the errors
	}
}

// finishImport finds the committed end for an import without batches, and trims the log.
func (p *Request) finishImport(ctx context.Context, item *produceItem) *apierror.Error {
	ctx, cancel := context.WithTimeout(ctx, p.timeLeft())
	defer cancel()
	im, records := item.imported, item.partition.Log()
	if item.proposal == nil {
		if !item.partition.Leadership().Ready { // its high watermark may be stale
			return apierror.New(kerr.NotLeaderForPartition, "")
		}
		im.end = min(im.base, records.HighWatermark())
		if failure := routing.Confirm(ctx, item.partition, item.term); failure != nil {
			return failure
		}
	}
	if start := min(segment.Offset(im.Start), im.end); start > records.StartOffset() {
		if _, err := item.partition.Trim(ctx, start); err != nil {
			return apierror.FromProposal(err)
		}
	}
	item.result.Base, item.start = im.base, records.StartOffset()
	return nil
}

// addImportEnd tells the importer where to go on.
func (item *produceItem) addImportEnd(fields *kmsg.Tags) {
	end := item.imported.end
	if item.failure != nil {
		if item.failure.Code != kerr.OffsetOutOfRange.Code {
			return
		}
		end = item.partition.Log().NextOffset()
	}
	value, _ := json.Marshal(tags.ImportResponse{End: int64(end)}) // a number cannot fail
	fields.Set(tags.Import, value)
}
