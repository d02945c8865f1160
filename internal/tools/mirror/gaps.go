package mirror

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// Gap is offsets that the source deleted before they were copied, in a copy that would have kept them.
type Gap struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Start is the first offset, and End the one after the last.
	Start int64 `json:"start"`
	End   int64 `json:"end"`
}

func (g Gap) partition() partition { return partition{Topic: g.Topic, Index: g.Partition} }

func (g Gap) key() string { return fmt.Sprintf("%s%s/%d/%d", gapPrefix, g.Topic, g.Partition, g.Start) }

func (g Gap) String() string {
	return fmt.Sprintf("%s lacks %s, which the source deleted before they were copied", g.partition(), transfer.Span{Start: g.Start, End: g.End})
}

func (g Gap) problem() *transfer.Error {
	return transfer.Problemf("%s", g).
		Advise("a longer retention on the source prevents this; to accept the loss, run: millrace mirror resolve --accept-gaps --topics " + g.Topic)
}

func gapsOf(entries []gapEntry) (all []Gap) {
	for _, e := range entries {
		all = append(all, e.Gap)
	}
	return all
}

// keepsLonger reports whether a copy is meant to keep records that the source deletes. The command may
// lack the -c of the run.
func (m *Mirror) keepsLonger(t *Topic) bool {
	hasOwnRetention := m.config.ownRetention() || slices.ContainsFunc(t.Changes, transfer.Change.RemovesRecords)
	return hasOwnRetention && !t.onlyCompacted()
}

// gapBelow returns the gap between a copy's end and the source's log start, if there is one that the
// journal lacks.
func (m *Mirror) gapBelow(t *Topic, p partition, targetEnd, sourceStart int64) (_ gapEntry, isNew bool) {
	e := gapEntry{Gap: Gap{Topic: p.Topic, Partition: p.Index, Start: targetEnd, End: sourceStart}, TargetID: t.targetID()}

	// What the source had deleted before the copy was created is no loss.
	starts := m.journal.copyOf(t).Starts
	if starts == nil && targetEnd == 0 {
		return e, false
	}
	if int(p.Index) < len(starts) {
		e.Start = max(e.Start, starts[p.Index])
	}

	known := entry[gapEntry](m.journal, e.key())
	isKnown := known.TargetID == e.TargetID && known.End >= e.End
	return e, e.Start < e.End && m.keepsLonger(t) && !isKnown
}

// recordGap is called before the copier fills a gap, which nothing shows afterwards.
func (m *Mirror) recordGap(ctx context.Context, s *survey, p partition, targetEnd, sourceStart int64) error {
	at := slices.IndexFunc(s.topics, func(t *Topic) bool { return t.Name == p.Topic && t.State == Copy })
	if at < 0 {
		return fmt.Errorf("topic %s is not surveyed yet", p.Topic)
	}

	e, isNew := m.gapBelow(s.topics[at], p, targetEnd, sourceStart)
	if !isNew {
		return nil
	}
	return m.journal.store(ctx, edits{e.key(): e})
}

// recordedGaps returns the copies' gaps that nobody has accepted, by their keys.
func (j *journal) recordedGaps(copies []*Topic) map[string]gapEntry {
	ids := map[string]string{}
	for _, t := range copies {
		ids[t.Name] = t.targetID()
	}

	open := map[string]gapEntry{}
	for _, e := range entriesUnder[gapEntry](j, gapPrefix) {
		if !e.Accepted && e.TargetID == ids[e.Topic] {
			open[e.key()] = e
		}
	}
	return open
}

// findGaps returns the gaps that nobody has accepted: the recorded ones, and those that the next run
// will meet.
func (m *Mirror) findGaps(ctx context.Context, s *survey) (all []gapEntry, _ error) {
	if planted.NoLostRange {
		return nil, nil
	}

	// A mirror that runs only raises the target's ends, so those are read last.
	longer := slices.DeleteFunc(s.in(Copy), func(t *Topic) bool { return !m.keepsLonger(t) })
	starts, err := m.source.Offsets(ctx, ops.LogStart, partitionsOf(longer, (*Topic).shared)...)
	if err != nil {
		return nil, err
	}
	ends, err := m.target.Offsets(ctx, ops.HighWatermark, partitionsOf(longer, (*Topic).shared)...)
	if err != nil {
		return nil, err
	}
	if err := m.journal.load(ctx); err != nil {
		return nil, err
	}

	open := m.journal.recordedGaps(s.in(Copy, Stopped))
	for _, t := range longer {
		for _, p := range partitionsOf([]*Topic{t}, (*Topic).shared) {
			if e, isNew := m.gapBelow(t, p, ends[p], starts[p]); isNew {
				open[e.key()] = e
			}
		}
	}

	for _, key := range sortedKeys(open) {
		all = append(all, open[key])
	}
	return all, nil
}
