package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/redrive"
	"github.com/millrace/millrace/internal/deadletter"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/rules"
)

const redriveHelp = `Write the records of a dead-letter topic back to the topic and partition in their
headers, with their own key, value and headers. It reads up to the end that it sees when
it starts, and sends nothing if a selected record has nowhere to go.

Every group that reads the original topic gets such a record again. To reach only the queue,
handler or webhook that failed, use group redrive.

It refuses to write to a compacted or keyed topic, where the old record would replace a
newer value of its key, unless you give --overwrite.

The dead letters stay. The group millrace-redrive.TOPIC remembers which were sent, so that
a later run sends only the others: the new ones, and those that were not selected.

--grep and --filter see a dead letter as consume does, with its error in
headers["` + client.HeaderErrorMessage + `"].`

const overwriteUsage = "also write to a compacted or keyed topic, over newer values"

// addTrustFlag defines --trust, which is no setting, since it must be a decision about the letters at hand.
func addTrustFlag(c *cobra.Command, trusted *[]string) {
	c.Flags().StringArrayVar(trusted, "trust", nil, "write to this `TOPIC` even if the letters may be forged; repeatable")
	app.CommandLineOnly(c, "trust")
}

func addRawLettersFlag(c *cobra.Command, raw *bool) {
	c.Flags().BoolVar(raw, "raw", false, "with --grep or --filter: do not decode what has a schema")
	app.CommandLineOnly(c, "raw")
}

// forgeryAdvice says what to do about letters that may be forged.
func forgeryAdvice(topic string) string {
	return "read the letters; if they are genuine, add --trust " + app.ShellWord(topic) + "; otherwise leave them out with --filter"
}

// redriveRows is how many rows of the summary the text shows.
const redriveRows = 20

type topicRedriveOptions struct {
	app *app.App
	redrive.Options
	selection   selection
	yes, dryRun bool
}

// RedriveOutput is the JSON of topic redrive.
type RedriveOutput struct {
	DryRun        bool          `json:"dry_run"`
	Topic         string        `json:"topic"`
	ProgressGroup string        `json:"progress_group"`
	Selected      int64         `json:"selected"`
	NotSelected   int64         `json:"not_selected"`
	Redriven      int64         `json:"redriven"`
	Summary       []redrive.Row `json:"summary"`
}

// NewRedriveCmd returns millrace topic redrive.
func NewRedriveCmd(a *app.App) *cobra.Command {
	o := topicRedriveOptions{app: a}
	c := &cobra.Command{
		Use:   "redrive TOPIC [--to TOPIC] [-y] [--dry-run]",
		Short: "Write the records of a dead-letter topic back, for every group",
		Long:  redriveHelp,
		Example: `  millrace topic redrive dlq.billing --dry-run
  millrace topic redrive dlq.billing --failed-group billing --to orders.again
  millrace topic redrive dlq.billing --filter 'key == "alice"' -n 10 -y`,
		Args: app.Exactly(1, "the name of a dead-letter topic"),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Topic, o.Timeout = args[0], a.Timeout
			if err := o.check(cmd); err != nil {
				return err
			}
			return o.run(cmd.Context())
		},
	}
	flags := c.Flags()
	flags.StringVar(&o.To, "to", "", "write to this topic instead")
	flags.StringVar(&o.Selection.Group, "failed-group", "", "only records on which this group failed")
	flags.Int64VarP(&o.Limit, "num", "n", 0, "at most this many records")
	flags.BoolVar(&o.StartOver, "start-over", false, "forget which records were redriven before, for all groups")
	flags.BoolVar(&o.Overwrite, "overwrite", false, overwriteUsage)
	flags.BoolVarP(&o.yes, "yes", "y", false, "do not ask")
	flags.BoolVar(&o.dryRun, "dry-run", false, "only show what would be redriven")
	o.selection.addFlags(c)
	addRawLettersFlag(c, &o.Raw)
	addTrustFlag(c, &o.Trusted)
	app.CommandLineOnly(c, "to", "failed-group", "num", "start-over", "overwrite")
	a.CompleteFlag(c, "to", a.CompleteTopics)
	return c
}

func (o *topicRedriveOptions) check(cmd *cobra.Command) error {
	faults := []error{o.selection.compile(o.app.Now)}
	o.selection.noteZones(o.app)
	for _, name := range []string{"to", "failed-group"} {
		if f := cmd.Flag(name); f.Changed && f.Value.String() == "" {
			faults = append(faults, app.Usagef("--%s is empty", name))
		}
	}
	if o.To == o.Topic {
		faults = append(faults, app.Usagef("--to %s is the dead-letter topic itself", o.To))
	}
	if cmd.Flags().Changed("num") && o.Limit < 1 {
		faults = append(faults, app.Usagef("-n %d is less than 1", o.Limit))
	}
	o.Selection = o.selection.stored(o.Selection.Group, o.app.Now())
	return errors.Join(faults...)
}

// stored returns the compiled selection, among the letters of a group, as a redrive's progress keeps it.
func (s *selection) stored(group string, now time.Time) deadletter.Selection {
	stored := deadletter.Selection{Group: group, Grep: s.grep, Filter: s.filter}
	if s.Filter != nil && s.Filter.UsesClock() {
		stored.Now = now.UnixMilli()
	}
	return stored
}

// notePlan tells why a plan has left out records that the user may have wanted.
func (s *selection) notePlan(a *app.App, plan *redrive.Plan) {
	s.Failures, s.FirstFailure = plan.Failures, plan.FirstFailure
	s.OnlyInHeaders = plan.OnlyInHeaders
	s.noteAll(a)
}

// explainUndecodable adds what to do about a letter whose schema cannot be had. It returns any other error
// as it is.
func explainUndecodable(err error) error {
	if errors.Is(err, deadletter.ErrUndecodable) {
		return app.Advise(err, undecodableHint)
	}
	return err
}

func (o *topicRedriveOptions) run(ctx context.Context) error {
	limited, done := o.app.Limit(ctx)
	defer done()
	o.Connect = connectForRedrive(o.app)
	c, err := o.Connect(limited)
	if err != nil {
		return err
	}
	defer c.Close()
	for _, topic := range []string{o.Topic, cmp.Or(o.To, o.Topic)} {
		if _, err := c.Admin().Describe(limited, topic); err != nil {
			return aboutLetterTopic(limited, c, topic, err)
		}
	}
	job, err := redrive.Open(ctx, c, o.Options)
	if err != nil {
		return o.explain(err)
	}
	plan, err := job.Plan(ctx)
	if err != nil {
		return o.explain(explainUndecodable(err))
	}
	o.selection.notePlan(o.app, plan)

	out := RedriveOutput{
		DryRun: o.dryRun, Topic: o.Topic, ProgressGroup: rules.RedriveGroup(o.Topic),
		Selected: plan.Records, NotSelected: plan.NotSelected, Summary: app.OrEmpty(plan.Rows),
	}
	switch {
	case plan.Records == 0:
		return o.app.Print(out, func(w io.Writer) { o.writeNothing(w, plan) })
	case o.dryRun:
		o.noteAudience(plan)
		return errors.Join(o.app.Print(out, func(w io.Writer) {
			writeRedriveRows(w, plan.Rows)
			if plan.Unroutable == 0 {
				fmt.Fprintf(w, "would redrive %s\n", describeRedrive(plan.Records, plan))
			}
		}), o.unroutable(plan))
	case plan.Unroutable > 0:
		return o.unroutable(plan)
	}
	return o.send(ctx, job, plan, out)
}

// aboutLetterTopic says what was meant by the name of a topic that does not exist.
func aboutLetterTopic(ctx context.Context, c *client.Client, name string, err error) error {
	if !errors.Is(err, client.ErrUnknownTopic) {
		return err
	}

	_, noGroup := c.Admin().Groups(ops.Optional(ctx), name)
	if noGroup == nil {
		return app.Advise(err, "that is a group; give it its dead records again with: millrace group redrive "+app.ShellWord(name))
	}
	return app.AboutTopic(ctx, c, name, err, app.HintListTopics)
}

// connectForRedrive returns a function that connects with the partitioner that redrive.Open asks for.
func connectForRedrive(a *app.App) func(context.Context, ...client.Option) (*client.Client, error) {
	own := client.WithKgo(kgo.RetryBackoffFn(func(int) time.Duration { return retryPause }), kgo.RecordPartitioner(inputPartitioner{}))

	return func(ctx context.Context, more ...client.Option) (*client.Client, error) {
		return a.Open(ctx, append([]client.Option{own}, more...)...)
	}
}

func (o *topicRedriveOptions) send(ctx context.Context, job *redrive.Job, plan *redrive.Plan, out RedriveOutput) error {
	if !o.yes {
		writeRedriveRows(o.app.Err, plan.Rows)
	}
	o.noteAudience(plan)
	if o.StartOver && plan.NotSelected > 0 {
		o.app.Notef("--start-over also forgets which of the other letters were redriven, so a later redrive sends them again; " +
			"that of group redrive concerns only one group")
	}
	if err := o.app.Confirm(o.yes, "Redrive "+app.Count(plan.Records, "record")+"?"); err != nil {
		return err
	}

	err := sendPlan(ctx, o.app, job, plan, describeRedrive(plan.Records, plan), func(sent int64) any {
		out.Redriven = sent
		return out
	})
	return o.explain(err)
}

// sendPlan sends what a job has planned, and prints how far it came. whole describes all of the plan,
// and output returns the JSON for a number of records sent.
func sendPlan(ctx context.Context, a *app.App, job *redrive.Job, plan *redrive.Plan, whole string, output func(sent int64) any) error {
	var tally redrive.Tally
	stop := showProgress(a, "redrove", plan.Records, tally.Sent.Load)
	err := job.Send(ctx, &tally)
	stop()

	if tally.Repeats > 0 {
		a.Notef("the next run sends %s again that may have been written", app.Count(tally.Repeats, "record"))
	}

	sent := tally.Sent.Load()
	printErr := a.Print(output(sent), func(w io.Writer) {
		switch {
		case err != nil:
			fmt.Fprintf(w, "redrove %d of %s; %s\n", sent, app.Count(plan.Records, "record"), howToGoOn(job.StartOver, sent, err))
		case sent != plan.Records:
			// Retention or a trim has removed letters since the plan.
			fmt.Fprintf(w, "redrove %d of %s\n", sent, whole)
		default:
			fmt.Fprintf(w, "redrove %s\n", whole)
		}
	})

	if err != nil && ctx.Err() != nil && tally.Repeats == 0 {
		return &app.Silent{Code: app.ExitInterrupted} // the count says the rest
	}
	if printErr != nil {
		return errors.Join(err, printErr)
	}
	return err
}

// howToGoOn tells how to send the rest after a run that has ended early.
func howToGoOn(startOver bool, sent int64, cause error) string {
	if startOver && sent > 0 {
		// The run has forgotten the earlier progress, and the flag would also forget its own.
		return "run the command without --start-over for the rest"
	}

	failed, ofLetter := errors.AsType[*deadletter.SendError](cause)
	if ofLetter && failed.Outcome == deadletter.Rejected {
		return "to send the rest, fix what has rejected the record, or leave it out with --filter"
	}
	return "run the command again for the rest"
}

// describeRedrive is "3 records to topic orders", and what is left.
func describeRedrive(records int64, plan *redrive.Plan) string {
	var topics []string
	for _, row := range plan.Rows {
		if row.To != "" && !slices.Contains(topics, row.To) {
			topics = append(topics, row.To)
		}
	}
	text := app.Count(records, "record")
	if len(topics) == 1 {
		text += " to topic " + app.Escape(topics[0])
	} else if len(topics) > 1 {
		text += " to " + app.Count(len(topics), "topic")
	}
	return text + describeNotSelected(plan)
}

// describeNotSelected is "; 2 are not selected", or empty.
func describeNotSelected(plan *redrive.Plan) string {
	if plan.NotSelected == 0 {
		return ""
	}
	return fmt.Sprintf("; %d %s not selected", plan.NotSelected, app.Plural(plan.NotSelected, "is", "are"))
}

func (o *topicRedriveOptions) writeNothing(w io.Writer, plan *redrive.Plan) {
	switch {
	case plan.NotSelected > 0:
		fmt.Fprintf(w, "nothing to redrive: %s %s not selected\n", app.Count(plan.NotSelected, "record"), app.Plural(plan.NotSelected, "is", "are"))
	case o.StartOver:
		fmt.Fprintf(w, "nothing to redrive: topic %s is empty\n", o.Topic)
	default:
		fmt.Fprintf(w, "nothing to redrive: topic %s has no record that was not redriven\n", o.Topic)
	}
}

func (o *topicRedriveOptions) noteAudience(plan *redrive.Plan) {
	if o.To == "" && plan.Unroutable == 0 {
		o.app.Notef("every group that reads the original topic gets %s again; with group redrive only the failed one does",
			app.Plural(plan.Records, "the record", "these records"))
	}
}

// writeRedriveRows shows the most frequent errors, each cut to about what a line has room for.
func writeRedriveRows(w io.Writer, rows []redrive.Row) {
	shown, topics, groups := rows[:min(len(rows), redriveRows)], len("TOPIC"), len("GROUP")
	for _, row := range shown {
		topics, groups = max(topics, len(row.Topic)), max(groups, len(row.Group))
	}
	room := max(80-len("RECORDS")-topics-groups-3*2, 30)
	t := app.NewTable("TOPIC", "GROUP", ">RECORDS", "ERROR")
	for _, row := range shown {
		t.Add(row.Topic, row.Group, row.Records, errorLine(row.Error, room))
	}
	t.Write(w)
	if more := len(rows) - len(shown); more > 0 {
		fmt.Fprintf(w, "and %s; --dry-run --format json shows all\n", app.Count(more, "more row"))
	}
}

// unroutable is the error about the selected records that cannot be sent, if there are any.
func (o *topicRedriveOptions) unroutable(plan *redrive.Plan) error {
	if plan.Unroutable == 0 {
		return nil
	}
	return o.explain(nowhereToGo(plan))
}

// nowhereToGo is the error of a plan with records that cannot be sent.
func nowhereToGo(plan *redrive.Plan) error {
	return fmt.Errorf("nothing was redriven, because %s %s nowhere to go: %w",
		app.Count(plan.Unroutable, "record"), app.Plural(plan.Unroutable, "has", "have"), plan.FirstUnroutable)
}

// explainOtherRedrive adds what to do to an error that a second redrive of the topic has caused. It
// returns any other error as it is.
func explainOtherRedrive(err error) error {
	switch {
	case errors.Is(err, redrive.ErrConcurrent), errors.Is(err, deadletter.ErrLockLost):
		return app.Advise(err, "run this command again for what is left")
	case errors.Is(err, deadletter.ErrLocked):
		return app.Advise(err, "wait for it to end, and run this command again")
	}
	return err
}

// explain adds what to do to an error of package redrive.
func (o *topicRedriveOptions) explain(err error) error {
	var lost *rules.UnroutableError
	switch {
	case errors.Is(err, redrive.ErrTooManySelections):
		return app.Advise(err, "redrive the rest without --failed-group, --grep and --filter, or use a shorter filter")
	case errors.Is(err, redrive.ErrBadProgress):
		return app.Advise(err, "--start-over forgets it, and sends every record again")
	case !errors.As(err, &lost):
		return explainOtherRedrive(err)
	case lost.Header != "":
		return app.Advise(err, fmt.Sprintf(`name a topic with --to, or leave such records out: --filter '(headers[%q] ?? "") != ""'`, lost.Header)).Named(app.CodeInput)
	case lost.Reason == rules.ErrMayBeForged:
		return app.Advise(err, "group redrive gives the letters to their own group, and needs no Write on the topic; "+
			"to write them back, "+forgeryAdvice(lost.Topic)).Named(app.CodeInput)
	case lost.Reason == rules.ErrNotCopied:
		return app.Advise(err, fmt.Sprintf(`its headers say where the record was; leave such letters out: --filter '(headers[%q] ?? "") != "false"', or for Kafka's: --filter 'key != nil || value != nil'`, client.HeaderErrorCopied)).Named(app.CodeInput)
	case lost.Reason == rules.ErrWouldReplace:
		return app.Advise(err, "group redrive reaches the failed group without writing to that topic; "+
			"to make the old records the values of their keys, add --overwrite").Named(app.CodeInput)
	case lost.Reason != rules.ErrNoTopic:
		return app.Advise(err, "name another topic with --to, or leave such records out with --filter").Named(app.CodeInput)
	}
	return app.Advise(err, "create it with: millrace topic create "+app.ShellWord(lost.Topic)+"; or name another topic with --to").
		Named(kerr.UnknownTopicOrPartition.Message)
}
