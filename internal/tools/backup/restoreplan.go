package backup

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/schema/schemacopy"
	"github.com/millrace/millrace/internal/tools/transfer"
	"github.com/millrace/millrace/server/admin"
)

// RestoreOptions are what only a restore takes.
type RestoreOptions struct {
	// As is another name for the one selected topic, which then gets no offsets. Its schedule follows.
	As string
	// Since, unless zero, skips older blocks at the start of topics that are not compacted.
	Since time.Time
	// AcceptLoss leaves gaps where the archive is corrupt.
	AcceptLoss bool
	// AcceptUnfinished takes the part that a point has of a topic that was itself being restored.
	AcceptUnfinished bool
	// Exact says that the user has chosen the point, by its time.
	Exact bool
	// Replicas is for new topics. With 0 they get as many as they had, as far as the target has brokers.
	Replicas int
	// SkipActiveGroups leaves out the offsets of groups that have members on the target.
	SkipActiveGroups bool
	// Settings override those of the backup's topics.
	Settings map[string]string
	// Erasures are orders from lists that the user has given. HasErasures is true also if those are empty.
	Erasures    []tags.ErasureOrder
	HasErasures bool
}

func (o RestoreOptions) renames() bool { return o.As != "" }

// renamesTo reports whether a topic of the target has the new name, or is that topic's schedule.
func (o RestoreOptions) renamesTo(name string) bool {
	return o.renames() && (name == o.As || name == protocol.SchedulePrefix+o.As)
}

// PlanRestore returns what a restore would add to the cluster, and writes nothing. It fails if the
// cluster has one of the topics, unless a restore of the same point has begun that.
func PlanRestore(ctx context.Context, o Options, s *archive.Snapshot, restore RestoreOptions) (*Restore, error) {
	t, err := newTask(transfer.Target, o)
	if err != nil {
		return nil, err
	}
	if err := transfer.CheckOverrides(restore.Settings); err != nil {
		return nil, err
	}

	p := &planner{task: t, options: restore, snapshot: s, defaultRetention: transfer.DefaultRetention{Target: t.cluster}}
	if err := p.run(ctx); err != nil {
		return nil, ofOneCluster(err, restoreRights)
	}
	return p.plan, nil
}

// planner works out one Restore.
type planner struct {
	task
	options RestoreOptions

	snapshot *archive.Snapshot // the point to restore
	target   transfer.Listing  // the target's topics, without the internal ones that are not selected
	canTier  bool              // the target takes tiered topics as such
	raised   bool              // an earlier run has left a start above the planned one
	plan     *Restore
	// skipped has what Since leaves out of each partition, by the topic's name in the backup.
	skipped map[string][]archive.Extent
	// orders are all erasures that may choose records of the point.
	orders []tags.ErasureOrder

	defaultRetention transfer.DefaultRetention
}

// run fills in the plan.
func (p *planner) run(ctx context.Context) error {
	if err := p.readTarget(ctx); err != nil {
		return err
	}
	if err := p.choosePoint(ctx); err != nil {
		return err
	}
	if err := p.checkSince(); err != nil {
		return err
	}
	p.plan = p.emptyPlan()

	steps := []func(context.Context) error{
		p.askAboutTiering,
		p.readErasures,
		p.planTopics,
		p.planSecurity,
		p.planSchemas,
		p.planClusterSettings,
		p.planGroups,
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// checkSince rejects a Since that would skip all that the point has.
func (p *planner) checkSince() error {
	// While a restore is unfinished, a relative time moves on.
	_, begun := p.pointOfUnfinished()
	if p.options.Since.After(p.snapshot.Time) && begun == 0 {
		return transfer.Problemf("--since is after the backup's time, %s", p.snapshot.Time.Format(time.RFC3339)).Advise("name an earlier time")
	}
	return nil
}

// readTarget checks that the target takes imports, and lists its topics.
func (p *planner) readTarget(ctx context.Context) (err error) {
	if err := p.cluster.CheckTakesImports(ctx, transfer.NameATarget); err != nil {
		return err
	}

	p.target, err = p.cluster.Describe(ctx, func(name string) bool {
		return !strings.HasPrefix(name, "__") || p.selection.Selects(name) || p.options.renamesTo(name)
	})
	return err
}

// emptyPlan returns a plan that restores nothing. Its lists are empty in JSON, and not null.
func (p *planner) emptyPlan() *Restore {
	return &Restore{
		Point:         p.snapshot.Point,
		TargetCluster: p.target.ID,
		Topics:        []*RestoredTopic{},
		Groups:        []string{},
		Users:         []string{},
		ACLs:          []admin.ACL{},
		Quotas:        []transfer.QuotaChange{},
		Settings:      map[string]string{},
		Notes:         []string{},
		Gaps:          []archive.Gap{},

		task:          p.task,
		options:       p.options,
		starts:        map[partition]int64{},
		ends:          map[partition]int64{},
		offsets:       map[string]*transfer.GroupOffsets{},
		groupSettings: map[string]map[string]string{},
	}
}

// addNote adds a line to the plan's Notes.
func (p *planner) addNote(format string, args ...any) {
	p.plan.Notes = append(p.plan.Notes, fmt.Sprintf(format, args...))
}

// sameCluster reports whether the point is an earlier state of the target.
func (p *planner) sameCluster() bool { return p.snapshot.Cluster == p.target.ID }

// restoresCluster reports whether the users, ACLs, quotas and settings are restored with the topics.
func (p *planner) restoresCluster() bool {
	// What a cluster lacks of its own earlier state was removed on purpose, if it has kept other topics.
	repairsSomeTopics := p.sameCluster() && len(p.otherTopics()) > 0
	return !p.namesTopics() && p.snapshot.Security != nil && !repairsSomeTopics
}

// isPartial reports whether the restore adds some topics to a cluster, and does not rebuild a whole one.
func (p *planner) isPartial() bool { return !p.restoresCluster() || len(p.otherTopics()) > 0 }

// otherTopics returns the target's topics that are not in the plan, sorted.
func (p *planner) otherTopics() []string {
	others := maps.Clone(p.target.Topics)
	for _, t := range p.plan.Topics {
		delete(others, t.Name)
	}
	return sortedKeys(others)
}

// planSchemas fills in the schemas that the target lacks.
func (p *planner) planSchemas(ctx context.Context) (err error) {
	if p.noSchemas {
		return nil
	}
	if lost := p.snapshot.LostSchemas; lost != nil {
		return transfer.AsError(lost).Advise("replace the object from another copy, " + transfer.WithoutSchemas)
	}

	if p.snapshot.Schemas != nil && p.isPartial() {
		mayCopy, err := p.cluster.MayCopySchemas(ctx)
		if err != nil {
			return err
		}
		if !mayCopy {
			return p.checkSchemasOfTopics(ctx)
		}
	}

	o := schemacopy.Options{ForRecords: true, SameCluster: p.sameCluster(), Partial: p.isPartial()}
	p.plan.Schemas, err = p.cluster.PlanSchemas(ctx, p.snapshot.Schemas, o)
	return err
}

// checkSchemasOfTopics is planSchemas for a user who may not copy schemas, such as a team that restores
// its own topics. It fails unless the target has the schemas of those topics already.
func (p *planner) checkSchemasOfTopics(ctx context.Context) error {
	var topics []string
	for _, t := range p.plan.Topics {
		topics = append(topics, t.saved.Name)
	}

	plan, lacking, err := schemacopy.Check(ctx, p.snapshot.Schemas, p.cluster.Registry(), topics, p.sameCluster())
	if err != nil {
		return p.cluster.AboutSchemas(err)
	}
	if len(lacking) > 0 {
		// The remedy names no right, since the one that would do lets its holder take all others.
		return transfer.Problemf("the target lacks schemas that the records may need, or hides them from this user: %s", transfer.Some(lacking)).
			Advise("all teams share the ids of schemas, so have an administrator run this restore; " + transfer.WithoutSchemas)
	}

	p.plan.Schemas = plan
	return nil
}
