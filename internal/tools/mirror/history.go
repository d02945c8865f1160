package mirror

import (
	"strings"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// journalSuffix ends the millrace.import.source of a copy that was created by a mirror with a journal.
// It outlasts the journal, and so tells a copy whose journal was deleted from one that never had any.
const journalSuffix = "@"

func importKey(t *transfer.Listed) string { return t.Values[protocol.ImportSourceKey] }

// copiedFrom names the source of a target's topic, or returns "" if that is no copy.
func copiedFrom(t *transfer.Listed) string { return strings.TrimSuffix(importKey(t), journalSuffix) }

// history says what the journal knows of the offsets that mirrors have written in a copy.
type history int

const (
	// recorded: the journal has known the copy since its creation.
	recorded history = iota
	// unrecorded: a mirror without a journal has created the copy, or this one may not read the journal.
	unrecorded
	// lost: the journal that knew the copy's creation was deleted.
	lost
)

// historyOf returns the history of a topic's copy.
func (j *journal) historyOf(t *Topic) history {
	switch {
	case j.copyOf(t).Starts != nil:
		return recorded
	case t.target == nil, j.whyUnavailable() != nil:
		return unrecorded
	case strings.HasSuffix(importKey(t.target), journalSuffix):
		return lost
	}
	return unrecorded
}

// mayBeRewound reports whether the target's offset is lower than the source's, and nothing shows
// whether a mirror has written it or somebody has chosen it.
func (g *followedGroup) mayBeRewound(p partition) bool {
	have, onTarget := g.target.Commits[p]
	_, known := g.checkpoints[p]
	if known || !onTarget || have.Offset >= g.wanted(p).Offset {
		return false
	}

	switch g.histories[p.Topic] {
	case lost:
		return true
	case unrecorded:
		// A mirror without a journal raises any offset in each round, so a group that nobody has used has its offsets.
		return g.target.Active || g.target.HadConsumers
	}

	// The group came to the target before the mirror had written its first offsets.
	return false
}

// noteUnknownCopies tells the user of copies that the journal does not know.
func (m *Mirror) noteUnknownCopies(s *survey) {
	if m.journal.whyUnavailable() != nil {
		// That has a note of its own.
		return
	}

	unknown := map[history][]string{}
	for _, t := range s.in(Copy) {
		if m.journal.copyOf(t).Run == "" {
			h := m.journal.historyOf(t)
			unknown[h] = append(unknown[h], t.Name)
		}
	}

	if names := unknown[lost]; len(names) > 0 {
		m.notef("%s has nothing about the copies of %s, since it was deleted: earlier gaps are unknown, "+
			"and a group whose offsets are lower on the target waits for: millrace mirror resolve", transfer.JournalTopic, transfer.Some(names))
	}
	if names := unknown[unrecorded]; len(names) > 0 {
		m.notef("%s has nothing about the copies of %s, which a mirror without a journal has made: earlier gaps are unknown, "+
			"and a group that has never had a consumer on the target gets the source's offsets", transfer.JournalTopic, transfer.Some(names))
	}
}
