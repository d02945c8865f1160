package archiver

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/registry"
)

// outcome is what a round has achieved.
type outcome struct {
	// complete is a time of which the archive now has everything, or zero.
	complete time.Time
	problems []string
	// failed says that the round or an upload has failed. Other problems are about missing leaders.
	failed bool
	// encryptionProblem says why a key is not in use, or a chunk stays clear. The point is sound all the same.
	encryptionProblem string
	// point is the published one with the round's reports, or nil.
	point *published
}

// round is one attempt to write the next point. Its steps ask the brokers and write the store;
// root.go and deletion.go decide what the point has. Each field is set by the step named beside it.
type round struct {
	controller *controller
	began      time.Time
	// confirm is set if a client waits for a sync, which must not rest on a deposed leader.
	confirm bool
	outcome outcome

	view     *metadata.View   // catchUp
	base     *published       // loadBase: the point that this one follows
	writer   *archive.Writer  // loadBase
	envelope archive.Envelope // loadBase: the data keys of the new point
	rotates  bool             // loadBase: those differ from the base's
	request  uploadRequest    // readOffsets, and the steps that upload

	offsets      *offsets                       // readOffsets
	offsetsWhole bool                           // readOffsets: every coordinator has responded
	scheduleEnds map[replication.GroupID]report // readScheduleEnds

	topics []*metadata.Topic // saveState: those of the point
	root   archive.Root      // saveState: the base's, with the new state and packs
	lost   *[]archive.Loss   // saveState: what a sweep has found, or nil

	completeDeletions map[string]bool // readDeletions: by the topic's ID

	at      time.Time                      // uploadTopics: the point's time
	reports map[replication.GroupID]report // uploadTopics, uploadSchedules
	next    *published                     // uploadTopics, uploadSchedules: the new root

	pending *offsets // saveOffsets: those that wait for a later round
}

// run writes the next point, if anything has changed. The caller has the controller's turn.
//
// The order of the steps makes the point consistent. Whatever refers to records is read before them:
// the groups' offsets, and the schedules' notes of deliveries. Whatever records refer to is read after
// them: the schemas.
func (r *round) run(ctx context.Context) (outcome, error) {
	if err := r.catchUp(ctx); err != nil {
		return outcome{}, err
	}
	if r.controller.nothingToArchive(r.view) {
		return outcome{complete: r.began}, nil
	}

	for _, step := range []func(context.Context) error{
		r.loadBase,
		r.readOffsets,
		r.readScheduleEnds,
		r.catchUp, // again, for every topic to which a job had written before it committed
		r.saveState,
		r.readDeletions,
		r.noticeOrders,
		r.uploadTopics,
		r.uploadSchedules,
		r.orderRepairs,
		r.saveOffsets,
		r.saveSchemas,
		r.saveErasures,
		r.trackClear,
		r.trackOrders,
		r.commit,
	} {
		if err := step(ctx); err != nil {
			return outcome{}, err
		}
	}

	r.controller.pending = r.pending
	r.controller.lost.CompareAndSwap(r.lost, nil) // unless a sweep has found more meanwhile
	return r.outcome, nil
}

// catchUp takes a view with all that the metadata group has committed.
func (r *round) catchUp(ctx context.Context) (err error) {
	r.view, err = r.controller.latestView(ctx)
	return err
}

// nothingToArchive reports whether the archive has not begun, and no topic asks for it.
func (b *broker) nothingToArchive(view *metadata.View) bool {
	return !view.HasArchive() && !b.settings().Backup && len(b.archivedTopics(view)) == 0
}

// loadBase finishes a point that an earlier round has proposed, and prepares the one after it.
func (r *round) loadBase(ctx context.Context) (err error) {
	c := r.controller
	r.base, err = c.publish(ctx)
	if err != nil {
		return err
	}

	keyed, err := r.chooseKey(ctx)
	if err != nil {
		return err
	}
	r.envelope = keyed.Envelope()
	r.writer = keyed.Next(c.chunkBytes())

	if !c.writable {
		// This is the controller's first round with this store.
		if err := r.writer.CheckWritable(ctx); err != nil {
			return err
		}
		c.writable = true
	}
	return nil
}

// readOffsets asks all coordinators for the groups' offsets. Without some of them the round goes on.
func (r *round) readOffsets(ctx context.Context) error {
	shards := r.controller.offsets.AskAll(ctx, metadataTimeout, r.confirm)
	groups, err := mergeOffsets(r.view, shards)
	if err != nil {
		r.outcome.problems = append(r.outcome.problems, err.Error())
	}
	r.offsets = &offsets{at: r.began, groups: groups, ends: map[replication.GroupID]int64{}}
	r.offsetsWhole = err == nil

	// A broker that does not respond may have replaced a leader that does.
	brokerMissing := len(shards) < r.view.BrokerCount()
	r.request = uploadRequest{Seen: r.base.index, Envelope: r.envelope, Confirm: r.confirm || brokerMissing}
	return nil
}

// readScheduleEnds asks the leaders where the schedules end.
func (r *round) readScheduleEnds(ctx context.Context) error {
	r.scheduleEnds = r.controller.scheduleEnds(ctx, r.request, r.view)
	return nil
}

// saveState chooses the point's topics, and uploads the metadata unless the base has the same.
func (r *round) saveState(ctx context.Context) error {
	c := r.controller
	r.topics = c.archivedTopics(r.view)
	r.root = r.base.root

	r.lost = c.lost.Load()
	if r.lost != nil {
		// The state, the offsets or the schemas may be among the lost objects.
		forgetDocuments(&r.root)
	}
	if r.confirm {
		if _, err := r.base.Root(ctx); err != nil {
			// A sync must not rest on a root that only the brokers' memory has. This forces a new one.
			r.root.StateDigest = ""
		}
	}

	state := stateOf(r.view, c.Configs.At(r.view), r.topics, c.Switches())
	return r.writer.SetState(ctx, &r.root, state)
}

// readDeletions asks the brokers which of the topics that were deleted since the base it has whole.
func (r *round) readDeletions(ctx context.Context) error {
	var deleted []segment.TopicID
	for _, t := range r.base.root.Topics {
		id, _ := segment.ParseTopicID(t.ID) // a broker has written it
		if _, exists := r.view.Topic(id); !exists {
			deleted = append(deleted, id)
		}
	}

	if len(deleted) > 0 {
		r.completeDeletions = r.controller.completed.askAll(ctx, deleted)
	}
	return nil
}

// uploadTopics has the leaders upload all topics but the schedules.
func (r *round) uploadTopics(ctx context.Context) error {
	fenced, others := splitFenced(r.topics)
	r.request.State = r.root.State
	r.request.Within = max(r.controller.settings().Interval, time.Second)
	if len(fenced) > 0 {
		r.request.Within = shortReading
	}

	r.controller.Host.Clock().AwaitComparison(ctx)
	r.at = r.controller.Host.Clock().Now()
	r.request.Topics = idsOf(others, false)
	r.reports = r.controller.collect(ctx, r.request, &r.root, &r.outcome)

	r.request.Topics = idsOf(fenced, false)
	if len(r.request.Topics) > 0 {
		// A deletion waits for these, so they must not queue behind the backlog of the others.
		maps.Copy(r.reports, r.controller.collect(ctx, r.request, &r.root, &r.outcome))
	}

	r.assemble()
	return nil
}

// uploadSchedules has the leaders upload the schedules, as far as the point has their deliveries.
func (r *round) uploadSchedules(ctx context.Context) error {
	r.request.Topics = idsOf(r.topics, true)
	if len(r.request.Topics) == 0 {
		return nil
	}

	r.request.Until = r.controller.cutSchedules(r.view, r.scheduleEnds, r.next, r.reports)
	reports := r.controller.collect(ctx, r.request, &r.root, &r.outcome)
	addScheduleReports(r.reports, reports, r.scheduleEnds)
	r.assemble()
	return nil
}

// assemble builds the next root from the reports so far.
func (r *round) assemble() {
	c := r.controller
	reached, steady := c.clock()

	// The point's time says which deleted topics are forgotten, so a majority must have reached it.
	steady = steady && !r.at.After(reached.Add(maxClockSkew))
	r.next = nextRoot(r.root, rootFacts{
		base:              r.base,
		topics:            r.topics,
		reports:           r.reports,
		view:              c.view(),
		completeDeletions: r.completeDeletions,
		at:                r.at,
		clockSteady:       steady,
		keep:              c.settings().Keep,
	})
}

// orderRepairs makes the next round upload again what a sweep has found lost.
func (r *round) orderRepairs(context.Context) error {
	if r.lost != nil {
		r.next.orderRepairs(*r.lost, r.reports)
	}
	return nil
}

// saveOffsets uploads the newest offsets whose records the point has. If it has those of none, the
// point keeps the base's. provisional.go keeps older ones from skipping records.
func (r *round) saveOffsets(ctx context.Context) error {
	r.offsets.await(r.topics...)
	leaderless := len(r.offsets.ends) - len(r.reports)
	if leaderless > 0 && len(r.outcome.problems) == 0 {
		r.outcome.problems = append(r.outcome.problems, fmt.Sprintf("partitions without a leader: %d; "+
			"the archive keeps older offsets of all groups until they have one, or their topics have %s=false", leaderless, protocol.BackupKey))
	}

	var fresh *offsets
	if r.offsetsWhole {
		fresh = r.offsets
	}
	taken, pending := chooseOffsets(r.controller.pending, fresh, r.next, r.reports)
	r.pending = pending
	r.outcome.complete = taken.at
	return r.writeOffsets(ctx, taken)
}

// saveSchemas uploads the registry as it is now, so that the point has the schema of each record.
func (r *round) saveSchemas(ctx context.Context) error {
	view, err := r.controller.latestView(ctx)
	if err != nil {
		return err
	}
	return r.writer.SetSchemas(ctx, &r.next.root, registry.Dump(view.Registry()))
}

// commit uploads the root, and proposes and publishes its point, unless nothing has changed.
func (r *round) commit(ctx context.Context) error {
	c := r.controller
	if !r.rotates && archive.Digest(r.next.root) == archive.Digest(r.base.root) {
		r.outcome.point = r.base
		return nil
	}

	complete := r.base.Complete
	if !r.outcome.complete.IsZero() {
		// Other brokers read this time from the point, so it must be by the cluster's clock.
		complete = c.Host.Clock().Now().Add(-time.Since(r.outcome.complete))
	}

	point, err := r.writer.Point(ctx, r.next.root, r.at, complete)
	if err != nil {
		return err
	}

	if err := c.change(ctx, &metadata.ProposePoint{Seen: r.base.index, Content: point.Content()}); err != nil {
		return err
	}
	next, err := c.publish(ctx)
	if err != nil {
		return err
	}
	if next.ID() == point.ID() {
		// Otherwise this broker was deposed, and its successor has published a later one.
		r.outcome.point = next
	}

	if r.rotates {
		c.logger.Info("the archive has a new key", "key_id", point.Key(), "point", point.Number)
	}
	if point.Number == 1 {
		c.logger.Info("the archive has its first point", "url", c.store.String(), "cluster", point.Cluster)
	}
	return nil
}

// collect sends a request to all brokers, and returns each partition's report of the highest term.
// It adds their packs to the root, and their problems to the outcome.
func (c *controller) collect(ctx context.Context, request uploadRequest, root *archive.Root, o *outcome) map[replication.GroupID]report {
	responses := c.uploads.AskAll(ctx, request.Within+uploadGrace+time.Second, request)

	reports := map[replication.GroupID]report{}
	for _, node := range slices.Sorted(maps.Keys(responses)) {
		response := responses[node]
		root.Packs = slices.Concat(root.Packs, response.Packs) // a copy, since the base shares the slice

		problem := fmt.Sprintf("broker %d: %s", node, response.Problem)
		if response.Problem != "" && !slices.Contains(o.problems, problem) {
			o.problems = append(o.problems, problem)
			o.failed = true
		}
		o.encryptionProblem = cmp.Or(o.encryptionProblem, response.EncryptionProblem)

		for _, r := range response.Reports {
			if r.Term >= reports[r.ID].Term {
				reports[r.ID] = r
			}
		}
	}
	return reports
}
