package erasure

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// Report is all that the front ends show of an erasure.
type Report struct {
	Listed
	// Clean says nothing of the places that are not reached.
	Clean bool `json:"clean"`
	Status
	NotReached []string `json:"not_reached"`
}

// Report adds to an erasure's status its topics, and the places that it does not reach.
func (e *Eraser) Report(ctx context.Context, number uint64, status Status) (Report, error) {
	all, err := e.List(ctx)
	if err != nil {
		return Report{}, err
	}

	at := slices.IndexFunc(all, func(l Listed) bool { return l.Erasure == number })
	if at < 0 {
		return Report{}, fmt.Errorf("%w %d", ErrUnknownErasure, number)
	}
	return Report{Listed: all[at], Clean: status.IsClean(), Status: status, NotReached: e.Unreached(ctx, all[at])}, nil
}

// Places returns the rows of a status: all replicas together, the first few that are not clean, the leftovers and
// the holders.
func (s Status) Places() []Holder {
	const mostPending = 10
	pending := s.Pending()

	replicas := Holder{Name: "replicas", Progress: Pending, State: s.summary()}
	if len(pending) == 0 && len(s.Unknown) == 0 {
		replicas.Progress = Clean
	}

	places := []Holder{replicas}
	for _, replica := range pending[:min(len(pending), mostPending)] {
		places = append(places, Holder{Name: "replica", Progress: Pending, State: replica.String()})
	}
	for _, leftover := range s.Leftovers {
		places = append(places, Holder{Name: "leftover", Progress: Pending, State: leftover.String()})
	}
	return append(places, s.Holders...)
}

// String says what an operator must do.
func (l Leftover) String() string {
	return fmt.Sprintf("remove %s on broker %d, which may have the records", l.Path, l.Broker)
}

// summary says how many replicas are clean. Nobody knows how many a broker has on its disk that gives no status.
func (s Status) summary() string {
	clean := len(s.Replicas) - len(s.Pending())
	if len(s.Unknown) == 0 {
		verb := "are"
		if clean == 1 {
			verb = "is"
		}
		return fmt.Sprintf("%d of %d %s clean", clean, len(s.Replicas), verb)
	}

	var facts []string
	for _, unknown := range s.Unknown {
		facts = append(facts, unknown.String())
	}
	return fmt.Sprintf("not all are clean: %s; the other brokers have done %d of %d", strings.Join(facts, "; "), clean, len(s.Replicas))
}
