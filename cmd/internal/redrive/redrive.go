// Package redrive writes the records of a dead-letter topic back to where they came from, or gives
// them to the group that failed.
//
// A [Job] reads the topic twice, up to the same end: Plan finds what would be sent and what cannot
// be, and Send sends it. What has been sent is kept in the committed offsets of a group.
package redrive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/deadletter"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/requeue"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/schema/schemacodec"
)

// maxErrors bounds the different error messages in a plan. They may hold an ID of each record.
const maxErrors = 1000

// OtherErrors stands in a plan for the messages beyond that bound.
const OtherErrors = "(other errors)"

// Options say what a job sends, and where.
type Options struct {
	Topic     string // of the dead letters
	To        string // in place of the topic in each record's header
	Selection deadletter.Selection
	Limit     int64 // of the records to send; 0 is none
	StartOver bool  // forget what has been sent
	// Raw has Selection see the stored bytes of keys and values that have a schema.
	Raw bool
	// IncludeSent has List also take the letters that have been sent.
	IncludeSent bool
	// Resend also sends the letters that have been sent. It forgets nothing, since other groups share
	// the progress. It goes on where an interrupted job with the same Selection has stopped.
	Resend bool
	// Failed, if set, is the only group that gets the records. Selection.Group is its name.
	Failed *rules.FailedGroup
	// CopyMissing writes a queue's record to its topic if the original is gone.
	CopyMissing bool
	// Overwrite also writes to compacted and keyed topics, where a record can replace a newer value.
	Overwrite bool
	// Trusted are the topics that get their records even if the letters may be forged.
	Trusted []string
	// Connect opens another client like the job's own, with further options. Without it, the job cannot
	// send a record that fits its topic only when it is compressed.
	Connect func(context.Context, ...client.Option) (*client.Client, error)
	// Timeout limits each wait for the cluster.
	Timeout time.Duration
}

// Job is one run over a dead-letter topic.
type Job struct {
	Options
	client      *client.Client
	compiler    deadletter.Compiler
	topicID     [16]byte
	partitions  []partition
	stored      map[int32]deadletter.Offset // what the group had at Open
	lock        *deadletter.Lock            // held during Send
	compressing *client.Client              // opened during Send, for the first record that is too large
	targets     map[string]target
	routes      deadletter.Routes
	// newRetryTopics are those that Send has to create, each with its source.
	newRetryTopics map[string]string
}

// partition is what a job knew of a partition when it began.
type partition struct {
	number     int32
	start, end int64
	progress   deadletter.Progress
}

// Open looks up the topic's ends and its progress. The client must write a record to the partition
// that the record names, and choose one for partition -1.
func Open(ctx context.Context, c *client.Client, o Options) (*Job, error) {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	response, err := ops.MetadataQuery{Topics: []string{o.Topic}}.AskCached(ctx, c.Kgo())
	if err != nil {
		return nil, client.Typed(err)
	}
	topic, has := ops.TopicsByName(response)[o.Topic]
	if !has {
		return nil, ops.ErrOmitted
	}
	if topic.ErrorCode != 0 {
		return nil, client.Typed(kerr.ErrorForCode(topic.ErrorCode))
	}

	j := &Job{Options: o, client: c, topicID: topic.TopicID, targets: map[string]target{}, newRetryTopics: map[string]string{}}
	registry := schemaclient.OverKafka(c.Kgo()).Waiting(isRetryable).Within(o.Timeout)
	j.compiler.Codec = schemacodec.Codec{Registry: registry, Cache: new(schemacodec.Cache)}
	j.routes = deadletter.Routes{MayBeForged: j.mayBeForged, Trusted: append([]string{o.To}, o.Trusted...)}

	starts, err := c.Offsets(ctx, o.Topic, client.Start())
	if err != nil {
		return nil, err
	}
	// The progress is read before the ends, so that no other run can have taken it beyond them.
	progress, err := j.loadProgress(ctx)
	if err != nil {
		return nil, err
	}
	ends, err := c.Offsets(ctx, o.Topic, client.End())
	if err != nil {
		return nil, err
	}

	for _, number := range slices.Sorted(maps.Keys(ends)) {
		span, err := deadletter.NewSpan(o.Topic, number, progress[number], starts[number], ends[number])
		if err != nil {
			return nil, err
		}
		if o.Resend {
			span.Progress = span.Progress.BeginResend(o.Selection)
		}
		j.partitions = append(j.partitions, partition{number: number, start: starts[number], end: span.End, progress: span.Progress})
	}
	return j, nil
}

func isRetryable(err error) bool { return client.Retryable(client.Typed(err)) }

// Resumes reports whether the job leaves out letters that an interrupted Resend has sent.
func (j *Job) Resumes() bool {
	return j.Resend && slices.ContainsFunc(j.partitions, func(p partition) bool { return p.progress.Resend.Next > 0 })
}

// loadProgress sets stored, and returns the progress on which the job builds.
func (j *Job) loadProgress(ctx context.Context) (_ map[int32]deadletter.Progress, err error) {
	j.stored, err = j.fetch(ctx, rules.RedriveGroup(j.Topic))
	if err != nil {
		return nil, err
	}
	if j.StartOver {
		return nil, nil
	}

	fetch := func(group string) (map[int32]deadletter.Offset, error) { return j.fetch(ctx, group) }
	return deadletter.Load(j.Topic, j.stored, fetch)
}

// Plan is what a job would do.
type Plan struct {
	Records     int64 // to send
	NotSelected int64 // that stay for a later run
	Rows        []Row // those to send, the most frequent first
	// Unroutable counts those of Records that cannot be sent.
	Unroutable      int64
	FirstUnroutable *rules.UnroutableError
	// Failures counts those of NotSelected on which the filter failed.
	Failures     int
	FirstFailure error
	// OnlyInHeaders counts those of NotSelected in which Grep has a match only in a header.
	OnlyInHeaders int
	// Check tells of those of a queue's Records whose originals are gone.
	deadletter.Check
}

// Row counts the dead letters that have the same origin and error.
type Row struct {
	Topic   string `json:"topic"`
	Group   string `json:"group"`
	Error   string `json:"error"`
	To      string `json:"to"`
	Records int64  `json:"records"`
}

// Plan reads the dead letters that have not been sent, and changes nothing in the cluster.
func (j *Job) Plan(ctx context.Context) (*Plan, error) {
	selected, err := j.compileOwn()
	if err != nil {
		return nil, err
	}

	plan, rows := &Plan{}, map[Row]int64{}
	check := queueCheck{job: j}
	repeats := originSet{}
	err = j.scanAll(ctx, selected, func(r *client.Record, state letterState) error {
		if j.isRepeat(repeats, r, state) {
			return nil
		}
		if state == notSelected || j.atLimit(plan.Records) {
			if j.concerns(r) {
				plan.NotSelected++
			}
			return nil
		}

		plan.Records++
		j.addToRows(rows, r)
		if j.toQueue() {
			return check.add(ctx, r)
		}
		_, _, err := j.route(ctx, r)
		return plan.addUnroutable(err)
	})
	if err != nil {
		return nil, err
	}
	if err := check.flush(ctx); err != nil {
		return nil, err
	}

	// Only a selection that needs it is stored as decoded.
	j.Selection.Decoded = selected.HasDecoded

	plan.Check = check.found
	plan.Rows = sortedRows(rows)
	plan.noteFilter(selected)
	return plan, nil
}

// compileOwn compiles the job's selection for a first look at the letters.
func (j *Job) compileOwn() (*deadletter.Matcher, error) {
	s := j.Selection
	s.Decoded = !j.Raw
	return j.compiler.Compile(s)
}

// atLimit reports whether a job that has taken so many letters takes no more.
func (j *Job) atLimit(taken int64) bool { return j.Limit > 0 && taken == j.Limit }

// noteFilter records what a finished scan has seen of the letters that its selection left out.
func (p *Plan) noteFilter(selected *deadletter.Matcher) {
	p.Failures = selected.Failures
	p.FirstFailure = selected.FirstFailure
	p.OnlyInHeaders = selected.OnlyInHeaders
}

// concerns reports whether a letter is among those of which the job chooses. A group's job has nothing
// to say of other groups' letters.
func (j *Job) concerns(r *client.Record) bool {
	return j.Failed == nil || rules.LetterHeader(r, client.HeaderErrorGroup) == j.Failed.Name
}

// addUnroutable counts a letter for which err says that it has nowhere to go. It returns any other error.
func (p *Plan) addUnroutable(err error) error {
	unroutable, ok := errors.AsType[*rules.UnroutableError](err)
	if !ok {
		return err
	}

	p.Unroutable++
	p.FirstUnroutable = cmp.Or(p.FirstUnroutable, unroutable)
	return nil
}

// addToRows counts a letter in the row of its origin and error.
func (j *Job) addToRows(rows map[Row]int64, r *client.Record) {
	row := Row{
		Topic: rules.OriginOf(r).Topic,
		Group: rules.LetterHeader(r, client.HeaderErrorGroup),
		Error: rules.LetterHeader(r, client.HeaderErrorMessage),
	}
	if !j.toQueue() {
		row.To, _ = j.rule().Destination(r)
	}
	if rows[row] == 0 && len(rows) >= maxErrors {
		row.Error = OtherErrors
	}
	rows[row]++
}

// sortedRows returns the rows with their counts, the most frequent first.
func sortedRows(counts map[Row]int64) (rows []Row) {
	for row, records := range counts {
		row.Records = records
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b Row) int {
		return cmp.Or(cmp.Compare(b.Records, a.Records), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Group, b.Group), cmp.Compare(a.Error, b.Error))
	})
	return rows
}

// letterState is what a job makes of a letter that it visits.
type letterState int

const (
	notSelected letterState = iota // and not sent
	selectedUnsent
	selectedAgain // an earlier run has sent it
)

// originSet has the records of the letters that a run has selected.
type originSet map[requeue.Original]bool

// isRepeat notes a letter's record, and reports whether the run has selected that before. A record has a
// letter for each time that it has failed, and a job with Resend sends it once.
func (j *Job) isRepeat(seen originSet, r *client.Record, state letterState) bool {
	if !j.Resend || state == notSelected {
		return false
	}
	original, err := requeue.OriginalOf(r)
	if err != nil {
		return false
	}

	repeat := seen[original]
	seen[original] = true
	return repeat
}

// scanAll is scan for each partition in turn.
func (j *Job) scanAll(ctx context.Context, selected *deadletter.Matcher, visit func(*client.Record, letterState) error) error {
	for _, p := range j.partitions {
		if err := j.scan(ctx, p, selected, visit); err != nil {
			return err
		}
	}
	return nil
}

// scan visits the dead letters of a partition that no earlier run has sent, and tells of each
// whether it is selected. From takesSentFrom on it also visits the selected ones that were sent.
func (j *Job) scan(ctx context.Context, p partition, selected *deadletter.Matcher, visit func(*client.Record, letterState) error) error {
	history := j.compiler.History(p.progress)
	sentFrom := j.takesSentFrom(p)
	from := min(p.progress.Offset, sentFrom)

	return j.read(ctx, p, from, func(r *client.Record) error {
		state, err := history.StateOf(ctx, r)
		if err != nil {
			return err
		}
		sent := state == deadletter.Redriven
		if sent && r.Offset < sentFrom {
			return nil
		}

		taken, err := selected.Takes(ctx, r)
		switch {
		case err != nil:
			return err
		case taken && sent:
			return visit(r, selectedAgain)
		case taken:
			return visit(r, selectedUnsent)
		case sent:
			return nil
		}
		return visit(r, notSelected)
	})
}

// takesSentFrom returns the offset from which the job also takes letters that have been sent.
func (j *Job) takesSentFrom(p partition) int64 {
	switch {
	case j.Resend:
		return max(p.start, p.progress.Resend.Next)
	case j.IncludeSent:
		return p.start
	}
	return p.end
}

// read visits the records of a partition from an offset to the end that Open saw.
func (j *Job) read(ctx context.Context, p partition, from int64, visit func(*client.Record) error) error {
	if from >= p.end {
		return nil
	}
	// The subscription would wait for ever for a partition without a leader.
	reading, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	late := fmt.Errorf("no record of topic %q partition %d came within %v: %w", j.Topic, p.number, j.Timeout, context.DeadlineExceeded)
	silence := time.AfterFunc(j.Timeout, func() { cancel(late) })
	defer silence.Stop()
	sub, err := j.client.Subscribe(reading, client.Topics(j.Topic), client.Partitions(p.number),
		client.From(client.At(from)), client.Until(client.At(p.end)))
	if err != nil {
		return cmp.Or(context.Cause(reading), err)
	}
	defer sub.Close()
	for r, err := range sub.Records(reading) {
		if err != nil {
			return err
		}
		silence.Stop()
		if err := visit(r); err != nil {
			return err
		}
		silence.Reset(j.Timeout)
	}
	return nil
}
