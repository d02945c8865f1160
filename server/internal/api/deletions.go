package api

import (
	"context"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/groups"
)

// deletionWatcher drops the state that the broker keeps for a topic once the topic is deleted.
type deletionWatcher struct {
	meta    Metadata
	groups  *groups.Coordinator
	configs *configs.Live
	meter   Meter
}

// run checks each new view of the metadata until ctx ends.
func (w *deletionWatcher) run(ctx context.Context) {
	changed := make(chan struct{}, 1)
	defer w.meta.WatchMetadata(changed)()
	known := map[segment.TopicID]*metadata.Topic{}
	var index uint64
	for {
		if view := w.meta.View(); view.Index() != index {
			index = view.Index()
			w.update(view, known)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// update drops the known topics that are not in view, and adds the new ones to known.
func (w *deletionWatcher) update(view *metadata.View, known map[segment.TopicID]*metadata.Topic) {
	gone := false
	for id, t := range known {
		if _, ok := view.Topic(id); !ok {
			delete(known, id)
			gone = true
			w.groups.TopicDeleted(t.Name, t.Index)
		}
	}
	if gone {
		w.configs.Prune(view)
		w.meter.Prune(w.meta.View)
	}
	if len(known) == view.TopicCount() {
		return
	}
	for t := range view.Topics() {
		known[t.ID] = t
	}
}
