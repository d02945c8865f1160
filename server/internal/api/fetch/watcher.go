package fetch

import (
	"time"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/routing"
)

// watcher wakes a fetch when a leadership or one of its logs changes. A session keeps it from one
// incremental fetch to the next, so that its logs are subscribed to only once. One fetch at a time
// uses it. The zero value watches nothing.
type watcher struct {
	changed    chan struct{}
	unwatch    func()             // cancels the watch of leaderships
	partitions []watchedPartition // by fetchPartition.slot
	timer      *time.Timer        // stopped unless a fetch waits
}

// watchedPartition is the subscription to a partition's log, and what the last read has looked up.
// A slot may have passed to another partition since, so nothing here is used without a check.
type watchedPartition struct {
	id      routing.PartitionID
	replica routing.Partition // nil unless it was the ready leader
	log     routing.Log       // see routing.LocalLog; nil without a subscription
	cancel  func()
	wanted  bool // only for keepOnly
}

// start watches the leaderships, unless an earlier fetch has begun that.
func (w *watcher) start(router *routing.Router) {
	if w.changed == nil {
		w.changed = make(chan struct{}, 1)
		w.unwatch = router.Watch(w.changed)
	}
}

// keepOnly cancels the subscriptions that none of the wanted partitions uses, and makes room for
// the slots of those. It marks the wanted slots, and then sweeps the others.
func (w *watcher) keepOnly(wanted []*fetchPartition) {
	slots := 0
	for _, want := range wanted {
		slots = max(slots, int(want.slot)+1)
		if int(want.slot) < len(w.partitions) {
			w.partitions[want.slot].wanted = true
		}
	}

	for i := range w.partitions {
		p := &w.partitions[i]
		if !p.wanted {
			p.unsubscribe()
		}
		p.wanted = false
	}

	if slots != len(w.partitions) {
		resized := make([]watchedPartition, slots)
		copy(resized, w.partitions)
		w.partitions = resized
	}
}

// subscribe watches the logs of the results. loading says that one of them waits for the archive.
func (w *watcher) subscribe(results []fetchResult, loading bool) {
	if len(w.partitions) == 0 {
		// The fetch is not incremental, so each of its partitions has a result.
		w.partitions = make([]watchedPartition, len(results))
	}

	for i := range results {
		r := &results[i]
		p := &w.partitions[r.want.slot]
		if r.log == nil {
			// This broker does not serve the partition.
			p.unsubscribe()
			continue
		}

		local := routing.LocalLog(r.log)
		if local != p.log {
			p.unsubscribe()
			p.log = local
			p.cancel = local.Subscribe(w.changed)

			// A change between the read and the subscription was not signalled.
			if loading || r.outdated() {
				w.signal()
			}
		}
		p.id = routing.PartitionID{Topic: r.topicID, Partition: r.want.number}
		p.replica = r.leader
	}
}

// outdated reports whether the log has moved since it was read. A marker moves the last stable
// offset and the high watermark together.
func (r *fetchResult) outdated() bool {
	return r.log.HighWatermark() != r.watermark || r.log.StartOffset() != r.start
}

// leader returns the replica that led a partition when it was last read, and the log that is
// subscribed to. It returns false if there is no such replica.
func (w *watcher) leader(topic segment.TopicID, want *fetchPartition) (routing.Partition, routing.Log, bool) {
	p := &w.partitions[want.slot]
	found := p.replica != nil && p.id == routing.PartitionID{Topic: topic, Partition: want.number}
	return p.replica, p.log, found
}

// startTimer returns the timer for a wait, set to d. The caller must stop it.
func (w *watcher) startTimer(d time.Duration) *time.Timer {
	if w.timer == nil {
		w.timer = time.NewTimer(d)
	} else {
		w.timer.Reset(d)
	}
	return w.timer
}

// signal ends the next wait at once.
func (w *watcher) signal() {
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// reset drops a pending signal. The caller must look at every partition afterwards.
func (w *watcher) reset() {
	select {
	case <-w.changed:
	default:
	}
}

// close cancels all subscriptions.
func (w *watcher) close() {
	if w.unwatch != nil {
		w.unwatch()
	}
	for i := range w.partitions {
		w.partitions[i].unsubscribe()
	}
	*w = watcher{}
}

// unsubscribe cancels the subscription, if there is one, and forgets the partition.
func (p *watchedPartition) unsubscribe() {
	if p.cancel != nil {
		p.cancel()
	}
	*p = watchedPartition{}
}
