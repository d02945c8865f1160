package gateway

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/ops/erasure"
	"github.com/millrace/millrace/internal/search"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

const (
	// erasureStep is how long one step of an erasure may keep failing.
	erasureStep = 20 * time.Second
	// maxErased bounds the records of an erasure, whose plan takes about 150 bytes for each.
	maxErased = 100_000
)

// Eraser returns a caller's Eraser. Its plans come from [Gateway.PlanErasure].
func (g *Gateway) Eraser(who acl.Subject) *erasure.Eraser {
	return &erasure.Eraser{Cluster: g.Client(who), Timeout: erasureStep, MaxRecords: maxErased}
}

// PlanErasure plans an erasure within the bounds of a search across topics. The query gives the request its globs
// and its conditions. notes are those of the search.
func (g *Gateway) PlanErasure(ctx context.Context, who acl.Subject, request erasure.Request, query *search.Query) (_ *erasure.Plan, notes []string, _ error) {
	done, err := g.admitSearch(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer done()

	searching := g.newTopicsReader(ctx, who, query, new(g.Codec(who))).Search
	request.Globs = query.Globs
	request.Search = searching

	plan, err := g.Eraser(who).Plan(ctx, request)
	return plan, searching.Notes(), err
}
