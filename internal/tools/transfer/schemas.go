package transfer

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/resources"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacopy"
)

// Registry returns a client of the cluster's schemas, whose requests each have the timeout.
func (c *Cluster) Registry() schemaclient.Client {
	return schemaclient.OverKafka(c.Kgo()).Waiting(client.Retryable).Within(c.Timeout)
}

// WithoutSchemas ends a remedy. Records keep the ids of their schemas, so the flag alone is no way out.
const WithoutSchemas = "or give --no-schemas and leave out the topics that have schemas, whose records the target would decode wrongly; " +
	"copy those from a cluster that has their schemas: register each schema on the target, and run: " +
	"millrace consume TOPIC -b SOURCE -e --decode=value,key -f json | " +
	"millrace produce TOPIC -b TARGET -f json --schema latest --key-schema latest"

// AboutSchemas gives an error of a copy of schemas its remedy; nil stays nil.
func (c *Cluster) AboutSchemas(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.As(err, new(schemacopy.Clashes)):
		return AsError(err).Advise("choose another target, " + WithoutSchemas)
	case errors.As(err, new(*schemas.Error)) && !kerr.IsRetriable(err), errors.Is(err, schemas.ErrNoRegistry):
		return &Error{Side: c.Side, Err: errors.New(err.Error()), Remedy: "mend that, " + WithoutSchemas}
	}
	return c.Side.Failed("copy the schemas", err)
}

// ReadSchemas returns all of the cluster's registry, or nil if that was never used.
func (c *Cluster) ReadSchemas(ctx context.Context) (*schemas.Dump, error) {
	d, err := schemacopy.Read(ctx, c.Registry())
	if err != nil {
		return nil, c.AboutSchemas(err)
	}
	if d.LastID == 0 && len(d.Settings) == 0 {
		return nil, nil
	}
	return d, nil
}

// PlanSchemas returns what the cluster's registry lacks of a dump, or nil for a nil dump.
func (c *Cluster) PlanSchemas(ctx context.Context, d *schemas.Dump, o schemacopy.Options) (*schemacopy.Plan, error) {
	if d == nil {
		return nil, nil
	}
	plan, err := schemacopy.New(ctx, d, c.Registry(), o)
	return plan, c.AboutSchemas(err)
}

// MayCopySchemas reports whether the user has Alter on the cluster, which a schema with a chosen id needs.
func (c *Cluster) MayCopySchemas(ctx context.Context) (may bool, _ error) {
	err := c.Do(ctx, "ask for the user's rights", func(ctx context.Context) error {
		response, err := resources.Cluster(ctx, c.Kgo())
		if err != nil {
			return err
		}

		may = ops.Operations(response.ClusterAuthorizedOperations).Allow(kmsg.ACLOperationAlter)
		return kerr.ErrorForCode(response.ErrorCode)
	})
	return may, err
}

// ApplySchemas carries out a plan, which may be nil.
func (c *Cluster) ApplySchemas(ctx context.Context, plan *schemacopy.Plan) error {
	return c.AboutSchemas(plan.Apply(ctx, c.Registry()))
}
