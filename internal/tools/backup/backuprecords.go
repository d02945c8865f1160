package backup

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/internal/tools/copier"
	"github.com/millrace/millrace/internal/tools/transfer"
)

const (
	// transactionWait is a little more than Kafka's default for transaction.max.timeout.ms.
	transactionWait = 16 * time.Minute
	// maxReads is how often a backup begins one partition, or reads the groups' offsets.
	maxReads = 3
	// smallPartitionBytes is the size up to which a partition is uploaded without one of the saver's slots.
	smallPartitionBytes = 256 << 10
)

// saveTopics reads the ends of some topics, and uploads their records. It leaves out those that are
// deleted before it has all their records.
func (s *saver) saveTopics(ctx context.Context, known topicSet, names []string) ([]archive.Topic, error) {
	if len(names) == 0 {
		return nil, nil
	}
	topics, spans, err := s.readSpans(ctx, known, names)
	if err != nil {
		return nil, err
	}

	var all []archive.Topic
	var jobs []job
	for _, name := range sortedKeys(topics) {
		t := topics[name]
		saved := archivedTopic(name, t)
		all = append(all, saved)

		for _, p := range partitionsOfTopic(name, t.Partitions) {
			offsets := spans[p]
			if needsReading(t, offsets) {
				jobs = append(jobs, s.saveJob(t, p, offsets, &saved.Partitions[p.Index]))
			} else {
				saved.Partitions[p.Index] = archive.Partition{Start: offsets.Start, End: offsets.Start}
			}
		}
	}

	if err := runAll(ctx, archive.ParallelPartitions, jobs); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(t archive.Topic) bool { return s.deleted.has(t.Name) }), nil
}

func partitionsOfTopic(name string, count int32) (all []partition) {
	for i := range count {
		all = append(all, partition{Topic: name, Index: i})
	}
	return all
}

// archivedTopic returns a topic with the settings that a restore needs, and with empty partitions.
func archivedTopic(name string, t *transfer.Listed) archive.Topic {
	facts := archive.TopicFacts{Name: name, ID: transfer.IDText(t.ID), Replicas: t.Replicas, Values: t.Values}
	for key, isOwn := range t.Own {
		if isOwn {
			facts.Own = append(facts.Own, key)
		}
	}

	saved := archive.NewTopic(facts, transfer.Carries)
	saved.Partitions = make([]archive.Partition, t.Partitions)
	return saved
}

// needsReading reports whether a partition may have records for the backup.
func needsReading(t *transfer.Listed, offsets transfer.Span) bool {
	if offsets.Start < offsets.End {
		return true
	}
	// The start was read after the end. If compaction has moved it, later records replace the earlier.
	return t.HasPolicy("compact") && offsets.End != 0
}

// saveJob adds a partition's offsets to the work, and returns the job that uploads them into saved.
func (s *saver) saveJob(t *transfer.Listed, p partition, offsets transfer.Span, saved *archive.Partition) job {
	from := copier.Exporter{Client: s.cluster.Kgo(), Partition: p, TopicID: t.ID, Until: offsets.End, Compacted: t.HasPolicy("compact")}
	reached := track(s.work, offsets)

	return func(ctx context.Context) (err error) {
		*saved, err = s.savePartition(ctx, t, from, reached)
		if errors.Is(err, errTopicDeleted) {
			// saveTopics leaves it out.
			reached(offsets.End)
			return nil
		}
		return err
	}
}

// savePartition uploads a partition. It begins again if the result may lack a tombstone, or mix two logs.
func (s *saver) savePartition(ctx context.Context, t *transfer.Listed, from copier.Exporter, reached func(int64)) (archive.Partition, error) {
	tombstoneMillis, _ := strconv.ParseInt(t.Values[protocol.DeleteRetentionKey], 10, 64)
	wasSlowBefore := false
	for read := 1; ; read++ {
		saved, took, err := s.uploadOnce(ctx, from, reached)
		if errors.Is(err, copier.ErrStartOver) && read < maxReads {
			continue
		}
		if err != nil {
			return saved, err
		}

		mayLackTombstone := from.Compacted && took.Milliseconds() > tombstoneMillis
		if mayLackTombstone && !wasSlowBefore {
			wasSlowBefore = true
			continue
		}
		if mayLackTombstone {
			// No consumer of that topic could do better.
			s.notef("%s took longer to read than its %s, so a key that was deleted meanwhile may be in the backup", from.Partition, protocol.DeleteRetentionKey)
		}
		return saved, nil
	}
}

// uploadOnce reads a partition from its start, with a copy of the exporter. It also returns how long
// the reading took, which is 0 if one fetch had all.
func (s *saver) uploadOnce(ctx context.Context, from copier.Exporter, reached func(int64)) (_ archive.Partition, took time.Duration, _ error) {
	if err := s.slots.Acquire(ctx, 1); err != nil {
		return archive.Partition{}, 0, err
	}
	freeSlot := sync.OnceFunc(func() { s.slots.Release(1) })
	defer freeSlot()

	var to *archive.PartitionWriter
	began := time.Now()
	for !from.Done {
		batches, err := s.nextBatches(ctx, &from)
		if err != nil {
			return archive.Partition{}, 0, err
		}

		if to == nil && from.Done && len(batches) <= smallPartitionBytes {
			// It takes little memory, and only waits for the store from here on.
			freeSlot()
		}

		if to == nil {
			// The first fetch tells where the log starts.
			to = s.writer.Partition(from.Start)
		} else {
			took = time.Since(began)
		}

		if err := to.Append(ctx, batches); err != nil {
			return archive.Partition{}, 0, err
		}
		reached(from.End)
	}

	if from.Skipped > 0 {
		s.notef("%s: the cluster deleted %d offsets before they were read", from.Partition, from.Skipped)
	}

	saved, err := to.Close(ctx)
	return saved, took, err
}

// nextBatches reads on, and waits for a transaction that is in the way.
func (s *saver) nextBatches(ctx context.Context, from *copier.Exporter) ([]byte, error) {
	began := time.Now()
	told := false
	for {
		var batches []byte
		err := s.persist(ctx, topicRef{from.Partition.Topic, from.TopicID}, "read "+from.Partition.String(), func(ctx context.Context) (err error) {
			batches, err = from.Read(ctx)
			return err
		})
		if !errors.Is(err, copier.ErrOpenTransaction) {
			return batches, err
		}

		if time.Since(began) > transactionWait || !timeutil.Sleep(ctx, s.pollInterval) {
			return nil, err
		}
		if !told && time.Since(began) > s.noteAfter {
			told = true
			s.notef("%s: waiting up to %.0f minutes for the transaction that is open at offset %d; see: millrace txn list",
				from.Partition, transactionWait.Minutes(), from.Next)
		}
	}
}
