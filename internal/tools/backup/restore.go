package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/schema/schemacopy"
	"github.com/millrace/millrace/internal/tools/copier"
	"github.com/millrace/millrace/internal/tools/transfer"
	"github.com/millrace/millrace/server/admin"
)

const restoreRights = "log in as a superuser; or use --topics, which needs only All on the topics and their groups"

// Restore is what a restore adds to the target. [PlanRestore] returns it, and Run carries it out.
type Restore struct {
	Point         archive.Point          `json:"point"`
	TargetCluster string                 `json:"target_cluster"`
	Topics        []*RestoredTopic       `json:"topics"`
	Groups        []string               `json:"groups"`
	Users         []string               `json:"users"`
	ACLs          []admin.ACL            `json:"acls"`
	Quotas        []transfer.QuotaChange `json:"quotas"`
	Settings      map[string]string      `json:"cluster_settings"`
	Schemas       *schemacopy.Plan       `json:"schemas,omitempty"`
	// MemberOf has the new groups of the users whose groups change.
	MemberOf transfer.Memberships `json:"member_of,omitempty"`
	// GroupsComplete has those among them whose groups become marked as complete.
	GroupsComplete map[string]bool `json:"groups_complete,omitempty"`
	// Notes say what is not restored, and why.
	Notes []string `json:"notes"`
	// Gaps are the losses that Run has accepted.
	Gaps []archive.Gap `json:"gaps"`

	task
	options       RestoreOptions
	starts, ends  map[partition]int64 // of the partitions on the target, once they are restored
	offsets       map[string]*transfer.GroupOffsets
	groupSettings map[string]map[string]string
	credentials   []tags.StoredUser
	gapsMu        sync.Mutex
}

// TopicState says how far the restore of a topic has come.
type TopicState string

// The states of a topic, in their order.
const (
	TopicNew      TopicState = "new"      // the plan has not found it on the target
	TopicBegun    TopicState = "copy"     // an earlier run has created it, and it rejects producers
	TopicRestored TopicState = "writable" // it has all its records, and takes producers
)

// RestoredTopic is a topic of a restore.
type RestoredTopic struct {
	// Name is its name on the target.
	Name       string     `json:"name"`
	State      TopicState `json:"state"`
	Partitions int32      `json:"partitions"`
	Replicas   int        `json:"replicas"`
	// Lag counts the offsets to restore, and is 0 once the topic is writable.
	Lag int64 `json:"lag"`
	// CopyOf is its millrace.import.source until then, which names the point.
	CopyOf string `json:"copy_of,omitempty"`
	transfer.CopySettings
	Records int64 `json:"records"`
	Bytes   int64 `json:"bytes"`

	saved    archive.Topic
	erasures topicErasures
	original *transfer.Listed // its settings in the backup
	inherits []string         // the keys of Settings that it gets from the target's defaults
	id       [16]byte         // on the target, once it is created
	// defaultReplicas says that Replicas is the target's default, and that no option has chosen it.
	defaultReplicas bool
}

func (t *RestoredTopic) ref() topicRef { return topicRef{t.Name, t.id} }

func (t *RestoredTopic) settingsWithout(keys []string) map[string]string {
	settings := maps.Clone(t.Settings)
	for _, key := range keys {
		delete(settings, key)
	}
	return settings
}

func (t *RestoredTopic) isSchedule() bool { return isSchedule(t.original) }

// IsEmpty reports whether the plan adds nothing to the target.
func (r *Restore) IsEmpty() bool {
	additions := len(r.Topics) + len(r.Users) + len(r.ACLs) + len(r.MemberOf) + len(r.Quotas) + len(r.Settings) + len(r.groupSettings)
	return additions == 0 && r.Schemas.IsEmpty()
}

func (r *Restore) rightsChange() transfer.RightsChange {
	return transfer.RightsChange{Create: r.ACLs, MemberOf: r.MemberOf, GroupsComplete: r.GroupsComplete}
}

// Run carries the plan out. After a failure, a new plan goes on where this one ended.
func (r *Restore) Run(ctx context.Context, work *transfer.Work) error {
	// The ACLs come before the records that they guard. Quotas and users come last, so that no quota
	// slows the restore, and no consumer logs in before it has its offsets.
	steps := []func() error{
		func() error { return r.addSettings(ctx, client.ClusterResource(), r.Settings) },
		func() error { return r.cluster.ChangeRights(ctx, r.rightsChange()) },
		func() error { return r.cluster.ApplySchemas(ctx, r.Schemas) },
		func() error { return r.createTopics(ctx, false) },
		func() error { return r.identifyTopics(ctx) },
		func() error { return r.restoreRecords(ctx, work) },
		func() error { return r.dropDeleted(ctx) },
		func() error { return r.noteExpired(ctx) },
		func() error { return r.restoreGroups(ctx) },
		func() error { return r.cluster.ChangeQuotas(ctx, r.Quotas) },
		func() error { return r.addUsers(ctx, r.credentials) },
		func() error { return r.makeWritable(ctx) },
		r.checkNoneDeleted,
	}

	for _, step := range steps {
		if err := step(); err != nil {
			return ofOneCluster(err, restoreRights)
		}
	}
	return nil
}

// createTopics creates the new topics, or with validate only asks whether the target would.
func (r *Restore) createTopics(ctx context.Context, validate bool) error {
	var jobs []job
	for _, t := range r.Topics {
		if t.State != TopicNew {
			continue
		}
		spec := transfer.CopySpec{Name: t.Name, CopyOf: t.CopyOf, Partitions: t.Partitions, Replicas: t.Replicas, Settings: t.settingsWithout(t.inherits)}
		if t.defaultReplicas {
			// The topic gets as many, and then grows with the cluster.
			spec.Replicas = 0
		}
		jobs = append(jobs, func(ctx context.Context) error { return r.cluster.CreateCopy(ctx, spec, validate) })
	}
	return runAll(ctx, transfer.Parallel, jobs)
}

// restoreRecords imports all partitions. The schedules come last, since an unfinished restore can be
// promoted: a record that a schedule shows as delivered is then in its topic.
func (r *Restore) restoreRecords(ctx context.Context, work *transfer.Work) error {
	schedules, others := archive.SplitSchedules(r.Topics, (*RestoredTopic).isSchedule)
	limits := importLimits{reader: r.Point.NewReader(), writing: semaphore.NewWeighted(writeBytes)}
	first := r.importJobs(others, limits, work)
	last := r.importJobs(schedules, limits, work)

	if err := runAll(ctx, archive.ParallelPartitions, first); err != nil {
		return err
	}
	return runAll(ctx, archive.ParallelPartitions, last)
}

// writeBytes bounds the batches on their way to the target. Each is copied here, and takes as much of
// a broker's memory for requests.
const writeBytes = 16 << 20

// importLimits bounds the memory of all partitions together, so that many small ones can go side by side.
type importLimits struct {
	reader  *archive.Reader
	writing *semaphore.Weighted // of writeBytes
}

// importJobs adds the topics' offsets to the work, and returns a job for each partition.
func (r *Restore) importJobs(topics []*RestoredTopic, limits importLimits, work *transfer.Work) (jobs []job) {
	for _, t := range topics {
		for i, log := range t.saved.Partitions {
			p := partition{Topic: t.Name, Index: int32(i)}
			restorer := &partitionRestorer{
				restore:  r,
				limits:   limits,
				topic:    t.ref(),
				log:      log,
				erasures: t.erasures,
				to:       copier.Importer{Client: r.cluster.Kgo(), Partition: p, Source: t.CopyOf, Start: r.starts[p]},
				reached:  track(work, transfer.Span{Start: r.starts[p], End: log.End}),
			}
			jobs = append(jobs, restorer.run)
		}
	}
	return jobs
}

// partitionRestorer imports one partition of the backup.
type partitionRestorer struct {
	restore  *Restore
	limits   importLimits
	topic    topicRef
	log      archive.Partition
	erasures topicErasures
	to       copier.Importer
	reached  func(int64)
}

// run imports the partition, unless its topic is deleted meanwhile.
func (p *partitionRestorer) run(ctx context.Context) error {
	err := p.importRest(ctx)
	if errors.Is(err, errTopicDeleted) {
		// The other topics go on, and the restore fails at its end.
		p.reached(p.log.End)
		return nil
	}
	return err
}

// importRest imports what the target's log lacks.
func (p *partitionRestorer) importRest(ctx context.Context) error {
	// The first import also tells where an earlier run has ended.
	if err := p.skipTo(ctx, p.to.Start); err != nil {
		return err
	}

	return p.limits.reader.Records(ctx, p.log, p.to.End, func(piece archive.Piece) error {
		var err error
		if piece.Corrupt == nil {
			err = p.writePiece(ctx, piece)
		} else {
			err = p.acceptGap(piece)
		}
		if err != nil {
			return err
		}
		return p.skipTo(ctx, piece.End)
	})
}

// writePiece imports the records of a piece that were not erased.
func (p *partitionRestorer) writePiece(ctx context.Context, piece archive.Piece) error {
	page, err := p.erasures.without(p.to.Partition.Index, copier.PageOf(piece))
	if err != nil {
		return transfer.Problemf("leave the erased records out of %s, from offset %d on: %w", p.to.Partition, piece.Start, err)
	}
	return p.write(ctx, page)
}

func (p *partitionRestorer) write(ctx context.Context, page copier.Page) error {
	if size := min(int64(len(page.Batches)), writeBytes); size > 0 {
		if err := p.limits.writing.Acquire(ctx, size); err != nil {
			return err
		}
		defer p.limits.writing.Release(size)
	}

	err := p.restore.persist(ctx, p.topic, "write "+p.to.Partition.String(), func(ctx context.Context) error { return p.to.Write(ctx, page) })
	p.reached(p.to.End)
	return err
}

// skipTo moves the log's end up to an offset, without records.
func (p *partitionRestorer) skipTo(ctx context.Context, offset int64) error {
	return p.write(ctx, copier.Page{Start: offset, Stable: offset})
}

// acceptGap records the loss of a corrupt piece, or fails unless the user has accepted losses.
func (p *partitionRestorer) acceptGap(piece archive.Piece) error {
	r := p.restore
	piece.Start = max(piece.Start, p.to.End)
	gap := piece.Gap(p.to.Partition.Topic, p.to.Partition.Index)
	if !r.options.AcceptLoss {
		return transfer.Problemf("%s", gap).Advise("replace the object from another copy and repeat the command, or go on without these records with --accept-data-loss")
	}
	r.notef("lost %s", gap)

	r.gapsMu.Lock()
	defer r.gapsMu.Unlock()
	r.Gaps = append(r.Gaps, gap)
	return nil
}

// noteExpired tells the user of restored records that the target has already deleted.
func (r *Restore) noteExpired(ctx context.Context) error {
	// With an error, these are the starts of some partitions.
	starts, err := r.cluster.Offsets(ctx, ops.LogStart, transfer.SortedPartitions(r.starts)...)
	for _, p := range transfer.SortedPartitions(starts) {
		if starts[p] > r.starts[p] {
			r.notef("%s lacks %s, which its retention has removed", p, transfer.Span{Start: r.starts[p], End: starts[p]})
		}
	}
	return err
}

// makeWritable deletes the topics' import keys. It ignores an interrupt, since a later run cannot tell
// a promoted topic from another.
func (r *Restore) makeWritable(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	for _, t := range transfer.SchedulesFirst(r.Topics, (*RestoredTopic).isSchedule) {
		// Somebody may have enabled a schedule since its creation, so it is paused again.
		if err := r.cluster.Promote(ctx, t.Name, t.isSchedule()); err != nil {
			return transfer.AsError(err).Advise(fmt.Sprintf("all is restored, but the topics from %s on are read-only (schedules come first); "+
				"repeat the command with --exclude for the others", t.Name))
		}
		t.State = TopicRestored
		t.Lag = 0
	}
	return nil
}
