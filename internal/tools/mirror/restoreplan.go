package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/schemacopy"
	"github.com/millrace/millrace/server/admin"
)

const restoreRights = "log in as a superuser; or use --topics, which needs only All on the topics and their groups"

// RestoreOptions are what a restore has beside the Config's selection, replicas and settings.
type RestoreOptions struct {
	// As is another name for the one selected topic, which then gets no offsets. Its schedule follows.
	As string
	// Since, unless zero, skips older blocks at the start of topics that are not compacted.
	Since time.Time
	// AcceptLoss leaves gaps where the archive is corrupt.
	AcceptLoss bool
	// Exact says that the user has chosen the point, by its time.
	Exact bool
}

func (o RestoreOptions) renamesTo(name string) bool {
	return o.As != "" && (name == o.As || name == protocol.SchedulePrefix+o.As)
}

// Restore is what a restore adds to the target.
type Restore struct {
	Point         archive.Point     `json:"point"`
	TargetCluster string            `json:"target_cluster"`
	Topics        []*RestoredTopic  `json:"topics"`
	Groups        []string          `json:"groups"`
	Users         []string          `json:"users"`
	ACLs          []admin.ACL       `json:"acls"`
	Quotas        []QuotaChange     `json:"quotas"`
	Settings      map[string]string `json:"cluster_settings"`
	Schemas       *schemacopy.Plan  `json:"schemas,omitempty"`
	// Notes say what is not restored, and why.
	Notes []string `json:"notes"`
	// Gaps are the losses that this run has accepted.
	Gaps []archive.Gap `json:"gaps"`

	snapshot  *archive.Snapshot
	options   RestoreOptions
	whole     bool // security and settings are restored too
	shortened bool // a start may be above the backup's
	canTier   bool // the target has an archive
	groups    map[string]*group
	users     []tags.StoredUser
	starts    map[partition]int64
	ends      map[partition]int64
	mu        sync.Mutex // guards Gaps
}

// RestoredTopic is a topic of a restore. Its state is Copy if an earlier run has begun it.
type RestoredTopic struct {
	Topic
	Records int64 `json:"records"`
	Bytes   int64 `json:"bytes"`

	logs []archive.Partition
}

func (r *Restore) notef(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

// PlanRestore writes nothing. It fails if the target has one of the topics, unless a restore of the
// same point has begun that.
func (m *Mirror) PlanRestore(ctx context.Context, s *archive.Snapshot, o RestoreOptions) (_ *Restore, err error) {
	defer func() { err = ofOneCluster(err, restoreRights) }()
	if o.Since.After(s.Time) {
		return nil, problem("--since is after the backup's time, %s", s.Time.Format(time.RFC3339)).advise("name an earlier time")
	}
	if err := m.checkTarget(ctx); err != nil {
		return nil, err
	}
	target, err := m.target.describe(ctx, func(name string) bool { return !strings.HasPrefix(name, "__") || m.selects(name) || o.renamesTo(name) })
	if err != nil {
		return nil, err
	}
	if s, err = m.choosePoint(ctx, s, o, target); err != nil {
		return nil, err
	}
	r := &Restore{Point: s.Point, TargetCluster: target.id, Topics: []*RestoredTopic{}, Groups: []string{}, Users: []string{}, ACLs: []admin.ACL{}, Quotas: []QuotaChange{},
		Settings: map[string]string{}, Notes: []string{}, Gaps: []archive.Gap{}, snapshot: s, options: o, whole: len(m.topics) == 0 && s.Security != nil,
		shortened: !o.Since.IsZero(), groups: map[string]*group{}, starts: map[partition]int64{}, ends: map[partition]int64{}}
	if r.canTier, err = m.canTier(ctx, s); err != nil {
		return nil, err
	}
	if err := m.planTopics(ctx, r, target); err != nil {
		return nil, err
	}
	if err := cmp.Or(m.planSecurity(ctx, r), m.planRestoredSchemas(ctx, r)); err != nil {
		return nil, err
	}
	for _, t := range r.Topics {
		delete(target.topics, t.Name)
	}
	if r.whole {
		if err := m.planSettings(ctx, r, len(target.topics) > 0); err != nil {
			return nil, err
		}
	}
	switch {
	case o.As != "":
	case s.LostGroups == nil:
		r.planGroups()
	case o.AcceptLoss:
		r.notef("the groups' offsets are lost: %v", s.LostGroups)
	default:
		return nil, asError(s.LostGroups).advise("replace the object from another copy, or go on without the groups' offsets with --accept-data-loss")
	}
	groups, err := m.compareGroups(ctx, r.groups, r.ends)
	if i := slices.IndexFunc(groups, func(g Group) bool { return g.movedTooEarly() != nil }); i >= 0 {
		return nil, groupInUse(groups[i])
	}
	return r, err
}

func groupInUse(g Group) error {
	return problem("group %q has members on the target, so its offsets cannot be restored", g.Name).advise("stop its consumers, and repeat the command")
}

func (m *Mirror) planTopics(ctx context.Context, r *Restore, target listing) error {
	var all, names, existing []string
	chosen := map[string]bool{} // a topic and its schedule count as one
	for _, saved := range r.snapshot.Topics {
		all = append(all, saved.Name)
		owner, _ := protocol.ScheduleTarget(saved.Name)
		// A backup has another topic with two underscores only if the user has named it.
		if !m.selects(saved.Name) && (len(m.topics) > 0 || m.exclude.match(saved.Name, "") || m.exclude.match(owner, "")) {
			continue
		}
		chosen[owner] = true
		if r.options.As == "" && !m.matches(saved.Name) && target.hasSchedule(saved) {
			r.notef("the schedule of %s still exists, and goes on as it is; what it delivered after the backup's time is not delivered again", owner)
			continue
		}
		t, err := m.planTopic(ctx, r, saved)
		if err != nil {
			return err
		}
		if t.target = target.topics[t.Name]; t.target != nil {
			if t.State = Copy; t.target.fault != nil {
				return t.target.fault
			} else if !rules.IsBeingRestored(t.target.values) {
				existing = append(existing, t.Name)
			} else if err := m.planResumed(ctx, r, t); err != nil {
				return err
			}
		}
		names, r.Topics = append(names, saved.Name), append(r.Topics, t)
	}
	r.noteLacking(names, m.selects)
	for _, text := range m.exclude.unused(all) {
		r.notef("--exclude %q matches no topic of the backup", text)
	}
	if slices.ContainsFunc(r.Topics, func(t *RestoredTopic) bool { return t.State == Copy }) {
		r.notef("gaps that an earlier run has accepted are not listed again; millrace archive verify --full shows them")
	}
	switch fault := m.checkSelection("the backup", names); {
	case fault != nil:
		return fault.advise("millrace archive list shows its topics")
	case r.options.As != "" && len(chosen) > 1:
		return problem("--as names one topic, and --topics matches %s", some(sortedKeys(chosen))).advise("restore them one by one")
	case len(existing) > 0:
		for _, d := range slices.Backward(r.snapshot.Deleted) {
			if slices.Contains(existing, d.Topic) && (len(existing) == 1 || len(chosen) == 1 && chosen[d.Topic]) {
				return problem("the target already has %s, which was created again after a deletion; nothing was changed", d.Topic).
					advise(fmt.Sprintf("restore the deleted one beside it with --topics %s --at %s --as OTHER", d.Topic, d.Time.Format(time.RFC3339Nano)))
			}
		}
		return problem("the target already has %s; nothing was changed", some(existing)).
			advise("leave a topic out with --exclude, restore it beside the other with --topics NAME --as OTHER, or delete it first")
	}
	return m.createRestored(ctx, r, true)
}

func unfinishedRestore(topic string) *Error {
	return problem("the restore of topic %s is unfinished", topic)
}

// planResumed rejects a plan that differs from what an earlier run has created. It takes the starts
// from the target, where that run's Since or the retention may have raised them.
func (m *Mirror) planResumed(ctx context.Context, r *Restore, t *RestoredTopic) error {
	const remedy = "repeat the command as it was; or delete the topic, to begin anew"
	switch changes := t.changes(); {
	case t.target.values[protocol.ImportSourceKey] != t.CopyOf:
		return problem("topic %s is an unfinished restore of another backup or topic", t.Name).advise(remedy)
	case len(changes) > 0:
		return problem("an earlier run has created topic %s: %s", t.Name, changes[0]).advise(remedy)
	case m.config.Replicas > 0 && m.config.Replicas != t.target.replicas:
		return problem("an earlier run has created topic %s with -r %d", t.Name, t.target.replicas).advise(remedy)
	}
	starts, err := m.target.offsets(ctx, logStart, partitionsOf([]*Topic{&t.Topic}, (*Topic).all)...)
	for _, p := range sortedPartitions(starts) {
		if starts[p] > r.starts[p] {
			r.notef("%s lacks %s, which its retention or an earlier run's --since has removed", p, span{r.starts[p], starts[p]})
			r.starts[p], r.shortened = starts[p], true
		}
	}
	return err
}

func (m *Mirror) planTopic(ctx context.Context, r *Restore, saved archive.Topic) (*RestoredTopic, error) {
	t := &RestoredTopic{logs: saved.Partitions, Topic: Topic{Name: cmp.Or(r.options.As, saved.Name), State: Missing, Partitions: int32(len(saved.Partitions)),
		CopyOf: rules.RestoreSource(r.Point.Cluster, saved.ID, r.Point.ID()), source: &listed{values: saved.Settings, own: map[string]bool{}}}}
	for key := range saved.Settings {
		t.source.own[key] = true
	}
	settings := map[string]string{}
	if tiered := saved.Settings[protocol.TieredKey]; tiered != "" && r.canTier {
		settings[protocol.TieredKey] = tiered
	}
	maps.Copy(settings, m.config.Settings)
	if fault := t.chooseSettings(settings); fault != nil {
		return nil, fault
	}
	if t.isSchedule() {
		if owner, _ := protocol.ScheduleTarget(saved.Name); r.options.As != "" && m.matches(owner) {
			t.Name = protocol.SchedulePrefix + r.options.As
		}
		t.Settings[protocol.SchedulePausedKey] = "true"
		delete(t.Skipped, protocol.SchedulePausedKey)
		r.notef("the schedule of %s is left paused, since it would repeat all deliveries after the backup's time; "+
			"to go on, run: millrace schedule enable %[1]s", t.deliversTo())
	}
	t.Records, t.Bytes = saved.Size()
	for i, log := range saved.Partitions {
		p := partition{Topic: t.Name, Index: int32(i)}
		if r.starts[p], r.ends[p] = log.Start, log.End; !r.options.Since.IsZero() && !t.source.hasPolicy("compact") {
			older, err := r.Point.Before(ctx, log, r.options.Since)
			if err != nil {
				return nil, err
			}
			r.starts[p], t.Records, t.Bytes = older.End, t.Records-older.Records, t.Bytes-older.Bytes
		}
		t.Lag += r.ends[p] - r.starts[p]
	}
	return t, nil
}

// planGroups raises the offsets that Since leaves below a start. A consumer would reset those, by
// Kafka's default to the end.
func (r *Restore) planGroups() {
	for _, saved := range r.snapshot.Groups {
		g, skipped := &group{share: saved.Share, commits: map[partition]commit{}}, int64(0)
		for _, o := range saved.Offsets {
			p := partition{Topic: o.Topic, Index: o.Partition}
			if start, restored := r.starts[p]; restored {
				if o.Offset < start && r.shortened {
					skipped, o.Offset = skipped+start-o.Offset, start
				}
				g.commits[p] = commit{o.Offset, string(o.Metadata)}
			}
		}
		if len(g.commits) > 0 {
			r.groups[string(saved.Name)], r.Groups = g, append(r.Groups, string(saved.Name))
		}
		if skipped > 0 {
			r.notef("the restore leaves out %d offsets that group %q has not read", skipped, saved.Name)
		}
	}
}
