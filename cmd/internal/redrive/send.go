package redrive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/deadletter"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/admin"
)

const coordinatorPause = 100 * time.Millisecond

var (
	// ErrConcurrent stops a job whose plan another one has made out of date.
	ErrConcurrent = errors.New("another redrive of this topic has sent records meanwhile")
	// ErrTooManySelections stops a job, before it sends anything, that could not store its progress.
	ErrTooManySelections = errors.New("the selections of this run and of earlier ones do not fit into offset.metadata.max.bytes")
	// ErrBadProgress is a committed offset that no job can have stored.
	ErrBadProgress = deadletter.ErrBadProgress

	errLimit = errors.New("the limit is reached")
)

// Tally is what a job has sent.
type Tally = deadletter.Tally

// Send sends what Plan has counted. When ctx ends it finishes the batch under way, so that no
// record is written without being remembered.
func (j *Job) Send(ctx context.Context, tally *Tally) error {
	selected, err := j.compiler.Compile(j.Selection)
	if err != nil {
		return err
	}

	j.lock, err = deadletter.Acquire(ctx, admin.KgoTransport(j.client.Kgo()), j.Topic, j.Timeout)
	if err != nil {
		return j.typed(err)
	}
	defer j.lock.Release()
	defer j.closeCompressing()

	if err := j.begin(ctx); err != nil {
		return err
	}
	if err := j.createRetryTopics(ctx); err != nil {
		return err
	}

	run := deadletter.Run{Cluster: cluster{j}, Selection: j.Selection, Tally: tally, Resends: j.Resend}
	if j.toQueue() {
		run.Cluster = j.queue().Through(ctx, run.Cluster)
	}
	if err := j.sendAll(ctx, run, selected); err != nil {
		return err
	}

	if j.Resend {
		return j.endResend(context.WithoutCancel(ctx))
	}
	return nil
}

// sendAll sends the selected letters of each partition in turn, up to the job's Limit.
func (j *Job) sendAll(ctx context.Context, run deadletter.Run, selected *deadletter.Matcher) error {
	repeats := originSet{}
	for i, p := range j.partitions {
		sender := run.Sender(p.number, p.progress)
		err := j.sendPartition(ctx, sender, p, selected, repeats, run.Tally.Sent.Load())
		j.partitions[i].progress = sender.Committed()

		if errors.Is(err, errLimit) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// endResend stores that the job was not interrupted.
func (j *Job) endResend(ctx context.Context) error {
	offsets := map[int32]deadletter.Offset{}
	for _, p := range j.partitions {
		offsets[p.number] = deadletter.Offset{At: p.progress.Offset, Metadata: p.progress.EndResend().Metadata()}
	}
	return cluster{j}.Commit(ctx, offsets)
}

// begin checks that the plan is up to date, and that the progress can be stored.
func (j *Job) begin(ctx context.Context) error {
	stored, err := j.fetch(ctx, rules.RedriveGroup(j.Topic))
	if err != nil {
		return err
	}
	if !maps.Equal(stored, j.stored) {
		return ErrConcurrent
	}

	spans := map[int32]*deadletter.Span{}
	for _, p := range j.partitions {
		spans[p.number] = &deadletter.Span{Progress: p.progress, End: p.end}
	}

	err = deadletter.Begin(ctx, cluster{j}, j.Selection, spans)
	if errors.Is(err, kerr.OffsetMetadataTooLarge) {
		return ErrTooManySelections
	}
	if err != nil {
		return err
	}

	for i, p := range j.partitions {
		j.partitions[i].progress = spans[p.number].Progress
	}
	return nil
}

// sendPartition sends the selected letters of a partition, after count of earlier ones. It returns
// errLimit once the job has sent as many as its Limit.
func (j *Job) sendPartition(ctx context.Context, sender *deadletter.Sender, p partition, selected *deadletter.Matcher, repeats originSet, count int64) error {
	err := j.scan(ctx, p, selected, func(r *client.Record, state letterState) error {
		if j.isRepeat(repeats, r, state) {
			return nil
		}
		if state == notSelected {
			sender.Leave(r.Offset)
			return nil
		}
		if err := j.add(ctx, sender, r); err != nil {
			return err
		}

		count++
		if count != j.Limit {
			return nil
		}
		return cmp.Or(sender.Flush(ctx, r.Offset+1), errLimit)
	})
	if err != nil {
		return err
	}
	return sender.Flush(ctx, p.end)
}

// add gives the sender the record for a dead letter.
func (j *Job) add(ctx context.Context, sender *deadletter.Sender, r *client.Record) error {
	if j.toQueue() {
		return sender.Add(ctx, deadletter.QueueLetter(r, size(r)))
	}

	out, large, err := j.route(ctx, r)
	if err != nil {
		return err
	}

	letter := deadletter.Letter{Offset: r.Offset, Record: out, Bytes: size(out)}
	if large {
		// Its topic may reject it, and then no later letter should have been written before it.
		return sender.AddLast(ctx, letter)
	}
	return sender.Add(ctx, letter)
}

// cluster is the deadletter.Cluster of a job that holds the lock.
type cluster struct{ job *Job }

// CheckLock implements deadletter.Cluster.
func (c cluster) CheckLock(ctx context.Context) error {
	return c.job.typed(c.job.lock.Check(ctx))
}

// Commit implements deadletter.Cluster.
func (c cluster) Commit(ctx context.Context, offsets map[int32]deadletter.Offset) error {
	return c.job.typed(c.job.lock.Commit(ctx, c.job.topicID, offsets))
}

// CommitPage implements deadletter.Store.
func (c cluster) CommitPage(ctx context.Context, page int, offsets map[int32]deadletter.Offset) error {
	return c.job.typed(c.job.lock.CommitPage(ctx, c.job.topicID, page, offsets))
}

// Write implements deadletter.Cluster.
func (c cluster) Write(ctx context.Context, records []*client.Record) []deadletter.Result {
	ctx, cancel := context.WithTimeout(ctx, c.job.Timeout)
	defer cancel()
	err := c.job.client.Produce(ctx, records...)

	// The Sender repeats each rejected record of a batch alone, so every large one gets here.
	if len(records) == 1 && errors.Is(err, client.ErrRecordTooLarge) && c.job.Connect != nil {
		err = c.job.produceCompressed(ctx, records[0])
	}

	results := make([]deadletter.Result, len(records))
	if some, ok := errors.AsType[*client.ProduceError](err); ok {
		for _, f := range some.Failed {
			results[f.Index] = resultOf(f.Err)
		}
		return results
	}

	for i := range results {
		results[i] = resultOf(err)
	}
	return results
}

func resultOf(err error) deadletter.Result {
	switch {
	case err == nil:
		return deadletter.Result{Outcome: deadletter.Written}
	case errors.Is(err, client.ErrOutcomeUnknown):
		return deadletter.Result{Outcome: deadletter.Unknown, Err: err}
	case client.Retryable(err), errors.Is(err, context.DeadlineExceeded):
		return deadletter.Result{Outcome: deadletter.Unavailable, Err: err}
	default:
		return deadletter.Result{Outcome: deadletter.Rejected, Err: err}
	}
}

// typed is client.Typed for an error of the lock. That keeps only the code, so this names the group.
func (j *Job) typed(err error) error {
	typed := client.Typed(err)
	if typed == err {
		return err
	}

	group := rules.RedriveGroup(j.Topic)
	if page, ok := errors.AsType[*deadletter.PageError](err); ok {
		group = page.Group
	}
	return fmt.Errorf("keep the progress in group %q: %w", group, typed)
}

// fetch returns a group's committed offsets in the topic.
func (j *Job) fetch(ctx context.Context, group string) (map[int32]deadletter.Offset, error) {
	ctx, cancel := context.WithTimeout(ctx, j.Timeout)
	defer cancel()
	fetched, err := j.client.Admin().Kadm().FetchOffsets(ctx, group)
	// A new Kafka cluster takes longer to create __consumer_offsets than the client retries.
	for kerr.IsRetriable(err) && ctx.Err() == nil {
		time.Sleep(coordinatorPause)
		fetched, err = j.client.Admin().Kadm().FetchOffsets(ctx, group)
	}
	if err == nil {
		err = fetched.Error()
	}
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("read the progress in group %q: %w", group, client.Typed(err))
	}
	stored := map[int32]deadletter.Offset{}
	for number, o := range fetched[j.Topic] {
		if o.At >= 0 {
			stored[number] = deadletter.Offset{At: o.At, Metadata: o.Metadata}
		}
	}
	return stored, nil
}
