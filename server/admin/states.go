package admin

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// State is the cluster's verdict on a broker.
type State struct {
	// Name is "fit", "impaired", "down" or "gone". It is empty for a broker that is up if the client
	// lacks Describe on the cluster.
	Name string
	// Reason says in one word why it is impaired, such as "slow_disk".
	Reason string
	// Since is about when it became impaired or went down, if that is known.
	Since time.Time
}

// States returns the state of each of the brokers, which come from [Service.Brokers].
func (s *Service) States(ctx context.Context, brokers []Broker) map[int32]State {
	states := map[int32]State{}
	for id, c := range s.conditions(ctx, brokers) {
		states[id] = State{Name: string(c.State), Reason: string(c.Reason), Since: c.Since}
	}
	return states
}

// conditions asks the brokers that are up about the condition of each.
func (s *Service) conditions(ctx context.Context, brokers []Broker) map[int32]tags.Condition {
	var up []int32
	for _, b := range brokers {
		if b.Up {
			up = append(up, b.ID)
		}
	}

	statuses := s.statuses(ctx, up)
	all := map[int32]tags.Condition{}
	for _, b := range brokers {
		all[b.ID] = conditionOf(b, statuses)
	}
	return all
}

// conditionOf returns the worst that any broker says of one, as far as that agrees with Broker.Up. A
// broker that is cut off takes all others for down, and knows of no impairment.
func conditionOf(b Broker, statuses []*tags.BrokerStatus) (found tags.Condition) {
	milder, worse := tags.Fit, tags.Impaired
	if !b.Up {
		milder, worse = tags.Down, tags.Gone
		found.State = tags.Down
	}

	for _, status := range statuses {
		for _, c := range status.Conditions {
			switch {
			case c.Node != b.ID:
			case c.State == worse:
				return c
			case c.State == milder:
				found = c
			}
		}
	}
	return found
}

// Event is something that the cluster has found or done by itself.
type Event struct {
	// Time is when it was recorded.
	Time time.Time
	// Kind is "move" for replicas that move, "reset" for a broker that sets its corrupt files aside,
	// or else the [State] that a broker has entered.
	Kind string
	// Broker is the ID of the broker that it is about.
	Broker int32
	// Message is one line of text.
	Message string
}

// Events returns the last 200 events of each kind, the oldest first. It needs Describe on the cluster.
func (s *Service) Events(ctx context.Context) ([]Event, error) {
	recorded, err := ops.Events(ctx, s.routed())
	if err != nil {
		return nil, failed("list events", err)
	}

	var all []Event
	for _, event := range recorded {
		all = append(all, Event(event))
	}
	return all, nil
}
