package api

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
)

// completeSecurity adds what the metadata and the settings say.
func (r *statusReporter) completeSecurity(s tags.Security, view *metadata.View) *tags.Security {
	s.RPCTLSRecorded, s.Authorizer = view.Switches().RPCTLSRequired, r.switches().Authorizer.String()
	s.HasSuperuser = view.HasSuperuser() || len(r.configs.Static().SuperUsers()) > 0
	return &s
}

// checkRequiringTLS rejects an alteration that requires TLS between brokers while that would cut
// one of them off, which could not be taken back.
func (h *configHandlers) checkRequiringTLS(ctx context.Context, c *client, a alteration) *apierror.Error {
	if !slices.ContainsFunc(a.edits, func(e configs.Edit) bool { return e.Name == protocol.RPCTLSKey }) {
		return nil
	}
	commands, failure := h.planAlteration(c, a)
	for _, cmd := range commands {
		if set, ok := cmd.(*metadata.SetSwitches); ok && set.Switches.RPCTLSRequired && !h.meta.View().Switches().RPCTLSRequired {
			if err := h.checkLinks(ctx); err != nil {
				return apierror.New(kerr.InvalidConfig, "not all links have TLS: "+err.Error())
			}
		}
	}
	return failure
}
