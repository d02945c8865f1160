package metagroup

import (
	"errors"
	"slices"
	"time"

	"github.com/millrace/millrace/replication/metadata"
)

// ListenersPublished reports whether the metadata has this broker's listeners, or cannot hold any
// at its level.
func (m *Group) ListenersPublished() bool {
	_, differ := m.listenersToPublish(m.View())
	return !differ
}

// listenersToPublish returns Config.Listeners, and whether the view should have them but has others.
func (m *Group) listenersToPublish(view *metadata.View) (own []metadata.Listener, differ bool) {
	if view.Level() < metadata.SecurityLevel {
		return nil, false
	}
	if m.config.Listeners != nil {
		own = m.config.Listeners()
	}
	return own, !slices.Equal(own, view.Listeners(m.node.ID()))
}

// publishListeners keeps this broker's listeners in the metadata up to date, until Close.
func (m *Group) publishListeners() {
	var own []metadata.Listener
	due := func(view *metadata.View) (differ bool) {
		if m.registeredIn(view) { // Config.Advertise has chosen by then
			own, differ = m.listenersToPublish(view)
		}
		return differ
	}
	for m.WaitView(m.ctx, due) == nil {
		_, _, err := m.Change(m.ctx, &metadata.SetListeners{Node: m.node.ID(), Listeners: own})
		pause := maxRetry
		if rejected, ok := errors.AsType[*metadata.Refusal](err); ok && rejected.Code == metadata.Malformed {
			m.logger.Error("the cluster rejects this broker's listeners", "err", rejected.Detail)
			pause = time.Minute
		}
		if err != nil && m.pause(pause) != nil {
			return
		}
	}
}
