package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/server/internal/registry"
)

// Registry returns the broker's schema registry.
func (d *Dispatcher) Registry() *registry.Registry { return d.registry }

// serveRegistry responds to the registry's tagged field. The registry checks the rights itself.
func (r *request) serveRegistry(ctx context.Context, asked schemas.Request) kmsg.Response {
	d := r.client.dispatcher
	caller := registry.Caller{
		Subject: r.client.caller.Subject(),
		Refusal: func() string {
			if failure := r.auditRefusal(); failure != nil {
				return *failure.Text()
			}
			return ""
		},
		Audit: func(operation, subject string, failure *schemas.Error, details []string) {
			d.audit.SchemaChange(r.client.Session, operation, subject, failure, details)
		},
	}
	return d.registry.Serve(ctx, caller, asked).Kafka()
}
