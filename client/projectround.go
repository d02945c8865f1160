package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/client/internal/dispatch"
	"github.com/millrace/millrace/client/internal/projection"
	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/internal/timeutil"
)

// pausePoll is how soon a projection notices [Control.Resume].
const pausePoll = 50 * time.Millisecond

// round is the work of the elected instance from one load of the table to the first failure. One goroutine does
// all of it, so the rows always belong to the position.
type round struct {
	*projector
	candidate *Candidate
	producer  *txnProducer
	// handling makes the attempts at a record, as it does for Run.
	handling *handling

	rows     *projection.Table
	position *projection.Position
	sources  *sourceReader
	// end is the offset that the table's next record must get.
	end int64

	pending  pendingCommit
	schedule roundSchedule
	// uncopied has the committed offsets while the group lacks them.
	uncopied map[string]map[int32]int64
	copiedAt time.Time
	// completeAt is a time at which the sources had no record that the committed table lacks.
	completeAt time.Time
}

// roundSchedule has the time at which each of a round's tasks was last done.
type roundSchedule struct{ committed, lookedAround, calledPeriodic, reported time.Time }

func (p *projector) newRound(candidate *Candidate, stop context.CancelCauseFunc) *round {
	r := &round{projector: p, candidate: candidate}
	r.producer = &txnProducer{client: p.client, id: ProjectionID(p.table), timeout: exactTimeout}

	attempts := &runner{client: p.client, config: p.config, outage: outage{ahead: map[source]int64{}}}
	attempts.handler = p.handler
	attempts.stop = func() { stop(stopError{*attempts.err.Load()}) }
	r.handling = &handling{runner: attempts, exact: r}
	return r
}

// close waits until the last commit has reached the table's readers, and drops what is not committed.
func (r *round) close() {
	r.producer.settle(context.Background())
	r.producer.disconnect()
	r.release(ErrAborted)

	// An instance that stands by holds no rows.
	r.attempt = rowsAttempt{}
}

// begin takes over the table, and finds its place in the sources. With broken, that is an earlier one.
func (r *round) begin(ctx context.Context, broken error) error {
	// From here on the table's end stays, and no transaction of an earlier writer is open.
	if err := r.producer.open(ctx); err != nil {
		return err
	}

	topic, err := r.describeTable(ctx)
	if errors.Is(err, ErrUnknownTopic) {
		return cmp.Or(r.checkIsNew(ctx), err)
	}
	if err != nil {
		return err
	}

	if r.end, err = r.stableTableEnd(ctx); err != nil {
		return err
	}

	// The member has connections of its own, so these fetches hold up nobody else's.
	through := r.candidate.member.kgo
	loader := projection.NewLoader()

	var rewound error
	if broken != nil {
		checkpoint, err := r.findCheckpoint(ctx, through, topic, r.end, broken)
		if err != nil {
			return err
		}

		if !checkpoint.IsEnd {
			r.client.warner.warn("the table goes back to the last state from which its sources go on",
				"topic", r.table, "offset", checkpoint.Offset, "cause", broken)
			loader = projection.NewLoaderAt(checkpoint)
			rewound = broken
		}
	}

	if err := r.load(ctx, through, topic, r.end, loader); err != nil {
		return err
	}

	wasSought, err := r.resume(ctx, loader)
	if err != nil {
		return err
	}

	r.sources = r.newSourceReader(through, r.position)
	if err := r.sources.open(ctx); err != nil {
		return err
	}

	r.attempt = rowsAttempt{table: r.rows}
	if err := r.findRowLimit(ctx); err != nil {
		return err
	}

	r.problem.Store(nil)
	r.completeAt = time.Now()
	r.schedule.lookedAround = r.completeAt
	r.report(ProjectionEvent{Loaded: true, IgnoredSeek: wasSought, Rewound: rewound, Remark: r.position.Remark})
	return nil
}

// resume takes the rows and the position of a loaded table, or begins a new one.
func (r *round) resume(ctx context.Context, loader *projection.Loader) (wasSought bool, err error) {
	r.rows = loader.Rows()
	r.position, err = loader.Finish()
	if err != nil {
		return false, err
	}

	if r.position == nil {
		err = r.beginTable(ctx)
	} else {
		wasSought, err = r.resumeTable(ctx)
	}
	if err != nil {
		return false, err
	}

	r.position.Group = r.config.group
	r.position.Version = r.config.projection.version
	return wasSought, nil
}

func (r *round) beginTable(ctx context.Context) (err error) {
	if err := r.checkIsNew(ctx); err != nil {
		return err
	}

	// Any other beginning would be a later one after a restart, which would skip records.
	r.pending.isUrgent = r.config.from != Start()

	r.position, err = r.firstPosition(ctx)
	return err
}

func (r *round) resumeTable(ctx context.Context) (wasSought bool, err error) {
	if err := r.checkPosition(ctx, r.position); err != nil {
		return false, err
	}

	wasSought, err = r.wasSought(ctx, r.position)
	if wasSought {
		r.client.warner.warn("the offsets of the projection's group were moved, which has no effect: it goes on from the position in its table",
			"group", r.config.group, "topic", r.table)
	}

	if planted.PositionFromGroup {
		offsets, _ := r.groupOffsets(ctx)
		for _, offset := range offsets {
			r.position.Sources[offset.Topic].Partitions[offset.Partition] = projection.Partition{Next: offset.At}
		}
	}

	r.pending.isStored = true
	r.uncopied = r.position.Offsets()
	return wasSought, err
}

// findRowLimit sets the size of the largest row, so that each can carry the position.
func (r *round) findRowLimit(ctx context.Context) error {
	const recordOverhead = 256

	limits, err := r.client.lookUpRules(ctx, r.table, r.client.rightsIfSecure(ctx, r.table))
	if err != nil {
		return err
	}

	r.attempt.maxRowBytes = int(limits.transactionBytes()) - recordOverhead - r.maxPositionBytes()
	if r.attempt.maxRowBytes < recordOverhead {
		return fmt.Errorf("the position in all partitions takes up to %d bytes, which leaves no room for a row; raise the table's max.message.bytes", r.maxPositionBytes())
	}
	return nil
}

// maxPositionBytes returns how long the position can get without further partitions.
func (r *round) maxPositionBytes() int {
	if r.config.projection.remark == nil {
		return r.position.MaxBytes(0)
	}
	return r.position.MaxBytes(projection.MaxRemarkBytes)
}

// fold works until ctx ends or something fails. The function and the transactions have the context working.
func (r *round) fold(ctx, working context.Context) error {
	reading, stopReading := alsoEndingWith(working, ctx)
	defer stopReading()

	var err error
	for err == nil && reading.Err() == nil {
		err = r.step(reading, working)
	}

	if errors.As(err, new(*transactionError)) {
		return cmp.Or(context.Cause(r.candidate.term), err)
	}

	// The rows are those of the position, also after a record or a source has failed.
	cause := cmp.Or(context.Cause(working), err)
	last, cancel := r.candidate.Term(context.WithoutCancel(ctx))
	defer cancel()

	err = r.commitLast(last)
	return cmp.Or(cause, err)
}

// step does the tasks that are due, and folds the records that come soon.
func (r *round) step(reading, working context.Context) error {
	if err := r.doDueTasks(working); err != nil {
		return err
	}

	pages, readErr := r.sources.poll(reading)
	for _, page := range pages {
		if err := r.foldPage(reading, working, page); err != nil || reading.Err() != nil {
			return err
		}
	}

	r.pending.completeAt = r.sources.completeAt()
	return readErr
}

// foldPage folds the records of a page, unless reading ends first.
func (r *round) foldPage(reading, working context.Context, page sourcePage) error {
	isFinished, err := r.foldInBatches(reading, working, page.topicPartition, page.records, r.batchRecords)
	if !isFinished {
		return err
	}

	if at := &r.position.Sources[page.topic].Partitions[page.partition]; page.next > at.Next {
		at.MoveTo(page.next)
		r.pending.hasMoved = true
	}
	return nil
}

// foldInBatches folds records of a partition, so many at a time, and moves the position past each batch.
func (r *round) foldInBatches(reading, working context.Context, from topicPartition, records []*Record, size int) (isFinished bool, _ error) {
	for batch := range slices.Chunk(records, size) {
		// The function may change the record.
		last := projection.Identify(batch[len(batch)-1])

		outcome, err := r.foldBatch(reading, working, batch)
		switch outcome {
		case batchUnfinished:
			return false, err

		case batchSplit:
			if isFinished, err := r.foldInBatches(reading, working, from, batch, 1); !isFinished {
				return false, err
			}

		case batchFinished:
			r.position.Sources[from.topic].Partitions[from.partition].Add(last)
			r.pending.records += len(batch)
			r.pending.hasMoved = true
		}

		if err := r.commitIfDue(working); err != nil {
			return false, err
		}
	}
	return true, nil
}

// batchOutcome is how the attempts at a batch have ended.
type batchOutcome int

const (
	// batchUnfinished has changed nothing, since reading has ended or something has failed.
	batchUnfinished batchOutcome = iota
	// batchSplit has failed for good and changed nothing. Its records are to be folded one at a time.
	batchSplit
	// batchFinished is folded, or is one record that has become a dead letter.
	batchFinished
)

// foldBatch makes attempts at a batch. Only one that is unfinished may have an error.
func (r *round) foldBatch(reading, working context.Context, batch []*Record) (batchOutcome, error) {
	task := dispatch.Task{Context: working, Records: batch}

	for reading.Err() == nil {
		result := r.handling.handle(&task)
		if result.Await != nil {
			result = result.Await()
		}

		switch {
		case !result.Again:
			return batchFinished, nil
		case result.Wait == dispatch.Never:
			return batchUnfinished, cmp.Or(context.Cause(working), ErrClosed)
		}

		task.State = result.State
		if err := r.wait(reading, working, max(result.Wait, r.pauseLeft())); err != nil {
			return batchUnfinished, err
		}
		if result.Split {
			return batchSplit, nil
		}
	}
	return batchUnfinished, nil
}

// pauseLeft returns how long to wait before the next look at a [Control] that is paused, or else 0.
func (r *round) pauseLeft() time.Duration {
	if r.config.control.isPaused() {
		return pausePoll
	}
	return 0
}

// wait lets some time pass between two attempts. The earlier records are committed meanwhile.
func (r *round) wait(reading, working context.Context, pause time.Duration) error {
	for end := time.Now().Add(pause); ; {
		if err := r.doDueTasks(working); err != nil {
			return err
		}

		left := time.Until(end)
		if left <= 0 || !timeutil.Sleep(reading, min(left, exactInterval)) {
			return nil
		}
	}
}

// doDueTasks does all that goes by the clock. It runs between two attempts.
func (r *round) doDueTasks(ctx context.Context) error {
	period := r.config.projection.period
	if period > 0 && time.Since(r.schedule.calledPeriodic) >= period && !r.config.control.isPaused() {
		r.schedule.calledPeriodic = time.Now()
		if err := r.callPeriodic(ctx); err != nil {
			return stopError{fmt.Errorf("the function of Periodically: %w", err)}
		}
	}

	if err := r.commitIfDue(ctx); err != nil {
		return err
	}
	if time.Since(r.copiedAt) >= copyInterval {
		r.copyToGroup(ctx)
	}

	if time.Since(r.schedule.reported) >= time.Second {
		r.reportIdle()
	}
	if time.Since(r.schedule.lookedAround) >= growthInterval {
		return r.lookAround(ctx)
	}
	return nil
}

// callPeriodic calls the function of Periodically, with the same guards as that for a record.
func (r *round) callPeriodic(ctx context.Context) error {
	caller := &runner{client: r.client, config: r.config}
	caller.handler = func(ctx context.Context, _ []*Record) error { return r.periodic(ctx) }

	err := r.collect(ctx, source{}, nil, func(tx *transaction) error { return caller.call(tx.into(ctx), nil) })
	return unlessEnded(ctx, err)
}

// lookAround finds new partitions of the sources, and what others have done to the table.
func (r *round) lookAround(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	defer func() { r.schedule.lookedAround = time.Now() }()

	before := r.maxPositionBytes()
	r.sources.grow(ctx)
	r.attempt.maxRowBytes -= r.maxPositionBytes() - before

	if _, err := r.describeTable(ctx); errors.As(err, new(unfitTableError)) {
		return errTableChanged
	}
	if time.Since(r.schedule.committed) < growthInterval {
		// Each commit finds that out.
		return nil
	}

	end, err := r.tableEnd(ctx)
	if err == nil && end != r.end || errors.Is(err, ErrUnknownTopic) {
		return errTableChanged
	}
	return nil
}

// reportIdle tells the hook and the status how the round stands between two commits.
func (r *round) reportIdle() {
	if outage := cmp.Or(r.sources.outage(), r.handling.forwards.problem(r.client.config.longWait)); outage != nil {
		r.problem.Store(&outage)
	} else {
		r.problem.Store(nil)
	}

	if !r.hasOutput() && r.pending.completeAt.After(r.completeAt) {
		r.completeAt = r.pending.completeAt
	}
	r.report(ProjectionEvent{})
}

// report completes an event, and gives it to the hook.
func (r *round) report(event ProjectionEvent) {
	r.schedule.reported = time.Now()

	if hook := r.client.config.hooks.Projected; hook != nil {
		event.Table = r.table
		event.Rows = r.position.Rows
		event.CompleteAt = r.completeAt
		hook(event)
	}
}
