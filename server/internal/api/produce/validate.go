package produce

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/registry"
)

// prepareItem checks and compresses one batch, and validates its records if the topic says so.
func (p *Request) prepareItem(ctx context.Context, item *produceItem) {
	settings, registry := p.handler.configs.Topic(item.topic), p.handler.registry
	if settings.Validation == nil || item.imported != nil || item.postponed > 0 { // the last has passed before
		p.prepareInSlot(ctx, item, settings, nil)
		return
	}
	check := registry.Check(item.topic.Name, settings.Validation)
	if p.prepareInSlot(ctx, item, settings, check); check.Rejects() && check.Missed {
		// The producer may just have registered its schema through another broker.
		if !registry.CatchUp(ctx) {
			item.failure, item.record = apierror.New(kerr.NotEnoughReplicas, "this broker cannot ask a majority about a record's schema"), -1
			return
		}
		check = registry.Check(item.topic.Name, settings.Validation)
		p.prepareInSlot(ctx, item, settings, check)
	}
	check.Report()
}

// checkBatch is segment.Check, which also passes the records to check unless that is nil.
func checkBatch(frame []byte, limits segment.Limits, check *registry.Check) (segment.Header, error) {
	if check == nil {
		return segment.Check(frame, limits)
	}
	return segment.CheckEach(frame, limits, schemas.Headers[:], check.Visit)
}
