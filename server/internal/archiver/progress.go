package archiver

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/segment"
)

// This file decides whether the archive has all of a fenced topic, and whether its deletion waits, goes
// on or is given up. Only serveProgress has an effect.

const (
	// failingLimit is how long a deletion waits for a store that fails.
	failingLimit = 5 * time.Second
	// offsetsLimit is how long it waits for the groups' offsets, once a point has the records. Any
	// other topic can hold the offsets back.
	offsetsLimit = 3 * time.Second
)

// stage is how far the archive is with a fenced topic.
type stage int

const (
	// uploading means that no round has ended yet, or the last one has left records for the next.
	uploading stage = iota
	// failing means that the last round, or a broker's part of it, has failed.
	failing
	// unavailable means that a partition has no leader, or a broker does not confirm the fence.
	unavailable
	// The numbers travel between brokers, and this one is not used.
	_
	// recordsArchived means that a point has all acknowledged records, with older offsets of the groups.
	recordsArchived
	// allArchived means that it also has offsets from after the fence.
	allArchived
)

// progress is the state of one fenced topic in the archive.
type progress struct {
	Stage stage
	// Point is the time of the point that has the records. Without one, Cause says why. It does not
	// quote the store, which a client that may only delete topics must not learn about.
	Point time.Time
	Cause string
}

// noRoundYet is the progress before the controller has told another.
var noRoundYet = progress{Stage: uploading, Cause: "no point was finished in time, behind a slow upload or a store that hangs"}

func (p progress) hasRecords() bool { return p.Stage == recordsArchived || p.Stage == allArchived }

// worthWaiting reports whether a deletion waits on, after it has seen the same stage for some time.
func (p progress) worthWaiting(unchanged time.Duration) bool {
	switch p.Stage {
	case allArchived:
		return false
	case recordsArchived:
		return unchanged < offsetsLimit
	case failing:
		return unchanged < failingLimit
	}
	return true
}

// allowsDeletion reports whether a topic is deleted when the wait has ended.
func (p progress) allowsDeletion(accepted tags.Loss) bool {
	switch p.Stage {
	case recordsArchived, allArchived:
		return true
	}
	return accepted == tags.LossAlways
}

func (p progress) lastPoint() tags.LastPoint {
	return tags.LastPoint{Complete: p.hasRecords(), Time: p.Point, Cause: p.Cause, OlderOffsets: p.Stage == recordsArchived}
}

// endedRound is what the controller remembers of its last round.
type endedRound struct {
	outcome
	began, ended time.Time
	// confirmed says that a majority has confirmed each leader that has reported.
	confirmed bool
}

// progressOf returns what the round shows of a topic whose replicas have all been fenced since a time.
func (r endedRound) progressOf(topic segment.TopicID, fenced time.Time) progress {
	failed := progress{Stage: failing, Cause: "the brokers cannot write to the archive"}
	if r.point == nil && r.failed && r.ended.After(fenced) {
		return failed
	}
	if r.point == nil || !r.confirmed || r.began.Before(fenced) {
		// The round may have read the ends of the logs before the last acknowledgement.
		return noRoundYet
	}

	entries := r.point.topics[topic.String()]
	if len(entries) == 0 {
		return progress{Stage: uploading, Cause: "the metadata leader does not archive the topic"}
	}

	result := progress{Stage: allArchived, Point: r.point.Time}
	if r.complete.Before(fenced) {
		result.Stage = recordsArchived
	}
	for i, e := range entries {
		switch {
		case e.Lagging() == "":
		case r.failed:
			return failed
		case e.Lag < 0:
			return progress{Stage: unavailable, Cause: fmt.Sprintf("partition %d has no leader", i)}
		default:
			result = progress{Stage: uploading, Cause: fmt.Sprintf("the archive of partition %d %s", i, e.Lagging())}
		}
	}
	return result
}

// progressRequest asks the controller about topics whose replicas were all fenced Waited ago.
type progressRequest struct {
	Topics []segment.TopicID
	Waited time.Duration
}

// serveProgress returns the progress of each topic, and asks for another round unless all is archived.
// It returns nothing if this broker does not run the rounds.
func (c *controller) serveProgress(_ context.Context, r progressRequest) (all []progress) {
	if !c.leads() {
		return nil
	}
	fenced := time.Now().Add(-r.Waited) // the request's way makes it too late, which is safe

	c.mu.Lock()
	defer c.mu.Unlock()
	for _, topic := range r.Topics {
		p := c.last.progressOf(topic, fenced)
		all = append(all, p)

		if p.Stage != allArchived {
			c.wanted = later(c.wanted, c.last.began.Add(time.Nanosecond))
			c.wantedUntil = time.Now().Add(time.Second)
			signal(c.wake)
		}
	}
	return all
}
