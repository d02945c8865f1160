package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/semaphore"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/archive/keyfile"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/tools/transfer"
)

const backupRights = "log in as a superuser; or use --topics, which needs only Read and DescribeConfigs on the topics and their schedules, and Describe and DescribeConfigs on the group '*' or on those that --groups names"

// Take writes a point of the cluster into an empty store, and returns it as read from there. With
// Topics, the point has only those and their groups' offsets.
func Take(ctx context.Context, o Options, to store.Store, work *transfer.Work) (*archive.Snapshot, error) {
	s, err := newSaver(o, work)
	if err != nil {
		return nil, err
	}
	return s.take(ctx, to)
}

// saver takes one backup.
type saver struct {
	task
	work   *transfer.Work
	keys   keyfile.Keys
	writer *archive.Writer // nil until the cluster has passed the checks
	// slots bounds the partitions that have the memory of a fetch and of a chunk.
	slots *semaphore.Weighted

	// Tests lower these.
	pollInterval time.Duration // between two reads of a partition that has an open transaction
	noteAfter    time.Duration // after which the user is told of that transaction
}

func newSaver(o Options, work *transfer.Work) (*saver, error) {
	t, err := newTask(transfer.Source, o)
	if err != nil {
		return nil, err
	}
	slots := semaphore.NewWeighted(transfer.Parallel)
	return &saver{task: t, work: work, keys: o.Keys, slots: slots, pollInterval: 200 * time.Millisecond, noteAfter: 5 * time.Second}, nil
}

// take writes the backup, and reads it back.
func (s *saver) take(ctx context.Context, to store.Store) (*archive.Snapshot, error) {
	if err := s.write(ctx, to); err != nil {
		return nil, ofOneCluster(err, backupRights)
	}

	saved, err := archive.OpenWithKeys(ctx, to, s.keys, "", time.Time{})
	if err != nil {
		return nil, ofOneCluster(err, backupRights)
	}
	if lost := cmp.Or(saved.LostGroups, saved.LostSchemas); lost != nil {
		return saved, ofOneCluster(lost, backupRights)
	}
	return saved, checkObjects(ctx, saved)
}

// checkObjects fails if the store lacks records that it has taken, as after its disk was unmounted.
func checkObjects(ctx context.Context, saved *archive.Snapshot) error {
	gaps, err := saved.Verify(ctx, false)
	if err != nil {
		return err
	}
	if len(gaps) > 0 {
		return transfer.Problemf("the backup is incomplete: %s", gaps[0]).
			Advise("check that the location has stayed mounted, and that nothing deletes from it; then back up to an empty one")
	}
	return nil
}

// write checks that the user sees all that is selected, and then writes the point or nothing.
func (s *saver) write(ctx context.Context, to store.Store) error {
	selected, err := s.selectedTopics(ctx)
	if err != nil {
		return err
	}
	s.cluster.NoteUnusedExcludes(ctx, s.selection, s.note)
	if err := s.checkGroupsVisible(ctx); err != nil {
		return err
	}
	if s.namesTopics() {
		// Any other backup must see all topics.
		s.cluster.NoteHiddenSchedules(ctx, s.selection, selected, s.note)
		s.cluster.NoteOmittedDerived(ctx, s.selection, s.note)
	}

	var state archive.State
	if !s.namesTopics() {
		state, err = s.readState(ctx)
		if err != nil {
			return err
		}
		if err := s.checkTopicsVisible(ctx); err != nil {
			return err
		}
	}

	s.writer, err = archive.Create(ctx, store.SingleWriter(to), selected.ID)
	if errors.Is(err, archive.ErrNotEmpty) {
		return transfer.AsError(err).Advise("give each backup a place of its own, such as by the date in the URL's path")
	}
	if err != nil {
		return err
	}

	if s.keys.Given() {
		if err := s.writer.Encrypt(s.keys); err != nil {
			return err
		}
	}

	if err := s.writePoint(ctx, state, selected.Topics); err != nil {
		s.abort(ctx, to)
		return err
	}
	return nil
}

// checkGroupsVisible fails if the cluster may hide some groups, unless the user has named those to take.
func (s *saver) checkGroupsVisible(ctx context.Context) error {
	if len(s.selection.Groups) > 0 {
		return nil
	}
	return s.cluster.CheckGroupsVisible(ctx)
}

// abort deletes the objects of an unfinished backup, also after an interrupt.
func (s *saver) abort(ctx context.Context, in store.Store) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.cluster.Timeout)
	defer cancel()

	if err := s.writer.Abort(ctx); err != nil {
		s.notef("objects of the unfinished backup are left in %s", in)
	}
}

// selectedTopics lists the topics to back up. It fails unless all of them can be.
func (s *saver) selectedTopics(ctx context.Context) (transfer.Listing, error) {
	selected, err := s.readableTopics(ctx, s.selection.Selects)
	if err != nil {
		return transfer.Listing{}, err
	}

	if fault := s.checkSelection("the cluster", sortedKeys(selected.Topics)); fault != nil {
		return transfer.Listing{}, fault.Advise("millrace topic list shows the topics that this user may see")
	}
	return selected, nil
}

// readableTopics lists some topics. It fails unless all of them can be backed up.
func (s *saver) readableTopics(ctx context.Context, selects func(string) bool) (transfer.Listing, error) {
	listing, err := s.cluster.Describe(ctx, selects)
	if err != nil {
		return transfer.Listing{}, err
	}

	for _, name := range sortedKeys(listing.Topics) {
		if fault := checkReadable(name, listing.Topics[name]); fault != nil {
			return transfer.Listing{}, fault
		}
	}
	return listing, nil
}

// checkReadable returns why a topic cannot be backed up, or nil.
func checkReadable(name string, t *transfer.Listed) *transfer.Error {
	if denial := t.Lacks(transfer.Source, name, kmsg.ACLOperationRead); denial != nil {
		return denial
	}
	if t.Fault != nil {
		return t.Fault
	}
	if rules.IsBeingRestored(t.Values) {
		return transfer.UnfinishedRestore(name).Advise("finish the restore first, or leave the topic out with --exclude")
	}
	return nil
}

// checkTopicsVisible fails if the cluster may hide some topics: Kafka omits from a listing what the
// user may not describe. It asks for the topic *, which only an ACL for all topics covers.
func (s *saver) checkTopicsVisible(ctx context.Context) error {
	return s.cluster.Do(ctx, "list the topics", func(ctx context.Context) error {
		response, err := ops.MetadataQuery{Topics: []string{"*"}}.Ask(ctx, s.cluster.Kgo())
		if err != nil {
			return err
		}

		if len(response.Topics) > 0 && response.Topics[0].ErrorCode == kerr.TopicAuthorizationFailed.Code {
			return transfer.Rejection(kerr.TopicAuthorizationFailed, "the user may not describe all topics, and would miss some")
		}
		return nil
	})
}

// writePoint reads the groups' offsets, then the topics, and then their ends. So the point has all
// that a job wrote before it committed its input.
func (s *saver) writePoint(ctx context.Context, state archive.State, topics topicSet) error {
	groups, err := s.readOffsets(ctx, topics)
	if err != nil {
		return err
	}
	if s.namesTopics() {
		// The state has no settings of groups yet. Without its own, a queue would retry and drop other records.
		state.GroupSettings, err = s.readQueueSettings(ctx, groups)
		if err != nil {
			return err
		}
	}
	at := time.Now()

	state.Topics, err = s.saveAllTopics(ctx, topics)
	if err != nil {
		return err
	}
	if s.namesTopics() && len(state.Topics) == 0 {
		return transfer.Problemf("%s: deleted during the backup, so nothing is left to back up", transfer.Some(s.deleted.sorted()))
	}
	state.LeftOut, err = s.leftOut(ctx, state.Topics)
	if err != nil {
		return err
	}
	dropOffsets(groups, s.deleted.sorted())

	// The schemas come after the records, so that the backup has the schema of each.
	state.Schemas, err = s.readSchemas(ctx)
	if err != nil {
		return err
	}
	state.Erasures, err = s.readErasures(ctx, state.Topics)
	if err != nil {
		return err
	}
	return s.writer.Commit(ctx, at, state, archivedGroups(groups))
}

// saveAllTopics uploads the schedules, then the topics that may hold a position in others, and then the rest.
func (s *saver) saveAllTopics(ctx context.Context, topics topicSet) ([]archive.Topic, error) {
	scheduleNames, otherNames := archive.SplitSchedules(sortedKeys(topics), func(name string) bool { return isSchedule(topics[name]) })
	schedules, err := s.saveTopics(ctx, topics, scheduleNames)
	if err != nil {
		return nil, err
	}

	for _, name := range scheduleNames {
		owner, _ := protocol.ScheduleTarget(name)
		if topics[owner] == nil && s.selection.Selects(owner) {
			// The schedule waits for its topic. If that was created meanwhile, it has the deliveries.
			otherNames = append(otherNames, owner)
		}
	}

	isTable := func(name string) bool { return mayBeTable(topics[name]) }
	tableNames := slices.DeleteFunc(slices.Clone(otherNames), func(name string) bool { return !isTable(name) })
	tables, err := s.saveTopics(ctx, topics, tableNames)
	if err != nil {
		return nil, err
	}

	others, err := s.saveTopics(ctx, topics, slices.DeleteFunc(otherNames, isTable))
	if err != nil {
		return nil, err
	}

	others = append(others, tables...)
	slices.SortFunc(others, func(a, b archive.Topic) int { return cmp.Compare(a.Name, b.Name) })
	return slices.Concat(schedules, others), nil
}

// mayBeTable reports whether a topic has the shape of a projection's table. That has the position in its sources,
// so like a group's offsets it must not be ahead of them. t may be nil.
func mayBeTable(t *transfer.Listed) bool {
	return t != nil && t.Partitions == 1 && t.HasPolicy("compact") && !t.Is(protocol.KeyedKey)
}

func isSchedule(t *transfer.Listed) bool { return t.Is(protocol.ScheduleKey) }

// archivedGroups returns the groups that have offsets, in the archive's form.
func archivedGroups(groups map[string]*transfer.GroupOffsets) (all []archive.Group) {
	for name, group := range groups {
		var offsets []archive.Offset
		for p, c := range group.Commits {
			offsets = append(offsets, archive.Offset{Topic: p.Topic, Partition: p.Index, Offset: c.Offset, Metadata: []byte(c.Metadata)})
		}

		if g, hasOffsets := archive.NewGroup(name, group.Share, offsets); hasOffsets {
			all = append(all, g)
		}
	}

	archive.SortGroups(all)
	return all
}
