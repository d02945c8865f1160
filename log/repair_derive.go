package log

import (
	"slices"

	"github.com/millrace/millrace/segment"
)

// stateWalk derives the next segment header's state from this one's, frame by frame.
type stateWalk struct {
	terms         []segment.TermStart
	configuration configuration
	producers     *producerTable
	aborted       []segment.AbortedTransaction // those that end in the visited frames
}

func newStateWalk(start *segment.FileHeader, maxProducers int) *stateWalk {
	return &stateWalk{
		terms:         slices.Clone(start.Terms),
		configuration: configuration{index: start.ConfigurationIndex, content: start.Configuration},
		producers:     newProducerTable(maxProducers, start.Producers),
	}
}

func (w *stateWalk) visit(v segment.Visited) {
	w.terms = startTerm(w.terms, &entry{term: v.Header.Term(), base: v.Header.BaseOffset}, v.Index)
	if abort, aborts := w.producers.fold(v); aborts {
		w.aborted = append(w.aborted, abort)
	}
	if v.Kind == segment.KindConfiguration {
		w.configuration = configuration{index: v.Index, content: slices.Clone(v.Content)}
	}
}

// fill sets a header's state to that after the visited frames.
func (w *stateWalk) fill(h *segment.FileHeader) {
	h.Terms, h.Producers = w.terms, w.producers.snapshot()
	h.Configuration, h.ConfigurationIndex = w.configuration.content, w.configuration.index
}

// open returns the producers with an open transaction after the visited frames.
func (w *stateWalk) open() []segment.ProducerState {
	return slices.DeleteFunc(w.producers.snapshot(), func(s segment.ProducerState) bool { return !s.Open })
}

// checkpointBefore returns the checkpoint of a replica that has applied everything before a
// segment.
func checkpointBefore(h *segment.FileHeader, incarnation uint64) *checkpoint {
	return &checkpoint{
		Checkpoint: Checkpoint{
			Index: h.PrevIndex(), Term: h.PrevTerm, Configuration: h.Configuration, ConfigurationIndex: h.ConfigurationIndex,
			HighWatermark: h.BaseOffset,
		},
		incarnation: incarnation, base: h.BaseOffset, terms: h.Terms, producers: h.Producers,
	}
}
