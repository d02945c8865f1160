package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/server/deadletter"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
)

const rejectedHint = "it stays, and holds up the letters after it in its partition; " +
	"have the topic take it, or leave it out on the command line with --filter"

// apply sends what the preview has counted, as far as nobody has sent it since.
func (r *redrive) apply() error {
	p := r.page
	pinned := p.word("pinned")
	if len(pinned) > 64<<10 || json.Unmarshal([]byte(pinned), &r.previewed) != nil || r.previewed == nil {
		return web.Invalid("the preview is missing: open the redrive again")
	}

	select {
	case p.redriving <- struct{}{}:
		defer func() { <-p.redriving }()
	case <-p.ctx.Done():
		return p.ctx.Err()
	}

	lock, err := deadletter.Acquire(p.ctx, p.client(), r.topic.Name(), pageTimeout)
	if errors.Is(err, deadletter.ErrLocked) {
		return web.Errorf(http.StatusConflict, "nothing was sent, since %v", err).WithHint("wait for it to end, and open the redrive again")
	}
	if err != nil {
		return err
	}
	defer lock.Release()

	if err := r.read(); err != nil {
		return err
	}
	if r.obstacle != nil || r.more {
		p.add(warning("Some letters of the preview were not sent", "Open the redrive again to see what is left.")...)
	}
	if r.count == 0 {
		return nil
	}

	// A browser that leaves does not stop what its user has confirmed.
	return r.send(context.WithoutCancel(p.ctx), redriveCluster{r, lock})
}

// send writes the letters that were read. A rejected letter ends only its partition, and any other
// failure ends the redrive.
func (r *redrive) send(ctx context.Context, cluster deadletter.Cluster) error {
	if err := cluster.Commit(ctx, r.paddedProgress()); err != nil {
		return fmt.Errorf("nothing was sent, since the progress cannot be stored: %w", err)
	}

	run := deadletter.Run{Cluster: cluster, Selection: r.selection, Tally: &deadletter.Tally{}}
	var failures []error
	for _, number := range slices.Sorted(maps.Keys(r.partitions)) {
		err := r.partitions[number].send(ctx, run, number)
		if err == nil {
			continue
		}

		failures = append(failures, err)
		if !isRejection(err) {
			break
		}
	}

	if len(failures) == 0 {
		return nil
	}
	return r.report(failures, run.Tally)
}

// paddedProgress returns where each partition starts, with metadata as long as it can get.
func (r *redrive) paddedProgress() map[int32]deadletter.Offset {
	offsets := map[int32]deadletter.Offset{}
	for number, at := range r.partitions {
		offsets[number] = deadletter.Offset{At: at.progress.Offset, Metadata: at.progress.Padded(r.selection, at.until)}
	}
	return offsets
}

func (at *letterPartition) send(ctx context.Context, run deadletter.Run, number int32) error {
	sender := run.Sender(number, at.progress)
	sender.Leave(at.left)

	for _, letter := range at.letters {
		if err := sender.Add(ctx, letter); err != nil {
			return err
		}
	}
	return sender.Flush(ctx, at.until)
}

func isRejection(err error) bool {
	failed, ok := errors.AsType[*deadletter.SendError](err)
	return ok && failed.Outcome == deadletter.Rejected
}

// report returns the last failure as the page's problem, and adds the others to the page.
func (r *redrive) report(failures []error, tally *deadletter.Tally) error {
	rejections, last := failures[:len(failures)-1], failures[len(failures)-1]
	for _, err := range rejections {
		r.page.add(notice{Tone: bad, Title: sentence(err.Error()), Text: sentence(rejectedHint)})
	}
	if tally.Repeats > 0 {
		r.page.add(warning("The next redrive sends "+plural(int(tally.Repeats), "dead letter")+" again", "They may have been written already.")...)
	}

	problem := web.ProblemOf(fmt.Errorf("sent %d of %s; %w", tally.Sent.Load(), plural(r.count, "dead letter"), last))
	if isRejection(last) {
		problem.Hint = rejectedHint
	}
	return problem
}

// redriveCluster is the deadletter.Cluster of a redrive that holds the lock.
type redriveCluster struct {
	redrive *redrive
	lock    *deadletter.Lock
}

// CheckLock implements deadletter.Cluster.
func (c redriveCluster) CheckLock(ctx context.Context) error { return c.lock.Check(ctx) }

// Commit implements deadletter.Cluster.
func (c redriveCluster) Commit(ctx context.Context, offsets map[int32]deadletter.Offset) error {
	return c.lock.Commit(ctx, c.redrive.topic.Metadata().ID, offsets)
}

// Write implements deadletter.Cluster.
func (c redriveCluster) Write(ctx context.Context, records []*kgo.Record) []deadletter.Result {
	byTopic := map[string][]*kgo.Record{}
	for _, record := range records {
		byTopic[record.Topic] = append(byTopic[record.Topic], record)
	}

	failures := map[*kgo.Record]*gateway.Error{}
	for name, some := range byTopic {
		maps.Copy(failures, c.redrive.targets[name].topic.Produce(ctx, some))
	}

	results := make([]deadletter.Result, len(records))
	for i, record := range records {
		results[i] = resultOf(failures[record])
	}
	return results
}

func resultOf(failure *gateway.Error) deadletter.Result {
	switch {
	case failure == nil:
		return deadletter.Result{Outcome: deadletter.Written}
	case failure.Unknown:
		return deadletter.Result{Outcome: deadletter.Unknown, Err: failure}
	case failure.Code.Retriable:
		return deadletter.Result{Outcome: deadletter.Unavailable, Err: failure}
	default:
		return deadletter.Result{Outcome: deadletter.Rejected, Err: failure}
	}
}
