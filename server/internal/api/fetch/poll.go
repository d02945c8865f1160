package fetch

import (
	"context"
	"runtime"
	"time"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/admission"
	"github.com/millrace/millrace/server/internal/routing"
)

const (
	// maxFetchWait caps how long a fetch waits for records.
	maxFetchWait = 60 * time.Second
	// loadWait is how long a fetch without records waits for the archive, however short its own wait.
	// Its client would otherwise ask again at once.
	loadWait = 500 * time.Millisecond
	// transferWait bounds how long a fetch on a stopping broker waits for its other partitions to
	// move (see routing/shutdown.go). If leadership cannot move, records must not be delayed for long.
	transferWait = 200 * time.Millisecond
	transferPoll = 10 * time.Millisecond
)

// gather polls, and waits for memory if there is none for the first batch. It holds neither memory
// nor files while it waits, since thousands of fetches may be waiting.
func (f *request) gather(ctx context.Context) error {
	err := f.poll(ctx)
	for err == nil && f.memory.Needed() > 0 && f.bytes == 0 && !f.failed {
		need := f.memory.Needed()
		f.release()
		if err = f.memory.ReservePaced(ctx, need); err == nil {
			f.collect(ctx)
		}
	}
	return err
}

// leaderless returns the partitions whose new leader the response should wait for.
func (f *request) leaderless() map[routing.PartitionID]segment.Term {
	partitions := map[routing.PartitionID]segment.Term{}
	for i := range f.results {
		if result := &f.results[i]; routing.NeedsHint(result.code) {
			if topic, failure := routing.FindTopic(f.view, result.want.ref); failure == nil {
				partitions[routing.PartitionID{Topic: topic.ID, Partition: result.want.number}] = 0
			}
		}
	}
	return partitions
}

// poll collects until the response is worth sending.
func (f *request) poll(ctx context.Context) error {
	if f.incremental {
		f.watcher.keepOnly(f.wanted)
	} else {
		f.watcher = &watcher{}
		defer f.watcher.close()
	}
	f.watcher.start(f.handler.router)

	wait := min(time.Duration(max(f.body.MaxWaitMillis, 0))*time.Millisecond, maxFetchWait)
	if f.body.MinBytes > 1 && wait > 0 {
		began := time.Now()
		err := f.awaitMinimum(ctx, wait)
		if err != nil {
			return err
		}
		wait = max(0, wait-time.Since(began))
	}

	// Even after that there may be nothing to send, if the records are archived or were compacted away.
	f.refresh(ctx)
	if f.archive.loading() && f.bytes == 0 {
		wait = max(wait, loadWait)
	}
	if f.enough() || wait == 0 {
		return nil
	}
	return f.await(ctx, wait)
}

// awaitMinimum counts the records as they arrive, until they are worth reading or the wait is over.
func (f *request) awaitMinimum(ctx context.Context, wait time.Duration) error {
	f.counting = true
	defer func() { f.counting = false }()

	f.refresh(ctx)
	if f.enough() || f.undercounted && f.provesEnough(ctx) {
		return nil
	}
	return f.await(ctx, wait)
}

// provesEnough reads the records that are there, and reports whether they are enough after all. Only
// inflating them tells that, and a backlog of them must not be waited with.
func (f *request) provesEnough(ctx context.Context) bool {
	f.counting = false
	f.refresh(ctx)

	f.counting = true
	if f.enough() {
		return true
	}

	f.refresh(ctx)
	return f.enough()
}

// refresh replaces the results. They then cover every change that has been signalled so far.
func (f *request) refresh(ctx context.Context) {
	f.release()
	f.watcher.reset()
	f.collect(ctx)
}

// await collects after each change, until there is enough or the wait is over.
func (f *request) await(ctx context.Context, wait time.Duration) error {
	deadline := time.Now().Add(wait)
	timer := f.watcher.startTimer(min(wait, admission.StallCheck))
	defer timer.Stop()

	for {
		f.watcher.subscribe(f.results, f.archive.loading())

		expired := false
		select {
		case <-f.watcher.changed:
			runtime.Gosched() // partitions that shared a sync commit together, and can share the response
		case <-timer.C:
			left := time.Until(deadline)
			expired = left <= 0 || f.holdsUpOthers()
			if !expired {
				timer.Reset(min(left, admission.StallCheck))
			}
		case <-f.handler.draining.Done():
			expired = true
		case <-ctx.Done():
			return context.Cause(ctx)
		}

		if expired {
			return nil
		}

		f.refresh(ctx)
		if f.enough() {
			return nil
		}
	}
}

// holdsUpOthers reports whether to end the wait because later requests of the connection hold memory
// that others need. They release it only after this one has completed.
func (f *request) holdsUpOthers() bool {
	return f.client.Backlogged() && f.handler.memory.ShouldEvict(&f.client.Account)
}

// enough reports whether to stop waiting.
func (f *request) enough() bool {
	switch {
	case f.failed, f.throttled, f.memory.Needed() > 0, len(f.wanted) == 0:
		return true
	case f.counting:
		return f.behind || f.claimed >= int64(f.body.MinBytes)
	}

	// As in Kafka, a fetch with min_bytes 0 does not wait for new records.
	return f.bytes > 0 || f.body.MinBytes <= 0 && !f.archive.loading()
}

// leadsAny reports whether this broker leads one of the fetch's partitions.
func (f *request) leadsAny() bool {
	for _, want := range f.wanted {
		topic, failure := routing.FindTopic(f.view, want.ref)
		if failure != nil {
			continue
		}
		if _, _, failure := f.handler.router.Leading(topic, want.number, want.epoch); failure == nil {
			return true
		}
	}
	return false
}

// awaitTransfer waits until this broker leads none of the fetch's partitions, and collects again.
func (f *request) awaitTransfer(ctx context.Context, atMost time.Duration) {
	waiting, cancel := context.WithTimeout(ctx, min(atMost, transferWait))
	defer cancel()
	f.release()
	for waiting.Err() == nil && f.leadsAny() {
		select {
		case <-time.After(transferPoll):
		case <-waiting.Done():
		}
	}
	f.collect(ctx)
}
