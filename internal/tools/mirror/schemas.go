package mirror

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schemacopy"
	"github.com/millrace/millrace/replication/metadata"
)

// registry returns a client of the cluster's schemas, whose requests each have the timeout.
func (c *cluster) registry() schemaclient.Client {
	return schemaclient.OverKafka(c.Kgo()).Waiting(client.Retryable).Within(c.timeout)
}

// hasRegistry asks for the cluster's level, so that Kafka gets no request to alter anything.
func (c *cluster) hasRegistry(ctx context.Context) (bool, error) {
	response, err := c.versions(ctx)
	return err == nil && slices.ContainsFunc(response.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == protocol.LevelFeature && metadata.Level(f.MaxVersionLevel) >= metadata.SchemasLevel
	}), err
}

// aboutSchemas gives an error of a copy of schemas its remedy; nil stays nil.
func (c *cluster) aboutSchemas(err error) error {
	const without = "or go on without schemas with --no-schemas"
	switch {
	case err == nil:
		return nil
	case errors.As(err, new(schemacopy.Clashes)):
		return asError(err).advise("records would be decoded with the wrong schemas there; choose another target, " + without)
	case errors.As(err, new(*schemas.Error)) && !kerr.IsRetriable(err), errors.Is(err, schemas.ErrNoRegistry):
		return (&Error{Side: c.side, Err: errors.New(err.Error())}).advise("mend that, " + without)
	}
	return c.side.failed("copy the schemas", err)
}

const otherRegistry = "the source has no schema registry of its own; if its clients use one, copy that with: millrace schema import URL"

// sourceSchemas returns nil if there are none to copy.
func (m *Mirror) sourceSchemas(ctx context.Context) (*schemas.Dump, error) {
	if has, err := m.source.hasRegistry(ctx); m.config.NoSchemas || !has {
		return nil, err
	}
	d, err := schemacopy.Read(ctx, m.source.registry())
	if err != nil || d.LastID == 0 && len(d.Settings) == 0 {
		return nil, m.source.aboutSchemas(err)
	}
	return d, nil
}

// planSchemas returns nil for a nil dump.
func (m *Mirror) planSchemas(ctx context.Context, d *schemas.Dump, o schemacopy.Options) (*schemacopy.Plan, error) {
	if d == nil {
		return nil, nil
	}
	plan, err := schemacopy.New(ctx, d, m.target.registry(), o)
	return plan, m.target.aboutSchemas(err)
}

// planMirroredSchemas fills in a run's plan.
func (m *Mirror) planMirroredSchemas(ctx context.Context, p *Plan) error {
	if has, err := m.source.hasRegistry(ctx); err != nil || m.config.NoSchemas {
		return err
	} else if !has {
		p.Schemas = &schemacopy.Plan{Notes: []string{otherRegistry}}
		return nil
	}
	d, err := m.sourceSchemas(ctx)
	if err == nil {
		p.Schemas, err = m.planSchemas(ctx, d, schemacopy.Options{MirrorOf: p.SourceCluster, ForRecords: true})
	}
	return err
}

// schemaFollower keeps the target's registry up to date. An ops.Shared serializes its calls.
type schemaFollower struct {
	m           *Mirror
	hasRegistry bool
	asked       time.Time // whether the source has one, which an upgrade can bring
	revision    uint64    // the source's, as of the last copy
}

func (f *schemaFollower) follow(ctx context.Context) (err error) {
	m := f.m
	if !f.hasRegistry && !m.config.NoSchemas && time.Since(f.asked) > m.round {
		if f.hasRegistry, err = m.source.hasRegistry(ctx); err == nil {
			f.asked = time.Now()
		}
	}
	if !f.hasRegistry {
		return err
	}
	now, err := schemaclient.Get[schemas.Config](ctx, m.source.registry(), "/config?revision=true")
	if err != nil || now.Revision == f.revision {
		return m.source.aboutSchemas(err)
	}
	source, err := m.source.list(ctx, m.selects)
	p := Plan{SourceCluster: source.id}
	if err == nil {
		err = m.planMirroredSchemas(ctx, &p)
	}
	if err = cmp.Or(err, m.target.aboutSchemas(p.Schemas.Apply(ctx, m.target.registry()))); err == nil {
		f.revision = now.Revision
	}
	return err
}

// reserveIDs keeps the target from assigning the ids that a source without schemas will assign first.
// A mirror that may not do so goes on, and finds a clash if there ever is one.
func (m *Mirror) reserveIDs(ctx context.Context) {
	if has, _ := m.source.hasRegistry(ctx); has && !m.config.NoSchemas {
		_, _ = schemaclient.Call[any](ctx, m.target.registry(), http.MethodPost, schemas.DumpPath, schemas.Entry{LastID: schemas.IDGap})
	}
}

// promoteSchemas makes the subjects of some copies writable, and with a source's last copy all of its
// subjects. It comes before the topics' promotion, since a repeated command would not know those.
func (m *Mirror) promoteSchemas(ctx context.Context, topics []*Topic) error {
	if has, err := m.target.hasRegistry(ctx); m.config.NoSchemas || !has {
		return err
	}
	target, err := m.target.describe(ctx, func(name string) bool { return !strings.HasPrefix(name, "__") || m.selects(name) }, protocol.ImportSourceKey)
	if err != nil {
		return err
	}
	promoted, stillCopied := map[string]bool{}, map[string]bool{}
	for _, t := range topics {
		promoted[t.Name] = true
	}
	for name, t := range target.topics {
		if source, _ := t.origin(); !promoted[name] {
			stillCopied[source] = true
		}
	}
	return m.target.aboutSchemas(schemacopy.Promote(ctx, m.target.registry(), func(subject, source string) bool {
		return promoted[schemas.TopicOf(subject)] || !stillCopied[source]
	}))
}

// backUpSchemas comes after the records, so that the backup has the schema of each.
func (m *Mirror) backUpSchemas(ctx context.Context) (*schemas.Dump, error) {
	d, err := m.sourceSchemas(ctx)
	if d != nil && d.Hidden > 0 {
		m.notef("%s", schemacopy.HiddenNote(d))
	}
	return d, err
}

func (m *Mirror) planRestoredSchemas(ctx context.Context, r *Restore) (err error) {
	if m.config.NoSchemas {
		return nil
	} else if r.snapshot.LostSchemas != nil {
		return asError(r.snapshot.LostSchemas).advise("replace the object from another copy, or go on without schemas with --no-schemas")
	}

	o := schemacopy.Options{ForRecords: true, SameCluster: r.snapshot.Cluster == r.TargetCluster}
	r.Schemas, err = m.planSchemas(ctx, r.snapshot.Schemas, o)
	return err
}
