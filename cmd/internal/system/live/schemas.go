package live

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/millrace/millrace/cmd/internal/system/plan"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/timeutil"
)

// newVersions has the numbers that the changes so far have given to declared schemas.
type newVersions map[schemas.Place]int32

func (c *Cluster) validateSubject(ctx context.Context, op plan.UpdateSubject) error {
	if op.Level != nil {
		err := c.Registry.DryRun().SetLevel(ctx, op.Declared.Subject, op.Level.Value)
		if err != nil && !lacksRoute(err) {
			return err
		}
	}
	if op.Schema == nil || len(op.Awaited) > 0 {
		return nil
	}

	err := c.validateSchema(ctx, *op.Schema)
	if schemas.Has(err, schemas.Incompatible) && (op.Level != nil || op.FollowsGlobalLevel || op.FollowsNewVersion) {
		// The registry has judged by a level or a latest version that will be another by then.
		return nil
	}
	return err
}

// validateSchema tries a registration. A registry without dry runs only tests the compatibility.
func (c *Cluster) validateSchema(ctx context.Context, v schemas.Version) error {
	tried, err := c.Registry.WithUnchecked().DryRun().Register(ctx, v)
	c.Warnings.add(v.Subject, tried.Warnings)
	if !lacksRoute(err) {
		return err
	}

	_, err = c.Registry.CheckCompatible(ctx, v)
	if isMissing(err) {
		// The subject is new, and takes any schema.
		return nil
	}
	return err
}

// lacksRoute reports whether an error is that of another registry than ours.
func lacksRoute(err error) bool {
	return schemaclient.LacksRoute(err) || errors.Is(err, schemaclient.ErrNoDryRun)
}

// updateSubject makes the change, and adds its version to registered.
func (c *Cluster) updateSubject(ctx context.Context, op plan.UpdateSubject, registered newVersions) error {
	if op.Level == nil {
		return c.register(ctx, op, registered)
	}

	err := c.Registry.SetLevel(ctx, op.Declared.Subject, op.Level.Value)
	if op.Schema == nil {
		return err
	}

	if isMissing(err) {
		// Apicurio's registry refuses the level NONE for a subject that does not exist.
		return c.registerThenSetLevel(ctx, op, registered)
	}
	if err != nil {
		return err
	}

	err = c.register(ctx, op, registered)
	if err != nil && !errors.Is(err, errUnknownNumber) {
		// The level was meant for this schema, so a rejection leaves the subject as it was, and so does Ctrl-C.
		return errors.Join(err, c.restoreLevel(context.WithoutCancel(ctx), op))
	}
	return err
}

// registerThenSetLevel creates a subject, and sets its level unless it has that from the start.
func (c *Cluster) registerThenSetLevel(ctx context.Context, op plan.UpdateSubject, registered newVersions) error {
	if err := c.register(ctx, op, registered); err != nil {
		return err
	}

	subject, err := c.readSubject(ctx, op.Declared.Subject)
	if err != nil || subject.Compatibility == op.Level.Value {
		return err
	}
	return c.Registry.SetLevel(ctx, op.Declared.Subject, op.Level.Value)
}

var errUnknownNumber = errors.New("it is registered, and its version cannot be read")

// register registers the schema of a change, and adds its version to registered.
func (c *Cluster) register(ctx context.Context, op plan.UpdateSubject, registered newVersions) error {
	v := registered.complete(op)
	stored, err := c.Registry.WithUnchecked().Register(ctx, v)
	if err != nil {
		return err
	}
	c.Warnings.add(v.Subject, stored.Warnings)

	if stored.Version == 0 {
		// Older registries respond with only the id.
		stored, err = c.awaitVersion(ctx, v)
		if err != nil {
			return fmt.Errorf("%w: %w", errUnknownNumber, err)
		}
	}
	registered[op.Declared] = stored.Version
	return nil
}

// complete returns the schema of a change, with the numbers of the versions that it has awaited.
func (n newVersions) complete(op plan.UpdateSubject) schemas.Version {
	v := *op.Schema
	v.References = slices.Clone(v.References)
	for i, r := range v.References {
		if target, isAwaited := op.Awaited[r.Name]; isAwaited {
			v.References[i].Version = n[target]
		}
	}
	return v
}

func (c *Cluster) restoreLevel(ctx context.Context, op plan.UpdateSubject) error {
	if err := c.Registry.SetLevel(ctx, op.Declared.Subject, op.LevelBefore); err != nil {
		return fmt.Errorf("the subject keeps the new compatibility: %w", err)
	}
	return nil
}

// awaitVersion looks up a schema that was just registered. A node of a registry that has passed the
// registration on to its leader may hear of the result only later.
func (c *Cluster) awaitVersion(ctx context.Context, v schemas.Version) (schemas.Version, error) {
	deadline := time.Now().Add(c.Timeout)

	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		found, err := c.findNow(ctx, v)
		if !isMissing(err) || time.Now().After(deadline) {
			return found, err
		}
		if !timeutil.Sleep(ctx, pause) {
			return found, ctx.Err()
		}
	}
}

// findNow is [Cluster.find] for the subject as it is now.
func (c *Cluster) findNow(ctx context.Context, v schemas.Version) (schemas.Version, error) {
	latest, err := c.latest(ctx, v.Subject)
	if err != nil {
		return schemas.Version{}, err
	}
	return c.find(ctx, v, latest)
}

func (c *Cluster) validateSubjectDeletion(ctx context.Context, op plan.DeleteSubject) error {
	err := deleteSubject(ctx, c.Registry.DryRun(), op.Subject)
	if lacksRoute(err) || op.AwaitsReferrer && schemas.Has(err, schemas.ReferenceExists) {
		return nil
	}
	return err
}

func deleteSubject(ctx context.Context, registry schemaclient.Client, subject string) error {
	_, err := schemaclient.Call[any](ctx, registry, http.MethodDelete, schemaclient.Path("subjects", subject), nil)
	if schemas.Has(err, schemas.SubjectSoftDeleted, schemas.SubjectNotFound) {
		return nil
	}
	return err
}
