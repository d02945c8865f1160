package mirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/tools/copier"
	"github.com/twmb/franz-go/pkg/kerr"
)

const (
	// transactionWait is a little more than Kafka's default for transaction.max.timeout.ms.
	transactionWait = 16 * time.Minute
	// maxReads is how often a backup begins one partition.
	maxReads = 3

	backupRights = "log in as a superuser; or use --topics, which needs only Read and DescribeConfigs on the topics, and Describe and DescribeConfigs on the group '*'"
)

// Backup writes a point of the source into an empty store, and returns it as read from there. If
// Topics are configured, the point has only those and their offsets.
func (m *Mirror) Backup(ctx context.Context, to store.Store, work *Work) (_ *archive.Snapshot, err error) {
	defer func() { err = ofOneCluster(err, backupRights) }()
	id, topics, err := m.topicsToBackUp(ctx)
	if err != nil {
		return nil, err
	}
	m.noteUnusedExcludes(ctx)
	var state archive.State
	if err = m.checkGroupsVisible(ctx); err == nil && len(m.topics) == 0 {
		state, err = m.readState(ctx)
		err = cmp.Or(err, m.checkTopicsVisible(ctx))
	}
	if err != nil {
		return nil, err
	}
	w, err := archive.Create(ctx, to, id)
	if errors.Is(err, archive.ErrNotEmpty) {
		return nil, asError(err).advise("give each backup a place of its own, such as by the date in the URL's path")
	} else if err != nil {
		return nil, err
	}
	if err := m.writePoint(ctx, w, state, topics, work); err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), m.config.Timeout)
		defer cancel()
		if w.Abort(ctx) != nil {
			m.notef("objects of the unfinished backup are left in %s", to)
		}
		return nil, err
	}
	saved, err := archive.Open(ctx, to, "", time.Time{})
	if err != nil {
		return nil, err
	}
	return saved, cmp.Or(saved.LostGroups, saved.LostSchemas)
}

func (m *Mirror) topicsToBackUp(ctx context.Context) (cluster string, topics []*Topic, err error) {
	l, err := m.source.describe(ctx, m.selects)
	if err != nil {
		return "", nil, err
	}
	for _, name := range sortedKeys(l.topics) {
		t := &Topic{Name: name, source: l.topics[name], Partitions: l.topics[name].partitions}
		t.stop(t.source.fault)
		if t.stop(t.source.lacks(Source, name, kmsg.ACLOperationRead)); t.Problem != nil {
			return "", nil, t.Problem
		}
		if rules.IsBeingRestored(t.source.values) {
			return "", nil, unfinishedRestore(name).advise("finish the restore first, or leave the topic out with --exclude")
		}
		topics = append(topics, t)
	}
	if fault := m.checkSelection("the cluster", namesOf(topics)); fault != nil {
		return "", nil, fault.advise("millrace topic list shows the topics that this user may see")
	}
	return l.id, topics, nil
}

// checkTopicsVisible asks for the topic *, which only an ACL for all topics covers. Kafka omits from
// a listing what the user may not describe.
func (m *Mirror) checkTopicsVisible(ctx context.Context) error {
	return m.source.do(ctx, "list the topics", func(ctx context.Context) error {
		response, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("*")}}}).RequestWith(ctx, m.source.Kgo())
		if err == nil && len(response.Topics) > 0 && response.Topics[0].ErrorCode == kerr.TopicAuthorizationFailed.Code {
			return rejection(kerr.TopicAuthorizationFailed, "the user may not describe all topics, and would miss some")
		}
		return err
	})
}

// checkSelection rejects a pattern that matches nothing, since the user would believe that its
// topics are safe.
func (m *Mirror) checkSelection(where string, selected []string) *Error {
	if unused := m.topics.unused(selected); len(unused) > 0 {
		return problem("%s has no topic that matches %q", where, unused[0])
	} else if len(selected) == 0 && len(m.exclude) > 0 {
		return problem("%s has no topic to copy", where)
	}
	return nil
}

// writePoint reads the groups' offsets, then the topics, and then their ends. So the point has all
// that a job wrote before it committed its input.
func (m *Mirror) writePoint(ctx context.Context, w *archive.Writer, state archive.State, topics []*Topic, work *Work) error {
	groups, err := m.sourceGroups(ctx, topics)
	if err != nil {
		return err
	}
	if state.Security == nil { // without its settings a queue would retry and drop other records
		state.GroupSettings = map[string]map[string]string{}
		for name, g := range groups {
			if g.share && len(g.commits) > 0 {
				if state.GroupSettings[name], err = m.source.ownSettings(ctx, client.GroupResource(name)); err != nil {
					return err
				}
			}
		}
	}
	at := time.Now()
	// A delivery that the schedules show as done is then below the ends of the other topics.
	for _, schedules := range []bool{true, false} {
		if _, topics, err = m.topicsToBackUp(ctx); err != nil {
			return err
		}
		topics = slices.DeleteFunc(topics, func(t *Topic) bool { return t.isSchedule() != schedules })
		if err := m.saveTopics(ctx, w, &state, topics, work); err != nil {
			return err
		}
	}
	if state.Schemas, err = m.backUpSchemas(ctx); err != nil {
		return err
	}
	return w.Commit(ctx, at, state, archivedGroups(groups))
}

// saveTopics reads the ends of some topics, uploads their records, and adds them to the state.
func (m *Mirror) saveTopics(ctx context.Context, w *archive.Writer, state *archive.State, topics []*Topic, work *Work) error {
	partitions := partitionsOf(topics, (*Topic).all)
	ends, err := m.source.offsets(ctx, highWatermark, partitions...)
	if err != nil {
		return err
	}
	starts, err := m.source.offsets(ctx, logStart, partitions...)
	if err != nil {
		return err
	}
	var jobs []func(context.Context) error
	for _, t := range topics {
		saved := archive.Topic{Name: t.Name, ID: idText(t.source.id), Settings: maps.Clone(t.source.values), Partitions: make([]archive.Partition, t.Partitions)}
		maps.DeleteFunc(saved.Settings, func(key, _ string) bool {
			return !t.source.own[key] && !slices.Contains(configs.EffectiveKeys, key) && key != oldTimestampKey
		})
		state.Topics = append(state.Topics, saved)
		for i := range t.Partitions {
			p := partition{Topic: t.Name, Index: i}
			e := copier.Exporter{Client: m.source.Kgo(), Partition: p, TopicID: t.source.id, Until: ends[p], Compacted: t.source.hasPolicy("compact")}
			if saved.Partitions[i] = (archive.Partition{Start: starts[p], End: starts[p]}); starts[p] >= ends[p] && (!e.Compacted || ends[p] == 0) {
				continue
			}
			reached := work.track(span{starts[p], ends[p]})
			jobs = append(jobs, func(ctx context.Context) (err error) {
				saved.Partitions[i], err = m.savePartition(ctx, w, t, e, reached)
				return err
			})
		}
	}
	return runAll(ctx, jobs)
}

func archivedGroups(groups map[string]*group) (all []archive.Group) {
	for _, name := range sortedKeys(groups) {
		g := archive.Group{Name: []byte(name), Share: groups[name].share}
		for _, p := range sortedPartitions(groups[name].commits) {
			c := groups[name].commits[p]
			g.Offsets = append(g.Offsets, archive.Offset{Topic: p.Topic, Partition: p.Index, Offset: c.offset, Metadata: []byte(c.metadata)})
		}
		if len(g.Offsets) > 0 {
			all = append(all, g)
		}
	}
	return all
}

// savePartition reads a partition again if the result may lack a tombstone, or mix two logs.
func (m *Mirror) savePartition(ctx context.Context, w *archive.Writer, t *Topic, e copier.Exporter, reached func(int64)) (archive.Partition, error) {
	tombstoneMillis, _ := strconv.ParseInt(t.source.values[protocol.DeleteRetentionKey], 10, 64)
	for read := 1; ; read++ {
		saved, took, err := m.readPartition(ctx, w, e, reached)
		slow := err == nil && e.Compacted && took.Milliseconds() > tombstoneMillis
		if slow && read == 1 || errors.Is(err, copier.ErrStartOver) && read < maxReads {
			continue
		}
		if slow { // no consumer of that topic could do better
			m.notef("%s took longer to read than its %s, so a key that was deleted meanwhile may be in the backup", e.Partition, protocol.DeleteRetentionKey)
		}
		return saved, err
	}
}

// readPartition also returns the time from its first fetch to its last.
func (m *Mirror) readPartition(ctx context.Context, w *archive.Writer, e copier.Exporter, reached func(int64)) (_ archive.Partition, took time.Duration, _ error) {
	var to *archive.PartitionWriter
	for began := time.Now(); !e.Done; reached(e.End) {
		batches, err := m.nextBatches(ctx, &e)
		if err != nil {
			return archive.Partition{}, 0, err
		}
		if took = time.Since(began); to == nil {
			to, took = w.Partition(e.Start), 0
		}
		if err := to.Append(ctx, batches); err != nil {
			return archive.Partition{}, 0, err
		}
	}
	if e.Skipped > 0 {
		m.notef("%s: the cluster deleted %d offsets before they were read", e.Partition, e.Skipped)
	}
	saved, err := to.Close(ctx)
	return saved, took, err
}

func (m *Mirror) nextBatches(ctx context.Context, e *copier.Exporter) (batches []byte, err error) {
	for began, told := time.Now(), false; ; {
		err = m.source.persist(ctx, "read "+e.Partition.String(), func(ctx context.Context) (err error) {
			batches, err = e.Read(ctx)
			return err
		})
		if !errors.Is(err, copier.ErrOpenTransaction) || time.Since(began) > transactionWait || pause(ctx, m.tick) != nil {
			return batches, err
		}
		if !told && time.Since(began) > m.round {
			told = true
			m.notef("%s: waiting up to %.0f minutes for the transaction that is open at offset %d; see: millrace txn list", e.Partition, transactionWait.Minutes(), e.Next)
		}
	}
}
