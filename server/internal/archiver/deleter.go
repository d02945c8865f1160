package archiver

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/relay"
	"github.com/millrace/millrace/server/internal/routing"
)

const (
	// progressPoll is the pause between a deletion's questions to the other brokers.
	progressPoll = 20 * time.Millisecond
	// parallelChanges bounds the metadata commands that one request has in flight.
	parallelChanges = 64
	// fenceCheck is the time between two looks for fences that no deletion needs.
	fenceCheck = time.Second
)

// ErrNotArchived means that a topic is not deleted, since that could lose acknowledged records.
var ErrNotArchived = errors.New("the topic is not deleted, since the archive may lack some of its records")

// Deletion is the result of deleting one archived topic.
type Deletion struct {
	// Err wraps ErrNotArchived, or is that of a metadata change.
	Err       error
	LastPoint tags.LastPoint
}

// deleter deletes archived topics: it fences them, waits for a point, and seals and deletes them or
// lifts their fences. See docs/internals/archive.md#deleting-a-topic; progress.go and fences.go decide.
type deleter struct {
	*broker
	peers     *peers
	progress  relay.Service[progressRequest, []progress]
	lastTerm  func(*metadata.Topic) uint64
	completed *completedDeletions
}

// target is one topic of a request.
type target struct {
	// topic has the fence on which this deletion relies, once it is fenced.
	topic    *metadata.Topic
	before   metadata.Starts // from before the fence
	progress progress
	since    time.Time // when progress reached its stage
	err      error
}

// deleteAll deletes topics, and returns their results in the same order.
func (d *deleter) deleteAll(ctx context.Context, topics []*metadata.Topic, accepted tags.Loss) []Deletion {
	defer d.peers.announce(topics)()
	d.completed.forgetOld()

	// The wait ends early enough for the client to get the response within its timeout.
	deadline, _ := ctx.Deadline()
	left := time.Until(deadline)
	waiting, cancel := d.bounded(ctx, left-min(left/10, time.Second))
	defer cancel()

	view := d.view()
	starts := view.Starts()
	var targets []*target
	for _, t := range topics {
		targets = append(targets, &target{topic: t, before: starts})
	}

	d.deleteFenced(ctx, waiting, targets, accepted)

	var results []Deletion
	for _, t := range targets {
		results = append(results, Deletion{Err: t.err, LastPoint: t.progress.lastPoint()})
	}
	return results
}

// deleteFenced takes topics through all steps. It begins anew with those whose fence another broker has
// lifted meanwhile, since they may have taken writes. The waits end with waiting, which leaves time for
// the metadata changes before the request's ctx ends.
func (d *deleter) deleteFenced(ctx, waiting context.Context, targets []*target, accepted tags.Loss) {
	for {
		forEach(targets, func(t *target) error { return d.fence(ctx, t) })
		fenced := where(targets, func(t *target) bool { return t.err == nil })

		d.awaitArchive(waiting, fenced)

		// Schedules come first, since the deletion of a topic pauses its schedule, which would void that one's fence.
		finish := func(t *target) error { return d.finish(ctx, t, accepted) }
		forEach(where(fenced, func(t *target) bool { return t.topic.IsSchedule() }), finish)
		forEach(where(fenced, func(t *target) bool { return !t.topic.IsSchedule() }), finish)

		interrupted := where(targets, func(t *target) bool { return rejectedWith(t.err, metadata.ConfigsChanged) })
		for _, t := range interrupted {
			// This stays their result if no time is left for another attempt.
			t.err = fmt.Errorf("%w: other brokers have interrupted the deletion", ErrNotArchived)
		}
		if len(interrupted) == 0 || !await(waiting, nil, progressPoll) {
			return
		}
		targets = interrupted
	}
}

// fence commits a fence for a topic. If another request has done so, both rely on that one.
func (d *deleter) fence(ctx context.Context, t *target) error {
	t.progress = noRoundYet

	for {
		current, exists := d.view().Topic(t.topic.ID)
		if !exists {
			return &metadata.Refusal{Code: metadata.UnknownTopic, Detail: "another request has deleted the topic"}
		}
		if current.Fenced() {
			t.topic = current
			return nil
		}

		if err := d.change(ctx, current.Fence(rand.Text())); err != nil {
			return err
		}
	}
}

// awaitArchive waits for each topic until its replicas have the fence, and then for its point. A topic
// whose brokers are down does not hold the others back.
func (d *deleter) awaitArchive(ctx context.Context, targets []*target) {
	index := d.view().Index()
	began := time.Now()

	for len(targets) > 0 {
		fenced := d.peers.askApplied(ctx, index)
		if ctx.Err() != nil {
			// The missing responses say nothing about the brokers.
			return
		}

		var ready, waiting []*target
		for _, t := range targets {
			p, ended := d.progressOfFence(t.topic, fenced, time.Since(began))
			t.progress = p
			if ended {
				ready = append(ready, t)
			} else if d.fenceStands(t) {
				waiting = append(waiting, t)
			}
		}

		if len(ready) > 0 {
			d.awaitPoint(ctx, ready)
		} else {
			await(ctx, nil, progressPoll)
		}
		targets = waiting
	}
}

// progressOfFence reports whether a topic's writes have ended, given the brokers that have its fence
// after some time. Otherwise the progress says why not.
func (d *deleter) progressOfFence(t *metadata.Topic, fenced nodeSet, waited time.Duration) (_ progress, ended bool) {
	node, lagging := d.peers.findLagging(t, fenced)
	partition, unfencedMajority := findUnfencedMajority(t, fenced)

	switch {
	case lagging && waited < peerTimeout:
		// The client's timeout may just be too short for that broker.
		return noRoundYet, false
	case lagging:
		return progress{Stage: unavailable, Cause: fmt.Sprintf("broker %d does not confirm that it has ended the writes", node)}, false
	case unfencedMajority:
		return progress{Stage: unavailable, Cause: fmt.Sprintf("too many brokers of partition %d are down to end its writes", partition)}, false
	}
	return noRoundYet, true
}

// awaitPoint follows the progress of fenced topics until none is worth waiting for, or ctx ends.
func (d *deleter) awaitPoint(ctx context.Context, targets []*target) {
	fenced := time.Now()
	var ids []segment.TopicID
	for _, t := range targets {
		ids = append(ids, t.topic.ID)
	}

	for {
		all := d.askProgress(ctx, progressRequest{Topics: ids, Waited: time.Since(fenced)})
		for i, p := range all {
			targets[i].note(p, time.Now())
		}

		waits := slices.ContainsFunc(targets, func(t *target) bool {
			return d.fenceStands(t) && t.progress.worthWaiting(time.Since(t.since))
		})
		if !waits || !await(ctx, nil, progressPoll) {
			return
		}
	}
}

// fenceStands reports whether no other broker has lifted or sealed a target's fence, or deleted it.
func (d *deleter) fenceStands(t *target) bool {
	current, exists := d.view().Topic(t.topic.ID)
	return exists && maps.Equal(current.Configs, t.topic.Configs)
}

// askProgress returns the controller's response, or nothing while there is no controller.
func (d *deleter) askProgress(ctx context.Context, request progressRequest) []progress {
	leader, known := d.Host.Meta().Leader()
	if !known {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	all, _ := d.progress.Ask(ctx, leader, request) // the caller asks again
	return all
}

// note takes the controller's latest response about the topic.
func (t *target) note(p progress, now time.Time) {
	if t.progress.hasRecords() && !p.hasRecords() {
		// A later round has failed, or the controller has changed. The published point stays.
		return
	}

	if p.Stage != t.progress.Stage {
		t.since = now
	}
	t.progress = p
}

// finish seals and deletes a fenced topic, or lifts its fence.
func (d *deleter) finish(ctx context.Context, t *target, accepted tags.Loss) error {
	abandoned := errors.Is(ctx.Err(), context.Canceled) || d.stopping.Err() != nil
	ctx = context.WithoutCancel(ctx) // each change has its own timeout

	sealedByOther := t.topic.Sealed()
	if !sealedByOther && (abandoned || !t.progress.allowsDeletion(accepted)) {
		return d.giveUp(ctx, t, abandoned)
	}

	// A seal of another request is renewed, which fails if it was lifted meanwhile.
	err := d.change(ctx, t.topic.Seal(t.before))
	if err == nil {
		err = d.deleteTopic(ctx, t.topic)
	} else if !sealedByOther {
		return err
	}

	if rejectedWith(err, metadata.UnknownTopic) {
		// Any broker may delete a sealed topic, and one was faster. The view must have that deletion.
		_, err = d.latestView(ctx)
	}
	if err != nil {
		return err
	}

	d.noteDeleted(t)
	return nil
}

// giveUp lifts a topic's fence, and returns the error for the client. If the metadata group does not
// respond, watchFences lifts it later.
func (d *deleter) giveUp(ctx context.Context, t *target, abandoned bool) error {
	err := d.change(ctx, t.topic.LiftFence())

	switch {
	case rejectedWith(err, metadata.ConfigsChanged), rejectedWith(err, metadata.UnknownTopic):
		// Another broker has lifted or sealed the fence, so the topic may not stay.
		return err
	case abandoned:
		return context.Canceled
	}

	// Many clients show only the error code, and responses before version 5 have no message.
	d.logger.Warn("a topic is not deleted, since the archive may lack some of its records", "topic", t.topic.Name, "err", t.progress.Cause,
		"hint", "see millrace archive status, and try again with a longer timeout; millrace topic delete --accept-data-loss gives the records up")
	return fmt.Errorf("%w: %s", ErrNotArchived, t.progress.Cause)
}

// noteDeleted tells the log, and the next round, what the archive has of a deleted topic.
func (d *deleter) noteDeleted(t *target) {
	if !t.progress.hasRecords() {
		d.logger.Warn("deleted a topic of which the archive may lack records", "topic", t.topic.Name, "err", t.progress.Cause)
		return
	}

	d.completed.add(t.topic.ID)
	d.logger.Info("deleted a topic that millrace restore can bring back", "topic", t.topic.Name, "at", t.progress.Point.Format(time.RFC3339Nano))
}

func (d *deleter) deleteTopic(ctx context.Context, t *metadata.Topic) error {
	return routing.DeleteTopic(d.view(), t, d.lastTerm(t), func(cmd metadata.Command) error { return d.change(ctx, cmd) })
}

// watchFences ends the deletions that no broker works on, until this one stops.
func (d *deleter) watchFences() {
	changed, cancel := d.watch()
	defer cancel()

	for await(d.stopping, nil, fenceCheck) {
		fenced := slices.DeleteFunc(slices.Collect(d.view().Topics()), func(t *metadata.Topic) bool { return !t.Fenced() })
		if len(fenced) > 0 {
			d.endAbandoned(d.stopping, fenced)
			continue
		}

		select {
		case <-changed:
		case <-d.stopping.Done():
		}
	}
}

// endAbandoned lifts the fences of the topics that no broker says it is deleting, and deletes those
// whose seal holds. It does no harm to a deletion whose broker has only failed to respond.
func (d *deleter) endAbandoned(ctx context.Context, fenced []*metadata.Topic) {
	if !d.Relay.Serving() {
		// This broker's view may be from before its start.
		return
	}

	inProgress := map[segment.TopicID]bool{}
	for _, state := range d.peers.ask(ctx, 0) {
		for _, id := range state.Deleting {
			inProgress[id] = true
		}
	}

	for _, t := range fenced {
		if !inProgress[t.ID] {
			d.endDeletion(ctx, t)
		}
	}
}

// endDeletion finishes or gives up a deletion that no broker works on. After a failure, watchFences
// tries again.
func (d *deleter) endDeletion(ctx context.Context, t *metadata.Topic) {
	view, err := d.latestView(ctx)
	if err != nil {
		return
	}
	current, exists := view.Topic(t.ID)
	if !exists || !maps.Equal(current.Configs, t.Configs) {
		// Another broker has ended it, or works on it after all.
		return
	}

	if sealHolds(view, t) {
		if d.deleteTopic(ctx, t) == nil {
			d.logger.Info("finished an interrupted deletion", "topic", t.Name)
		}
		return
	}

	if d.change(ctx, t.LiftFence()) == nil {
		d.logger.Warn("a deletion was interrupted, so the topic stays and takes writes again", "topic", t.Name)
	}
}

// forEach runs a step for several targets at a time, and notes the error of each.
func forEach(targets []*target, step func(*target) error) {
	var group errgroup.Group
	group.SetLimit(parallelChanges)
	for _, t := range targets {
		group.Go(func() error {
			t.err = step(t)
			return nil
		})
	}
	_ = group.Wait() // the targets have the errors
}

// where returns the targets that meet a condition.
func where(targets []*target, meets func(*target) bool) []*target {
	return slices.DeleteFunc(slices.Clone(targets), func(t *target) bool { return !meets(t) })
}

func rejectedWith(err error, code metadata.Code) bool {
	refusal, rejected := errors.AsType[*metadata.Refusal](err)
	return rejected && refusal.Code == code
}
