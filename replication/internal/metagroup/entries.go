package metagroup

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/metadata"
)

// ownEntries is what this broker keeps up to date in the metadata, besides its registration.
type ownEntries struct {
	node      metadata.NodeID
	defaults  func(*metadata.View) map[string]string
	listeners func() []metadata.Listener
	// switches are those in node.json. The state machine stores them before it publishes their view.
	switches atomic.Pointer[datadir.SavedSwitches]
}

// due returns the commands for all that a view lacks. The view must have this process's registration.
// Below the floor, a broker owes only what brings a target level into force.
func (e *ownEntries) due(view *metadata.View) (commands []metadata.Command) {
	saved := e.switches.Load() // after the view, so it is not older
	lost := saved.Version > view.SwitchesVersion() || saved.Switches != view.Switches()
	if lost && view.Level() >= metadata.MinLevel {
		commands = append(commands, &metadata.SetSwitches{Switches: saved.Switches, Restores: max(saved.Version, view.SwitchesVersion()+1)})
	}

	// The defaults come first, so that a level is never in force without those of some broker.
	// followLevel has raised FORMAT before the view was published.
	own, _ := view.Broker(e.node)
	switch {
	case !e.defaultsIn(view):
		commands = append(commands, &metadata.SetDefaults{Node: e.node, Values: e.defaults(view)})
	case !view.Confirmed(own):
		commands = append(commands, &metadata.ConfirmLevel{Node: e.node, Incarnation: own.Incarnation, Level: view.TargetLevel()})
	}

	if !e.listenersIn(view) {
		commands = append(commands, &metadata.SetListeners{Node: e.node, Listeners: e.listeners()})
	}
	return commands
}

func (e *ownEntries) defaultsIn(view *metadata.View) bool {
	return view.TargetLevel() < metadata.MinLevel || maps.Equal(e.defaults(view), view.Defaults(e.node))
}

func (e *ownEntries) listenersIn(view *metadata.View) bool {
	return view.Level() < metadata.MinLevel || slices.Equal(e.listeners(), view.Listeners(e.node))
}

// DefaultsPublished reports whether the metadata has this broker's Config.Defaults, or is below the floor.
func (m *Group) DefaultsPublished() bool { return m.entries.defaultsIn(m.View()) }

// ListenersPublished reports whether the metadata has this broker's listeners, or is below the floor.
func (m *Group) ListenersPublished() bool { return m.entries.listenersIn(m.View()) }

// keepEntries commits what this broker owes the metadata, until Close: first what a start owes once,
// and then whatever a view lacks of its entries.
func (m *Group) keepEntries() {
	// Only a view that has this process is recent enough to tell what is owed.
	if m.WaitView(m.ctx, m.registeredIn) != nil || m.skipForgottenIDs() != nil {
		return
	}
	if m.config.FoundWithout != "" {
		m.bootstrapWithout()
	}

	var due []metadata.Command
	isDue := func(view *metadata.View) bool {
		if !m.registeredIn(view) {
			return false
		}
		due = m.entries.due(view)
		return len(due) > 0
	}

	var listenersRejected time.Time
	for m.WaitView(m.ctx, isDue) == nil {
		// A command that fails does not hold up the others.
		failed := false
		for _, command := range due {
			_, setsListeners := command.(*metadata.SetListeners)
			if setsListeners && time.Since(listenersRejected) < time.Minute {
				failed = true
				continue
			}

			ctx, cancel := context.WithTimeout(m.ctx, m.disk.stretch(timing.MetadataChange))
			_, _, err := m.commit(ctx, command)
			cancel()

			failed = failed || err != nil
			if rejected, ok := errors.AsType[*metadata.Refusal](err); ok && setsListeners && rejected.Code == metadata.Malformed {
				m.logger.Error("the cluster rejects this broker's listeners", "err", rejected.Detail)
				listenersRejected = time.Now()
			}
		}

		if failed && m.pause(maxRetry) != nil {
			return
		}
	}
}
