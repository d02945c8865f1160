package mirror

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacopy"
)

const otherRegistry = "the source has no schema registry of its own; if its clients use one, copy that with: millrace schema import URL"

// planSchemas fills in the schemas of a run's plan.
func (m *Mirror) planSchemas(ctx context.Context, p *Plan) error {
	has, err := m.source.IsMillrace(ctx)
	if err != nil || m.config.NoSchemas {
		return err
	}
	if !has {
		p.Schemas = &schemacopy.Plan{Notes: []string{otherRegistry}}
		return nil
	}

	dump, err := m.source.ReadSchemas(ctx)
	if err != nil {
		return err
	}
	p.Schemas, err = m.target.PlanSchemas(ctx, dump, schemacopy.Options{MirrorOf: p.SourceCluster, ForRecords: true})
	return err
}

// schemaFollower keeps the target's registry up to date. An ops.Shared serializes its calls.
type schemaFollower struct {
	m           *Mirror
	asked       bool // whether the source has a registry
	hasRegistry bool
	revision    uint64 // the source's, as of the last copy
}

func (f *schemaFollower) follow(ctx context.Context) (err error) {
	m := f.m
	if !f.asked && !m.config.NoSchemas {
		f.hasRegistry, err = m.source.IsMillrace(ctx)
		f.asked = err == nil
	}
	if !f.hasRegistry {
		return err
	}
	now, err := schemaclient.Get[schemas.Config](ctx, m.source.Registry(), "/config?revision=true")
	if err != nil || now.Revision == f.revision {
		return m.source.AboutSchemas(err)
	}
	source, err := m.source.List(ctx, m.selection.Selects)
	p := Plan{SourceCluster: source.ID}
	if err == nil {
		err = m.planSchemas(ctx, &p)
	}
	if err = cmp.Or(err, m.target.ApplySchemas(ctx, p.Schemas)); err == nil {
		f.revision = now.Revision
	}
	return err
}

// reserveIDs keeps the target from assigning the ids that a source without schemas will assign first.
// A mirror that may not do so goes on, and finds a clash if there ever is one.
func (m *Mirror) reserveIDs(ctx context.Context) {
	if has, _ := m.source.IsMillrace(ctx); has && !m.config.NoSchemas {
		_, _ = schemaclient.Call[any](ctx, m.target.Registry(), http.MethodPost, schemas.DumpPath, schemas.Entry{LastID: schemas.IDGap})
	}
}

// promoteSchemas makes the subjects of some copies writable, and with a source's last copy all of its
// subjects. It comes before the topics' promotion, since a repeated command would not know those.
func (m *Mirror) promoteSchemas(ctx context.Context, topics []*Topic) error {
	if has, err := m.target.IsMillrace(ctx); m.config.NoSchemas || !has {
		return err
	}
	target, err := m.target.Describe(ctx, func(name string) bool { return !strings.HasPrefix(name, "__") || m.selection.Selects(name) }, protocol.ImportSourceKey)
	if err != nil {
		return err
	}
	promoted, stillCopied := map[string]bool{}, map[string]bool{}
	for _, t := range topics {
		promoted[t.Name] = true
	}
	for name, t := range target.Topics {
		if source, _ := t.Origin(); !promoted[name] {
			stillCopied[source] = true
		}
	}
	return m.target.AboutSchemas(schemacopy.Promote(ctx, m.target.Registry(), func(subject, source string) bool {
		return promoted[schemas.TopicOf(subject)] || !stillCopied[source]
	}))
}
