package api

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
)

// Security is the part of a broker's status that "millrace security status" shows.
type Security struct {
	Listeners []SecurityListener     `json:"listeners"`
	RPC       replication.LinkReport `json:"rpc"`
	// Audit is whether the audit is on, and AuditProblem why it writes nothing.
	Audit        bool   `json:"audit"`
	AuditProblem string `json:"audit_problem,omitempty"`

	// The statusReporter fills in the rest.

	// RPCTLSRecorded is whether the metadata requires TLS between brokers.
	RPCTLSRecorded bool                    `json:"rpc_tls_recorded"`
	Authorizer     metadata.AuthorizerMode `json:"authorizer"` // in force on this broker
	HasSuperuser   bool                    `json:"has_superuser"`
}

// SecurityListener is a listener for clients.
type SecurityListener struct {
	Name        string `json:"name"`
	Protocol    string `json:"protocol"`
	Address     string `json:"address"` // the bound one
	Login       bool   `json:"login"`   // every client has logged in, or shown a certificate
	Connections int    `json:"connections"`
}

// completeSecurity adds what the metadata and the settings say.
func (r *statusReporter) completeSecurity(s Security, view *metadata.View) Security {
	s.RPCTLSRecorded, s.Authorizer = view.Switches().RPCTLSRequired, r.switches().Authorizer
	s.HasSuperuser = view.HasSuperuser() || len(r.configs.Static().SuperUsers()) > 0
	return s
}

// checkRequiringTLS rejects an alteration that requires TLS between brokers while that would cut
// one of them off, which could not be taken back.
func (h *configHandlers) checkRequiringTLS(ctx context.Context, c *client, a alteration) *apierror.Error {
	if !slices.ContainsFunc(a.edits, func(e configs.Edit) bool { return e.Name == configs.RPCTLSKey }) {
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
