package api

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/auth/quota"
)

// alterClientQuotas handles AlterClientQuotas (key 49). Version 1 adds flexible encoding. Each entity
// is altered on its own, with all of its operations or none.
func (h *quotaHandlers) alterClientQuotas(ctx context.Context, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.AlterClientQuotasRequest)
	ctx, cancel := context.WithTimeout(ctx, maxChangeWait)
	defer cancel()
	defer context.AfterFunc(h.meta.stopping, cancel)()
	view := h.meta.recentView(ctx)
	resp := kmsg.NewPtrAlterClientQuotasResponse()
	for _, a := range quota.Alterations(body) {
		entry := kmsg.AlterClientQuotasResponseEntry{Entity: a.Entity}
		if failure := h.alter(ctx, view, a, body.ValidateOnly); failure != nil {
			entry.ErrorCode, entry.ErrorMessage = failure.Code, failure.Text()
		}
		resp.Entries = append(resp.Entries, entry)
	}
	return resp, nil
}

func (h *quotaHandlers) alter(ctx context.Context, view *metadata.View, a quota.Alteration, validate bool) *apierror.Error {
	if a.Err != nil {
		return apierror.New(kerr.InvalidRequest, a.Err.Error())
	}
	err := view.Try(a.Command)
	if err == nil && !validate {
		_, err = h.meta.changeEverywhere(ctx, a.Command)
	}
	if err != nil {
		return apierror.FromChange(err)
	}
	return nil
}

// mutate runs a change that returns how many partitions it has created or deleted, and charges
// those (KIP-599). A client that is over its quota is rejected from version since on. Earlier ones do
// not know the code, and are only throttled.
func (r *request) mutate(since int16, change func() (partitions int, _ *apierror.Error)) *apierror.Error {
	if r.Version >= since && r.usage.Exceeded(quota.Mutations) {
		return apierror.New(kerr.ThrottlingQuotaExceeded, fmt.Sprintf("the client is over its %s; try again in %d ms", quota.Mutations, r.usage.ThrottleMillis()))
	}
	partitions, failure := change()
	r.usage.Charge(quota.Mutations, float64(partitions))
	return failure
}
