package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/rules"
)

// The progress is committed after each batch, so a crash repeats at most one.
const (
	batchLetters = 500
	batchBytes   = 4 << 20
)

// Letter is a dead letter on its way back.
type Letter struct {
	Offset int64       // in the dead-letter topic
	Record *kgo.Record // for Cluster.Write
	Topic  string      // that errors name, if it is not that of Record
	Bytes  int         // about what the record takes
}

// Outcome is what has become of a write.
type Outcome int

const (
	// Written is a record that was acknowledged.
	Written Outcome = iota
	// Rejected is one that its topic does not take, or that was in a batch with such a record.
	Rejected
	// Unavailable is one that was not written for a reason that may pass.
	Unavailable
	// Unknown is one that may have been written.
	Unknown
)

// Result is the outcome of a record, with the reason unless it is Written.
type Result struct {
	Outcome Outcome
	Err     error
}

// SendError is the first letter of a partition that was not acknowledged.
type SendError struct {
	Partition int32
	Letter
	Result
}

// Error names the letter, its topic and the reason.
func (e *SendError) Error() string {
	place := rules.Place(&kgo.Record{Partition: e.Partition, Offset: e.Offset})
	return fmt.Sprintf("%s, for topic %q: %v", place, cmp.Or(e.Topic, e.Record.Topic), e.Err)
}

// Unwrap gives the reason.
func (e *SendError) Unwrap() error { return e.Err }

// Cluster is how the holder of a [Lock] reaches the brokers.
type Cluster interface {
	// CheckLock is [Lock.Check].
	CheckLock(ctx context.Context) error
	// Write produces records, and returns the result of each.
	Write(ctx context.Context, records []*kgo.Record) []Result
	// Commit is [Lock.Commit].
	Commit(ctx context.Context, offsets map[int32]Offset) error
}

// Tally is what a run has sent.
type Tally struct {
	Sent atomic.Int64 // acknowledged; it may be read during the run
	// Repeats counts the records that were written, or may have been, and that the progress does not
	// include because of an error. The next run sends them again.
	Repeats int64
}

// Run is one redrive of a dead-letter topic.
type Run struct {
	Cluster   Cluster
	Selection Selection
	Tally     *Tally
	// Resends says that the run moves the Resend of each partition, which it has begun.
	Resends bool
}

// Sender sends the letters of one partition in batches, and commits the progress after each. It is
// given them in the order of their offsets, and is of no use after an error.
type Sender struct {
	run       Run
	partition int32
	progress  Progress // as it was before the run
	committed Progress // as it is now
	left      int64    // the first letter that the run leaves to another selection
	sent      int      // the letters that were acknowledged

	batch []Letter
	bytes int
}

// Sender begins a partition.
func (r Run) Sender(partition int32, progress Progress) *Sender {
	return &Sender{run: r, partition: partition, progress: progress, committed: progress, left: math.MaxInt64}
}

// Committed returns the partition's progress as it was last stored.
func (s *Sender) Committed() Progress { return s.committed }

// Leave notes a letter that is not selected and may not have been sent.
func (s *Sender) Leave(offset int64) { s.left = min(s.left, offset) }

// Add puts a letter into the batch, and sends that if it is full.
func (s *Sender) Add(ctx context.Context, letter Letter) error {
	s.batch = append(s.batch, letter)
	s.bytes += letter.Bytes

	if len(s.batch) < s.batchLimit() && s.bytes < batchBytes {
		return nil
	}
	return s.Flush(ctx, letter.Offset+1)
}

// AddLast puts a letter into the batch and sends that, so no later letter is written if it fails.
func (s *Sender) AddLast(ctx context.Context, letter Letter) error {
	s.batch = append(s.batch, letter)
	return s.Flush(ctx, letter.Offset+1)
}

// batchLimit returns the most letters of the next batch. The first goes alone, and batches double from
// there. So a run that begins at a rejected letter writes nothing, and Progress.Ahead does not grow.
func (s *Sender) batchLimit() int { return min(max(s.sent, 1), batchLetters) }

// Flush sends the batch, which has the selected letters before until, and commits what was
// acknowledged. Once it has begun to write, the end of ctx does not stop it. If a letter has failed,
// the error has a *SendError.
func (s *Sender) Flush(ctx context.Context, until int64) error {
	batch := s.batch
	s.batch, s.bytes = nil, 0

	if err := s.run.Cluster.CheckLock(ctx); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx)

	results := s.write(ctx, batch)
	if len(batch) > 1 {
		s.findRejected(ctx, batch, results)
	}

	done := summarize(s.partition, batch, results)
	s.sent += done.written
	s.run.Tally.Sent.Add(int64(done.written))
	s.run.Tally.Repeats += int64(done.unknown)

	if done.failure == nil {
		return s.store(ctx, until, done)
	}
	return errors.Join(done.failure, s.store(ctx, done.failure.Offset, done))
}

func (s *Sender) write(ctx context.Context, letters []Letter) []Result {
	if len(letters) == 0 {
		return nil
	}

	records := make([]*kgo.Record, len(letters))
	for i, letter := range letters {
		records[i] = letter.Record
	}
	return s.run.Cluster.Write(ctx, records)
}

// findRejected sends the rejected letters of a batch again, one at a time, until one fails. A broker
// rejects a partition's records together, so only that tells which is at fault. It updates results.
func (s *Sender) findRejected(ctx context.Context, batch []Letter, results []Result) {
	for i := range batch {
		if results[i].Outcome == Rejected {
			results[i] = s.write(ctx, batch[i:i+1])[0]
		}
		if results[i].Outcome != Written {
			return
		}
	}
}

// batchSummary is what has become of a batch.
type batchSummary struct {
	written, unknown int
	failure          *SendError // of the first letter that is not Written, or nil
	ahead            []int64    // the letters after that one which are Written
}

func summarize(partition int32, batch []Letter, results []Result) (done batchSummary) {
	first := slices.IndexFunc(results, func(r Result) bool { return r.Outcome != Written })
	if first < 0 {
		return batchSummary{written: len(batch)}
	}

	done.written = first
	done.failure = &SendError{Partition: partition, Letter: batch[first], Result: results[first]}
	for i := first; i < len(batch); i++ {
		switch results[i].Outcome {
		case Written:
			done.written++
			done.ahead = append(done.ahead, batch[i].Offset)
		case Unknown:
			done.unknown++
		}
	}
	return done
}

// store commits that the selected letters before until are sent, and those that a batch has written
// ahead. What it cannot commit counts as repeats.
func (s *Sender) store(ctx context.Context, until int64, done batchSummary) error {
	next := s.progress.After(s.run.Selection, until, s.left)
	if s.run.Resends {
		next.Resend.Next = max(next.Resend.Next, until)
	}

	var repeats int
	var err error
	if len(done.ahead) == 0 {
		err = s.commit(ctx, next)
	} else {
		repeats, err = s.commitWithAhead(ctx, next, done.ahead)
	}

	switch {
	case err != nil:
		repeats = done.written
	case s.run.Resends:
		// The same command goes on at until, whatever was sent beyond that.
		repeats = len(done.ahead)
	}
	s.run.Tally.Repeats += int64(repeats)
	return err
}

// commitWithAhead commits a progress with letters beyond it, and returns how many it had to leave out.
func (s *Sender) commitWithAhead(ctx context.Context, next Progress, ahead []int64) (omitted int, _ error) {
	err := s.commit(ctx, next.withAhead(s.run.Selection, ahead))
	if errors.Is(err, kerr.OffsetMetadataTooLarge) {
		// Long selections or a low offset.metadata.max.bytes leave no room for the offsets.
		return len(ahead), s.commit(ctx, next)
	}
	return 0, err
}

func (s *Sender) commit(ctx context.Context, p Progress) error {
	err := s.run.Cluster.Commit(ctx, map[int32]Offset{s.partition: {At: p.Offset, Metadata: p.Metadata()}})
	if err != nil {
		return err
	}

	s.committed = p
	return nil
}
