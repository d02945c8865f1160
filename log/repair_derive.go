package log

import (
	"slices"

	"github.com/millrace/millrace/segment"
)

// stateWalk makes the state of a header into that of the next one, frame by frame.
type stateWalk struct {
	terms         []segment.TermStart
	configuration configuration
	producers     *producerTable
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
	w.producers.apply(batchOf(v.Header))
	if v.Kind == segment.KindConfiguration {
		w.configuration = configuration{index: v.Index, content: slices.Clone(v.Content)}
	}
}

// fill gives a header the state behind the frames that were visited.
func (w *stateWalk) fill(h *segment.FileHeader) {
	h.Terms, h.Producers = w.terms, w.producers.snapshot()
	h.Configuration, h.ConfigurationIndex = w.configuration.content, w.configuration.index
}

// checkpointBefore is the checkpoint of a replica that has applied all before a segment.
func checkpointBefore(h *segment.FileHeader, incarnation uint64) *checkpoint {
	return &checkpoint{
		Checkpoint: Checkpoint{
			Index: h.PrevIndex(), Term: h.PrevTerm, Configuration: h.Configuration, ConfigurationIndex: h.ConfigurationIndex,
			HighWatermark: h.BaseOffset,
		},
		incarnation: incarnation, base: h.BaseOffset, terms: h.Terms, producers: h.Producers,
	}
}
