package stories

import (
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/testing/stories/stage"
)

const (
	// workerSession is the time-out of a worker's session, by the SDK's default.
	workerSession = 10 * time.Second
	// longestIdle is the longest gap between two calls of a handler within which the worker counts as
	// having kept the partition.
	longestIdle = 2 * time.Second
)

// handlings is what the workers of one group have reported. The records that they have finished are in
// the group's reading.
type handlings struct {
	// busy has the last period in which each worker handled a partition without a break, by partition and name.
	busy map[int]map[string]period
	// finished has the time at which a worker that is connected last finished a record, by partition.
	finished map[int]time.Time
}

func newHandlings() *handlings {
	return &handlings{busy: map[int]map[string]period{}, finished: map[int]time.Time{}}
}

// extend adds a call of a worker's handler to the period in which the worker is busy with a partition.
func (h *handlings) extend(worker string, partition int, handled period) {
	if h.busy[partition] == nil {
		h.busy[partition] = map[string]period{}
	}

	before, wasBusy := h.busy[partition][worker]
	if wasBusy && handled.from.Sub(before.to) <= longestIdle {
		handled.from = earlier(handled.from, before.from)
	}
	h.busy[partition][worker] = handled
}

// judgeOverlap returns a violation if a worker and another have both been busy with a partition for longer
// than a session. A key lies in one partition, so this bounds how long a key is handled in two places.
func (h *handlings) judgeOverlap(worker string, id partitionID) []Violation {
	busy := h.busy[id.partition]

	for _, other := range slices.Sorted(maps.Keys(busy)) {
		both := earlier(busy[worker].to, busy[other].to).Sub(latest(busy[worker].from, busy[other].from))
		if other != worker && both > workerSession {
			return []Violation{violation(OneWorkerHandles, "%s and %s have both handled %s for %v, and a session lasts %v",
				worker, other, id, both.Round(time.Millisecond), workerSession)}
		}
	}
	return nil
}

// noteHandling notes a call of a worker's handler that has returned now, and judges it.
func (w *world) noteHandling(c *client, handling stage.Handling, now time.Time) []Violation {
	if handling.IsFinished {
		w.consume(c, handling.Partition, handling.Offset, recordName(handling.Value), now)
	}

	// The backlog of a worker that is disconnected must not hide that the others stand still.
	if handling.IsFinished && !c.isDisconnected {
		c.handlings.finished[handling.Partition] = now
	}

	c.handlings.extend(c.Name, handling.Partition, period{handling.Began, now})
	return c.handlings.judgeOverlap(c.Name, partitionID{c.Topic, handling.Partition})
}

// stallsOfWorker returns a stall for each partition with an acknowledged record that no worker of the
// group has finished. Any record that is finished there is progress, also one that is handled again.
func (w *world) stallsOfWorker(c *client) []stall {
	var all []stall
	for _, g := range w.groupsOf(c.Topic) {
		h := w.history(g.id)
		finished := c.reading.names[g.id.partition]

		first := slices.IndexFunc(h.acknowledged, func(a acknowledgement) bool { return a.offset >= h.start && finished[a.offset] == "" })
		if first < 0 || g.mayLose {
			continue
		}

		since := latest(c.reading.joined, c.handlings.finished[g.id.partition], h.acknowledged[first].at)
		all = append(all, stall{c, g.id, since, w.readersTimeout(c, g.id) + w.allowance()})
	}
	return all
}

// judgeHandled returns a violation if a worker's group has got another record in place of an acknowledged
// one, or has passed one that has not expired. Only the records of one key are handled in order.
func (c *client) judgeHandled(id partitionID, h *history) []Violation {
	finished := c.reading.names[id.partition]

	highest := map[string]int64{}
	for _, a := range h.acknowledged {
		if a.key != "" && finished[a.offset] != "" {
			highest[a.key] = max(highest[a.key], a.offset)
		}
	}

	for _, a := range h.acknowledged {
		got, isFinished := finished[a.offset]
		isPassed := a.offset >= h.start && a.offset < highest[a.key]

		if (isFinished || isPassed) && got != a.name {
			return []Violation{violation(NothingSkipped, "at offset %d of %s, the group of %s got %q instead of %s", a.offset, id, c.Name, got, a.name)}
		}
	}
	return nil
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
