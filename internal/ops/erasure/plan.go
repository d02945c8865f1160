package erasure

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules/typedkey"
)

// Plan is what a request chooses, and how far its erasure has come. One goroutine at a time may use it.
type Plan struct {
	// Done is what has been changed, also after an error.
	Done Done

	eraser  *Eraser
	request Request
	began   time.Time

	// held counts the chosen records.
	held int
	// keys is nil unless the request has Keys, and places is empty unless it has Records.
	keys       *typedkey.Set
	isKeyFound []bool
	places     map[Place]bool

	topics map[string]*topic
	// schedules are by the names of their targets.
	schedules map[string]*scheduleState
	// unreadable are the topics that could not be searched for dead letters.
	unreadable []string
	// ordered has the partitions of the orders that were given.
	ordered map[ops.Partition]bool
}

// Plan finds the chosen records and their copies, and checks that all of them can be erased. It changes nothing.
func (e *Eraser) Plan(ctx context.Context, request Request) (*Plan, error) {
	if err := request.check(); err != nil {
		return nil, err
	}

	p := &Plan{
		eraser: e, request: request, began: time.Now(),
		places: map[Place]bool{}, topics: map[string]*topic{}, schedules: map[string]*scheduleState{}, ordered: map[ops.Partition]bool{},
	}
	for _, place := range request.Records {
		p.places[place] = true
	}
	if len(request.Keys) > 0 {
		p.keys = typedkey.NewSet(request.Keys)
		p.isKeyFound = make([]bool, len(request.Keys))
	}

	steps := []func(context.Context) error{
		p.listTopics,
		p.prepareSelected,
		// The schedules come first, so that a record which is delivered meanwhile is found in one of the two.
		p.readSchedules,
		p.readSelected,
		p.checkPlaces,
		// Only now is it known which of their records are copies of chosen ones.
		p.readSchedules,
		p.readLetters,
		p.checkChosen,
		p.checkProjections,
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// prepareSelected selects the request's topics, and refuses them before a long search if they cannot be erased.
func (p *Plan) prepareSelected(ctx context.Context) error {
	if err := p.selectTopics(); err != nil {
		return err
	}

	selected := p.where(isSelected)
	unreadable := slices.DeleteFunc(slices.Clone(selected), (*topic).isReadable)
	if len(unreadable) > 0 {
		return &IncompleteError{Denied: namesOf(unreadable)}
	}

	// Another replica, or a part of the log that was trimmed, may have a key that the search does not find.
	if p.keys != nil {
		for _, t := range selected {
			t.keys = p.keys.Forms()
		}
	}
	return p.check(ctx, selected)
}

// checkPlaces refuses a record of the request that was not found, since its place is likely mistyped.
func (p *Plan) checkPlaces(context.Context) error {
	for _, place := range p.request.Records {
		if p.topics[place.Topic].recordAt(place.Partition, place.Offset) == nil {
			return refuse("it may be erased or deleted already; millrace search shows the places of records", "there is no record at %s", place)
		}
	}
	return nil
}

// checkChosen fails unless everything that is chosen so far can be erased.
func (p *Plan) checkChosen(ctx context.Context) error {
	const inParts = "erase them in several parts"
	touched := p.where(isTouched)

	offsets := 0
	for _, t := range touched {
		if len(t.keys) > maxEntries {
			return refuse(inParts, "%d keys of %s are chosen, and an erasure takes %d", len(t.keys), t.Name, maxEntries)
		}

		for _, part := range t.partitions {
			unordered, _ := part.unordered()
			offsets += len(unordered)
		}
	}
	if offsets > maxEntries {
		return refuse(inParts+", or by their keys", "%d single records are chosen, and an erasure takes %d", offsets, maxEntries)
	}

	return p.check(ctx, touched)
}

// check fails unless the cluster would take an order for some topics, and the tombstones that they need.
func (p *Plan) check(ctx context.Context, topics []*topic) error {
	if len(topics) == 0 {
		return nil
	}

	var call tags.ErasureRequest
	for _, t := range topics {
		call.Check = append(call.Check, t.ID)
	}
	answer, err := p.eraser.call(ctx, call)
	if err != nil {
		return err
	}
	if len(answer.Unreadable) > 0 {
		return &IncompleteError{Denied: answer.Unreadable}
	}

	for _, t := range topics {
		switch {
		case t.countTombstones()+p.countPending(t) == 0:
			// Nothing is written to it.
		case slices.Contains(answer.Copies, t.ID):
			return refuse("leave it out, or promote it first", "%s is a read-only copy, which cannot take the tombstones that its erasure needs", t.Name)
		case !t.allowed.Allow(kmsg.ACLOperationWrite):
			denial := tags.ErasureFailure{Code: kerr.TopicAuthorizationFailed.Code, Message: fmt.Sprintf("this client lacks Write on topic %q", t.Name)}
			return fmt.Errorf("a key that is erased gets a tombstone: %w", errorOf(denial))
		}
	}
	return nil
}

// countPending returns how many scheduled records are to be canceled in a topic.
func (p *Plan) countPending(t *topic) int {
	if s := p.scheduleOf(t); s != nil {
		return len(s.pending)
	}
	return 0
}

// checkProjections refuses the table of a running projection, which has the rows in memory and would write them back.
func (p *Plan) checkProjections(ctx context.Context) error {
	for _, t := range p.where(func(t *topic) bool { return t.isTable() && t.isProjected && t.countRecords() > 0 }) {
		if t.projection == "" {
			return refuse("leave it out, or delete the table", "%s is the table of a projection, and does not say of which", t.Name)
		}

		isRunning, err := p.eraser.hasMembers(ctx, t.projection)
		if err != nil {
			return fmt.Errorf("find out whether the projection into %s runs: %w", t.Name, err)
		}
		if isRunning {
			return refuse("leave the table out, erase its sources, and then have the projection build it anew",
				"%s is the table of the running projection %s, which would write its rows back", t.Name, t.projection)
		}
	}
	return nil
}

// Part is what a plan does to one topic.
type Part struct {
	Topic string `json:"topic"`
	// Kind is plain, compacted, keyed or schedule.
	Kind    string `json:"kind"`
	Records int    `json:"records"`
	// Tombstones counts the keys that get one, and Cancels the scheduled records that are pending.
	Tombstones int `json:"tombstones"`
	Cancels    int `json:"cancels"`
	// LettersOf are the topics whose dead letters or retries are among the records.
	LettersOf []string `json:"letters_of,omitempty"`
	// Projection is the group of the stopped projection whose table this is. That cannot go on from the table.
	Projection string `json:"projection,omitempty"`
}

var kindNames = [...]string{plainTopic: "plain", compactedTopic: "compacted", keyedTopic: "keyed", scheduleTopic: "schedule"}

// Parts returns the topics with chosen records: first those that the request names, and then those with copies.
func (p *Plan) Parts() []Part {
	hasCopies := func(t *topic) bool { return !t.isSelected }

	parts := []Part{}
	for _, t := range slices.Concat(p.where(isSelected), p.where(hasCopies)) {
		part := Part{
			Topic: t.Name, Kind: kindNames[t.kind], Records: t.countRecords(), Tombstones: t.countTombstones(), Cancels: p.countPending(t),
			LettersOf: slices.Sorted(maps.Keys(t.origins)),
		}
		if t.isTable() {
			part.Projection = t.projection
		}

		if part.Records > 0 {
			parts = append(parts, part)
		}
	}
	return parts
}

// IsEmpty reports whether there is nothing to order. Keys that were not found are ordered all the same.
func (p *Plan) IsEmpty() bool {
	touched := p.where(isTouched)
	return len(keyOrders(touched)) == 0 && len(offsetOrders(touched)) == 0
}

// KeysNotFound returns the indexes of the request's keys that no record has.
func (p *Plan) KeysNotFound() (indexes []int) {
	for i, isFound := range p.isKeyFound {
		if !isFound {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// Unreadable returns the topics that the user may describe and not read. They were not searched for dead letters.
func (p *Plan) Unreadable() []string { return p.unreadable }
