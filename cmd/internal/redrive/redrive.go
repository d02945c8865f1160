// Package redrive writes the records of a dead-letter topic back to where they came from.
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

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/deadletter"
)

// maxErrors bounds the different error messages in a plan. They may hold an ID of each record.
const maxErrors = 1000

// OtherErrors stands in a plan for the messages beyond that bound.
const OtherErrors = "(other errors)"

// Options say what a job sends, and where.
type Options struct {
	Topic        string // of the dead letters
	To           string // in place of the topic in each record's header
	ToRetryTopic bool   // in place of that topic, the first retry topic of the failed group
	Selection    deadletter.Selection
	Limit        int64 // of the records to send; 0 is none
	StartOver    bool  // forget what has been sent
	// Timeout limits each wait for the cluster.
	Timeout time.Duration
}

// Job is one run over a dead-letter topic.
type Job struct {
	Options
	client     *client.Client
	topicID    [16]byte
	partitions []partition
	stored     map[int32]deadletter.Offset // what the group had at Open
	lock       *deadletter.Lock            // held during Send
	targets    map[string]target
}

// partition is what a job knew of a partition when it began.
type partition struct {
	number   int32
	end      int64
	progress deadletter.Progress
}

// Open looks up the topic's ends and its progress. The client must write a record to the partition
// that the record names, and choose one for partition -1.
func Open(ctx context.Context, c *client.Client, o Options) (*Job, error) {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	topics, err := c.Admin().Kadm().ListTopicsWithInternal(ctx, o.Topic)
	if err = cmp.Or(err, topics.Error()); err != nil {
		return nil, client.Typed(err)
	}
	j := &Job{Options: o, client: c, topicID: topics[o.Topic].ID, targets: map[string]target{}}
	starts, err := c.Offsets(ctx, o.Topic, client.Start())
	if err != nil {
		return nil, err
	}
	// The progress is read before the ends, so that no other run can have taken it beyond them.
	if j.stored, err = j.fetch(ctx); err != nil {
		return nil, err
	}
	ends, err := c.Offsets(ctx, o.Topic, client.End())
	if err != nil {
		return nil, err
	}
	for _, number := range slices.Sorted(maps.Keys(ends)) {
		p := partition{number: number, end: ends[number]}
		if stored, ok := j.stored[number]; ok && !o.StartOver {
			if p.progress, err = deadletter.ParseProgress(stored.At, stored.Metadata); err != nil || stored.At > p.end {
				return nil, fmt.Errorf("group %q, partition %d: %w", deadletter.Group(o.Topic), number, ErrBadProgress)
			}
		}
		p.progress.Offset = max(p.progress.Offset, starts[number])
		j.partitions = append(j.partitions, p)
	}
	return j, nil
}

// Left returns how many letters of the selected group may not have been sent. It reads none.
func (j *Job) Left() (letters int64) {
	for _, p := range j.partitions {
		letters += p.progress.Left(j.Selection.Group, p.end)
	}
	return letters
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
}

// Row counts the dead letters that have the same origin and error.
type Row struct {
	Topic   string `json:"topic"`
	Group   string `json:"group"`
	Error   string `json:"error"`
	To      string `json:"to"`
	Records int64  `json:"records"`
}

// Plan reads the dead letters that have not been sent, and changes nothing.
func (j *Job) Plan(ctx context.Context) (*Plan, error) {
	selected, err := compile(j.Selection)
	if err != nil {
		return nil, err
	}
	plan, rows := &Plan{}, map[Row]int64{}
	for _, p := range j.partitions {
		err := j.scan(ctx, p, selected, func(r *client.Record, taken bool) error {
			if !taken || j.Limit > 0 && plan.Records == j.Limit {
				plan.NotSelected++
				return nil
			}
			plan.Records++
			row := Row{Topic: rules.LetterHeader(r, client.HeaderErrorTopic), Group: rules.LetterHeader(r, client.HeaderErrorGroup), Error: rules.LetterHeader(r, client.HeaderErrorMessage)}
			if row.To, _ = j.rule().Destination(r); rows[row] == 0 && len(rows) >= maxErrors {
				row.Error = OtherErrors
			}
			rows[row]++
			var unroutable *rules.UnroutableError
			if _, _, err := j.route(ctx, r); !errors.As(err, &unroutable) {
				return err
			}
			plan.Unroutable++
			plan.FirstUnroutable = cmp.Or(plan.FirstUnroutable, unroutable)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	for row, records := range rows {
		row.Records = records
		plan.Rows = append(plan.Rows, row)
	}
	slices.SortFunc(plan.Rows, func(a, b Row) int {
		return cmp.Or(cmp.Compare(b.Records, a.Records), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Group, b.Group), cmp.Compare(a.Error, b.Error))
	})
	plan.Failures, plan.FirstFailure = selected.Failures, selected.FirstFailure
	plan.OnlyInHeaders = selected.OnlyInHeaders
	return plan, nil
}

// scan visits the dead letters of a partition that no earlier run has sent, and tells of each
// whether it is selected.
func (j *Job) scan(ctx context.Context, p partition, selected *matcher, visit func(r *client.Record, taken bool) error) error {
	earlier := make([]*matcher, len(p.progress.Passes))
	for i, pass := range p.progress.Passes {
		m, err := compile(pass.Selection)
		if err != nil {
			return fmt.Errorf("group %q, partition %d: %w: %w", deadletter.Group(j.Topic), p.number, ErrBadProgress, err)
		}
		earlier[i] = m
	}

	return j.read(ctx, p, func(r *client.Record) error {
		sent, err := wasSent(r, p.progress, earlier)
		if sent || err != nil {
			return err
		}

		taken, err := selected.takes(r)
		if err != nil {
			return err
		}
		return visit(r, taken)
	})
}

// wasSent reports whether an earlier run has sent a dead letter. earlier has the matcher of each pass.
func wasSent(r *client.Record, progress deadletter.Progress, earlier []*matcher) (bool, error) {
	for i, pass := range progress.Passes {
		if r.Offset >= pass.Until {
			continue
		}
		sent, err := earlier[i].takes(r)
		if sent || err != nil {
			return sent, err
		}
	}
	return progress.SentAhead(r.Offset), nil
}

// read visits the records from a partition's committed offset to the end that Open saw.
func (j *Job) read(ctx context.Context, p partition, visit func(*client.Record) error) error {
	if p.progress.Offset >= p.end {
		return nil
	}
	// The subscription would wait for ever for a partition without a leader.
	reading, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	late := fmt.Errorf("no record of topic %q partition %d came within %v: %w", j.Topic, p.number, j.Timeout, context.DeadlineExceeded)
	silence := time.AfterFunc(j.Timeout, func() { cancel(late) })
	defer silence.Stop()
	sub, err := j.client.Subscribe(reading, client.Topics(j.Topic), client.Partitions(p.number),
		client.From(client.At(p.progress.Offset)), client.Until(client.At(p.end)))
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
