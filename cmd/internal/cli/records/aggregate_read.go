package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/progress"
	"github.com/millrace/millrace/cmd/internal/cli/app/watch"
	"github.com/millrace/millrace/internal/aggregate"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/logreader"
	"github.com/millrace/millrace/internal/ops/scan"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/recordfilter"
	"github.com/millrace/millrace/internal/search"
)

// run reads the topics once, and prints the rows if they are complete.
func (o *aggregateOptions) run(ctx context.Context) error {
	limited, done := o.app.Limit(ctx)
	defer done()
	c, err := o.app.Open(limited)
	if err != nil {
		return err
	}
	defer c.Close()

	counting := o.newCounting(c)
	if err := counting.catchUp(ctx, limited); err != nil {
		return o.endWith(err)
	}
	return o.print(counting.Count, o.showOnce)
}

// runAndFollow reads what is new and prints the rows, again and again. After a failure that may pass, it shows
// the error in place of the rows, and goes on from where it has stopped.
func (o *aggregateOptions) runAndFollow(ctx context.Context, cmd *cobra.Command) error {
	rounds, endRounds := context.WithCancel(ctx)
	defer endRounds()

	watcher := watch.New(o.app, cmd, o.interval)
	showRound := func(write func(io.Writer) error) error {
		watcher.Stream(write)
		return nil
	}

	var counting *counting
	var final error
	err := watcher.Request(rounds, func(limited context.Context, c *client.Client) error {
		if counting == nil {
			counting = o.newCounting(c)
		}

		err := counting.catchUp(rounds, limited)
		if counting.isBroken {
			final = err
			endRounds()
		}
		if err != nil {
			return err
		}
		return o.print(counting.Count, showRound)
	})

	if final != nil && ctx.Err() == nil {
		return o.endWith(final)
	}
	return err
}

// explainTermination replaces the error of a count that SIGTERM has ended, as from timeout(1).
func explainTermination(ctx context.Context, err error) error {
	wasCutShort := errors.Is(err, app.ErrTerminated) || errors.Is(err, context.Canceled)
	if !wasCutShort || !errors.Is(context.Cause(ctx), app.ErrTerminated) {
		return err
	}
	return app.Advise(errors.New("aggregate was terminated before it had counted all records"), "run it again, and give it more time")
}

// incompleteError says that some records have not been counted.
type incompleteError struct{ error }

// Unwrap returns the error with its hint.
func (e incompleteError) Unwrap() error { return e.error }

// endWith gives an incomplete count the exit code of an incomplete search.
func (o *aggregateOptions) endWith(err error) error {
	if !errors.As(err, new(incompleteError)) {
		return err
	}
	o.app.PrintError(codeIncomplete, app.OneLine(err), o.app.HintFor(err))
	return &app.Silent{Code: app.ExitUnreachable}
}

// counting is a count with its progress in the topics.
type counting struct {
	*search.Count
	app     *app.App
	cluster ops.Transport
	// showsProgress has a long read say how many partitions are left.
	showsProgress bool

	topicIDs  map[string][16]byte // of the topics that have been read
	positions scan.Positions
	// isBroken says that further reading cannot make the rows right.
	isBroken bool
}

func (o *aggregateOptions) newCounting(c *client.Client) *counting {
	return &counting{
		Count:         search.NewCount(*o.query, o.aggregate, searchCodec(o.app, c, o.raw, o.otherRegistry)),
		app:           o.app,
		cluster:       ops.KgoTransport(c.Kgo()),
		showsProgress: o.app.ErrTerminal && !o.follow,
		topicIDs:      map[string][16]byte{},
		positions:     scan.Positions{},
	}
}

// catchUp counts the records that the topics have now, and that have not been counted. limited bounds the
// lookup of the topics.
func (c *counting) catchUp(ctx, limited context.Context) error {
	all, err := logreader.ListTopics(limited, c.cluster)
	if err != nil {
		return fmt.Errorf("list the topics: %w", client.Typed(err))
	}
	topics, err := c.selectTopics(all)
	if err != nil {
		c.isBroken = true
		return err
	}

	var report scan.Coverage
	var failure error
	reading := scan.Scan{Cluster: c.cluster, Since: c.Since, Timeout: c.app.Timeout, Report: &report, AwaitTransactions: true, Positions: c.positions}
	reading.Visit = func(r *client.Record) error {
		failure = c.visit(ctx, r)
		return failure
	}
	if c.showsProgress {
		reading.Progress = progress.New(c.app, "counting", "left").Left
	}
	reading.Run(ctx, topics)

	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case failure != nil:
		c.isBroken = true
		return explainCountFailure(failure)
	case len(report.Denied()) > 0:
		return c.app.Lacks(kerr.TopicAuthorizationFailed, fmt.Sprintf("Read on topic %q", report.Denied()[0]))
	case len(report.Unfinished()) > 0:
		c.isBroken = slices.ContainsFunc(report.Unfinished(), hasLostRecords)
		return incomplete(report.Unfinished())
	}
	return nil
}

// selectTopics returns the topics that the globs name. It fails if one that has been counted is gone.
func (c *counting) selectTopics(all []logreader.Topic) ([]logreader.Topic, error) {
	var names []string
	byName := map[string]logreader.Topic{}
	for _, t := range all {
		names = append(names, t.Name)
		byName[t.Name] = t
	}

	for name, id := range c.topicIDs {
		if t, exists := byName[name]; !exists || t.ID != id {
			return nil, incomplete([]scan.Unfinished{{Topics: []string{name}, Reason: fmt.Errorf("it was %w", scan.ErrDeleted)}})
		}
	}

	selected, err := app.SelectTopics(c.Globs, names)
	if err != nil {
		return nil, err
	}

	var topics []logreader.Topic
	for _, name := range selected {
		topics = append(topics, byName[name])
		c.topicIDs[name] = byName[name].ID
	}
	return topics, nil
}

// visit counts a record if it matches. It fails at the first one that lacks its schema.
func (c *counting) visit(ctx context.Context, r *client.Record) error {
	isMatch, err := c.Match(ctx, r)
	if isMatch {
		err = c.Add(ctx, r)
	}
	if c.Table.Bytes() > largeTable {
		limitGarbage()
	}

	if err == nil && !c.HasReadAll() {
		return incomplete(c.Unfinished())
	}
	return err
}

const (
	// largeTable is the memory of rows from which the process limits its garbage.
	largeTable = 32 << 20
	// memoryGoal leaves room for the largest table and the responses that are being read.
	memoryGoal = aggregate.MaxBytes + 100<<20
)

// limitGarbage has Go collect before the process outgrows memoryGoal, unless the user has set GOMEMLIMIT. By
// default the garbage may take as much again as the rows.
var limitGarbage = sync.OnceFunc(func() {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(memoryGoal)
	}
})

// hasLostRecords reports whether a topic is unfinished because records of it no longer exist.
func hasLostRecords(u scan.Unfinished) bool {
	return errors.Is(u.Reason, scan.ErrDeleted) || errors.Is(u.Reason, logreader.ErrTruncated)
}

// incomplete returns the error for topics that have not been read to their ends.
func incomplete(unfinished []scan.Unfinished) error {
	var reasons []string
	for _, u := range unfinished {
		reasons = append(reasons, fmt.Sprintf("%s (%s)", strings.Join(u.Topics, ", "), app.OneLine(u.Reason)))
	}

	err := errors.New("not all records could be counted in " + strings.Join(reasons, "; "))
	return incompleteError{app.Advise(err, incompleteHint(unfinished[0])).Named(codeIncomplete)}
}

// incompleteHint says what to do about an unfinished topic.
func incompleteHint(u scan.Unfinished) string {
	switch {
	case hasLostRecords(u):
		return "count again for what is there now; if retention keeps deleting, give --since"
	case errors.Is(u.Reason, scan.ErrOpenTransaction):
		return "wait longer with --timeout, or see whose it is: millrace txn list"
	case errors.Is(u.Reason, schemas.ErrNoRegistry):
		return "name the registry with --registry URL, or read the stored bytes with --raw"
	case errors.As(u.Reason, new(*search.SchemaError)):
		return undecodableHint
	}
	return "count again; if that fails too, see: millrace cluster health"
}

// explainCountFailure adds advice to an error at which a count has stopped.
func explainCountFailure(err error) error {
	switch {
	case errors.As(err, new(*aggregate.TooManyGroupsError)):
		return app.Advise(err, "group by fewer fields or longer windows, or count fewer records with --filter or --since")
	case errors.Is(err, recordfilter.ErrTooSlow):
		return app.Advise(err, "make the filter simpler")
	}
	return err
}
