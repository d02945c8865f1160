package backup

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// This file follows the cluster's topics while a backup runs.

// topicSet is topics by name.
type topicSet map[string]*transfer.Listed

// readOffsets returns the groups' offsets, and adds the topics that exist once those are read. A job may
// have written to a new topic before it committed, and a group may have offsets in it.
func (s *saver) readOffsets(ctx context.Context, topics topicSet) (map[string]*transfer.GroupOffsets, error) {
	for read := 1; ; read++ {
		groups, err := s.cluster.GroupsReading(ctx, sortedKeys(topics), s.selection.SelectsGroup)
		if err != nil {
			return nil, err
		}
		now, err := s.readableTopics(ctx, s.selection.Selects)
		if err != nil {
			return nil, err
		}

		created := topics.lacking(now.Topics)
		maps.Copy(topics, now.Topics)
		if len(created) == 0 {
			return groups, nil
		}

		if read == maxReads {
			// Topics are created all the time. These are as new as the offsets, so their groups have read little.
			s.notef("these topics were created while the offsets were read, and are backed up without any: %s", transfer.Some(created))
			dropOffsets(groups, created)
			return groups, nil
		}
	}
}

// lacking returns the names of the others that are not in the set, or are there with another ID.
func (topics topicSet) lacking(others topicSet) (names []string) {
	for _, name := range sortedKeys(others) {
		if t := topics[name]; t == nil || t.ID != others[name].ID {
			names = append(names, name)
		}
	}
	return names
}

func dropOffsets(groups map[string]*transfer.GroupOffsets, topics []string) {
	for _, g := range groups {
		maps.DeleteFunc(g.Commits, func(p partition, _ transfer.Commit) bool { return slices.Contains(topics, p.Topic) })
	}
}

// readSpans returns the named topics as they are now, and the offsets of their partitions. It leaves
// out those of the known topics that were deleted.
func (s *saver) readSpans(ctx context.Context, known topicSet, names []string) (topicSet, map[partition]transfer.Span, error) {
	topics, err := s.refresh(ctx, known, names)
	if err != nil {
		return nil, nil, err
	}
	if _, err := s.dropDeleted(ctx, topics); err != nil {
		return nil, nil, err
	}

	for {
		spans, failure := s.spansOf(ctx, topics)

		// A deletion fails that request, or lets it describe another topic of the same name.
		dropped, err := s.dropDeleted(ctx, topics)
		if err != nil || !dropped {
			return topics, spans, cmp.Or(failure, err)
		}
	}
}

// refresh returns the named topics with their present partitions and settings. A known topic is never
// replaced by another of its name, to which the groups' offsets do not apply.
func (s *saver) refresh(ctx context.Context, known topicSet, names []string) (topicSet, error) {
	names = slices.Sorted(slices.Values(names))
	now, err := s.readableTopics(ctx, func(name string) bool {
		_, found := slices.BinarySearch(names, name)
		return found
	})
	if err != nil {
		return nil, err
	}

	topics := topicSet(now.Topics)
	for _, name := range names {
		before, after := known[name], topics[name]
		if before != nil && (after == nil || after.ID != before.ID) {
			// It was deleted, or this broker lags. dropDeleted tells which.
			topics[name] = before
		}
	}
	return topics, nil
}

// spansOf reads the high watermarks, and then the starts.
func (s *saver) spansOf(ctx context.Context, topics topicSet) (map[partition]transfer.Span, error) {
	var partitions []partition
	for _, name := range sortedKeys(topics) {
		partitions = append(partitions, partitionsOfTopic(name, topics[name].Partitions)...)
	}

	ends, err := s.cluster.Offsets(ctx, ops.HighWatermark, partitions...)
	if err != nil {
		return nil, err
	}
	starts, err := s.cluster.Offsets(ctx, ops.LogStart, partitions...)
	if err != nil {
		return nil, err
	}

	spans := map[partition]transfer.Span{}
	for _, p := range partitions {
		spans[p] = transfer.Span{Start: starts[p], End: ends[p]}
	}
	return spans, nil
}

// dropDeleted removes the deleted topics from a set, and reports whether there were any.
func (s *saver) dropDeleted(ctx context.Context, topics topicSet) (bool, error) {
	var refs []topicRef
	for name, t := range topics {
		refs = append(refs, topicRef{name, t.ID})
	}

	deleted, err := s.deletedAmong(ctx, refs)
	for _, name := range deleted {
		s.deleted.add(name)
		delete(topics, name)
	}
	return len(deleted) > 0, err
}

// leftOut returns the cluster's topics that the backup lacks, and tells the user of those that were
// selected.
func (s *saver) leftOut(ctx context.Context, saved []archive.Topic) (map[string]archive.Omission, error) {
	omissions := map[string]archive.Omission{}
	for _, name := range s.deleted.sorted() {
		s.notef("topic %s was deleted during the backup, and is left out", name)
		omissions[name] = archive.DeletedMeanwhile
	}

	now, err := s.cluster.List(ctx, func(name string) bool { return s.selection.Selects(name) || !s.namesTopics() })
	if err != nil {
		return nil, err
	}
	for _, t := range saved {
		if there := now.Topics[t.Name]; there != nil && t.HasID(there.ID) {
			delete(now.Topics, t.Name)
		}
	}

	var later []string
	for _, name := range sortedKeys(now.Topics) {
		if s.selection.Selects(name) {
			later = append(later, name)
		} else {
			omissions[name] = archive.NotSelected
		}
	}
	if len(later) > 0 {
		s.notef("these topics were created after the backup's time, and are not in it: %s", transfer.Some(later))
	}
	return omissions, nil
}
