// Package events writes what the cluster finds and does by itself into the metadata, from where any
// broker can list it afterwards.
package events

import (
	"context"
	"log/slog"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/metadata"
)

// steadyLooks is how many looks in a row must find the same difference. A leader that has just
// started may not have heard the other brokers' opinions yet.
const steadyLooks = 3

// Metadata is this node's member of the metadata group.
type Metadata interface {
	View() *metadata.View
	Change(context.Context, metadata.Command) (metadata.Result, uint64, error)
	Leads() bool
}

// Recorder records events. All exported fields are required, and Record may be called concurrently.
type Recorder struct {
	Metadata   Metadata
	Conditions func() []tags.Condition
	Now        func() time.Time
	Logger     *slog.Logger

	looks map[change]int // how many looks in a row have found each; only Look uses it
}

// change is a state of a broker that is not recorded yet.
type change struct {
	node  int32
	state tags.BrokerState
}

// Record commits one event. Nothing depends on it, so a failure is only logged.
func (r *Recorder) Record(ctx context.Context, kind string, node metadata.NodeID, message string) {
	ctx, cancel := context.WithTimeout(ctx, timing.MetadataChange)
	defer cancel()

	event := metadata.Event{Time: r.Now().UnixMilli(), Node: node, Kind: kind, Message: message}
	if _, _, err := r.Metadata.Change(ctx, &metadata.RecordEvent{Event: event}); err != nil {
		r.Logger.Debug("an event was not recorded", "err", err)
	}
}

// Look records each change of a broker's state, if this node leads the metadata. It compares with the
// last recorded state, so a change of leader neither drops nor repeats an event. The monitor calls it
// after each round.
func (r *Recorder) Look(ctx context.Context) {
	before := r.looks
	r.looks = map[change]int{}
	for _, c := range r.unrecorded() {
		found := change{c.Node, c.State}
		r.looks[found] = before[found] + 1
		if r.looks[found] >= steadyLooks {
			r.Record(ctx, string(c.State), metadata.NodeID(c.Node), c.Summary())
		}
	}
}

// unrecorded returns the conditions that this node has to record.
func (r *Recorder) unrecorded() (changed []tags.Condition) {
	if !r.Metadata.Leads() {
		return nil
	}

	view := r.Metadata.View()
	for _, c := range r.Conditions() {
		recorded := LastState(view, metadata.NodeID(c.Node))

		// A leader that has restarted counts a broker's absence anew, but that broker has not been back.
		stillAway := recorded == tags.Gone && c.State == tags.Down
		if c.State != recorded && !stillAway {
			changed = append(changed, c)
		}
	}
	return changed
}

// LastState returns the state of a broker according to the events.
func LastState(view *metadata.View, node metadata.NodeID) tags.BrokerState {
	last := tags.Fit
	for event := range view.Events() {
		state := tags.BrokerState(event.Kind)
		if event.Node == node && state.Valid() {
			last = state
		}
	}
	return last
}
