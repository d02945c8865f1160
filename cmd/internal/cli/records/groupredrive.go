package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/redrive"
	"github.com/millrace/millrace/internal/deadletter"
	"github.com/millrace/millrace/internal/ops/requeue"
	"github.com/millrace/millrace/internal/rules"
)

const groupRedriveHelp = `Give a group the records of its dead letters again. No other group gets them. GROUP is a queue,
the group of a Go handler, or the name of a webhook.

It reads up to the end that it sees when it starts, so a record that fails again waits for the
next run. The letters stay. One that this command, topic redrive or the console has sent is not
sent again, unless you give --start-over. If that is interrupted, the same command sends the rest.

A queue gets each original again, and counts its deliveries from 1. If originals are no longer in
their topic, nothing is sent. --copy-missing then writes those from their letters, and every group
of the topic gets them.

A handler or a webhook gets its records through a retry topic, which is created if needed. Other
Kafka consumers cannot get a record alone: use topic redrive for those.`

// codeOriginalsGone names the error of a queue's redrive that would have to copy records.
const codeOriginalsGone = "ORIGINALS_GONE"

type groupRedriveOptions struct {
	letterOptions
	yes, dryRun bool
	// queueIsIdle says that the group is a queue, and is known to have no workers.
	queueIsIdle bool
}

// GroupRedriveOutput is the JSON of group redrive.
type GroupRedriveOutput struct {
	Group string `json:"group"`
	RedriveOutput
	// Missing counts those of Selected whose originals are gone.
	Missing int64 `json:"missing"`
}

func newGroupRedriveCmd(a *app.App) *cobra.Command {
	o := &groupRedriveOptions{letterOptions: letterOptions{app: a}}
	c := &cobra.Command{
		Use:   "redrive GROUP [-n N] [--filter EXPR] [-y] [--dry-run]",
		Short: "Give a queue, a handler or a webhook its dead records again",
		Long:  groupRedriveHelp,
		Example: `  millrace group redrive billing --dry-run
  millrace group redrive billing -n 1 -y
  millrace group redrive billing --filter 'key == "alice"'`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.check(cmd, args[0]); err != nil {
				return err
			}
			return o.withGroup(cmd.Context(), o.run)
		},
	}

	flags := c.Flags()
	flags.Int64VarP(&o.Limit, "num", "n", 0, "at most this many records")
	flags.BoolVar(&o.CopyMissing, "copy-missing", false, "write a queue's record to its topic, for every group, if the original is gone")
	flags.BoolVar(&o.Overwrite, "overwrite", false, "with --copy-missing: "+overwriteUsage)
	flags.BoolVar(&o.Resend, "start-over", false, "also send the letters that were redriven before")
	flags.BoolVarP(&o.yes, "yes", "y", false, "do not ask")
	flags.BoolVar(&o.dryRun, "dry-run", false, "only show what would be redriven")
	app.CommandLineOnly(c, "copy-missing", "overwrite", "start-over")
	addTrustFlag(c, &o.Trusted)
	o.addFlags(c)
	return c
}

func (o *groupRedriveOptions) run(ctx context.Context, c *client.Client) error {
	if err := o.Failed.CheckRedrive(); err != nil {
		return o.explainGroup("redrive to", err)
	}

	job, err := o.openJob(ctx, c)
	if err != nil {
		return err
	}
	if job == nil {
		return o.printNothing(&redrive.Plan{}, false)
	}

	if job.Resumes() {
		o.app.Notef("this goes on where an earlier --start-over has stopped; once it has ended, the next one sends all letters again")
	}

	plan, err := job.Plan(ctx)
	if err != nil {
		return o.explain(explainUndecodable(err))
	}
	o.selection.notePlan(o.app, plan)

	o.queueIsIdle = o.Failed.Queue && o.lacksWorkers(ctx, c)

	obstacle := o.obstacle(plan)
	switch {
	case plan.Records == 0:
		return o.sendNothing(ctx, job, plan)
	case o.dryRun:
		return errors.Join(o.printDryRun(job, plan, obstacle), obstacle)
	case obstacle != nil:
		return obstacle
	}
	return o.send(ctx, job, plan)
}

// lacksWorkers reports whether the queue is known to have no workers.
func (o *groupRedriveOptions) lacksWorkers(ctx context.Context, c *client.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()

	lags, err := c.Admin().LagInRecords(ctx, o.group)
	if err != nil || lags[0].Err != nil {
		return false
	}
	return !rules.Workers{Members: len(lags[0].Members), HTTP: lags[0].Queue.HTTPWorkers}.Any()
}

func (o *groupRedriveOptions) output(plan *redrive.Plan, sent int64) GroupRedriveOutput {
	return GroupRedriveOutput{Group: o.group, Missing: plan.Missing.Total(), RedriveOutput: RedriveOutput{
		DryRun: o.dryRun, Topic: o.Topic, ProgressGroup: rules.RedriveGroup(o.Topic),
		Selected: plan.Records, NotSelected: plan.NotSelected, Redriven: sent, Summary: app.OrEmpty(plan.Rows),
	}}
}

// obstacle returns why nothing of a plan may be sent, or nil.
func (o *groupRedriveOptions) obstacle(plan *redrive.Plan) error {
	if plan.Unroutable > 0 {
		return o.explain(nowhereToGo(plan))
	}

	refusal := plan.Refusal(o.CopyMissing)
	hint := "nothing was redriven; leave such letters out, as with --filter 'offset > N', or trim topic " + app.ShellWord(o.Topic)
	lost, isUnroutable := errors.AsType[*rules.UnroutableError](refusal)
	switch {
	case refusal == nil:
		return nil
	case isUnroutable && lost.Reason == rules.ErrMayBeForged:
		return app.Advise(refusal, hint+"; if you have read them and they are genuine, add --copy-missing --trust "+app.ShellWord(lost.Topic)).Named(codeOriginalsGone)
	case isUnroutable && lost.Reason == rules.ErrWouldReplace:
		return app.Advise(refusal, hint+"; --copy-missing --overwrite makes the old records the values of their keys").Named(codeOriginalsGone)
	case errors.Is(refusal, deadletter.ErrUnidentified):
		return app.Advise(refusal, hint+"; after a restore or a mirror, millrace consume still reads the record at that offset").Named(codeOriginalsGone)
	case !deadletter.CopiesHelp(refusal):
		return app.Advise(refusal, hint).Named(codeOriginalsGone)
	}

	n := plan.Missing.Total()
	err := fmt.Errorf("%w; --copy-missing writes %s again, and every group gets %s", refusal, app.Plural(n, "it", "them"), app.Plural(n, "that", "those"))
	return app.Advise(err, hint).Named(codeOriginalsGone)
}

// sendNothing ends a run whose plan is empty.
func (o *groupRedriveOptions) sendNothing(ctx context.Context, job *redrive.Job, plan *redrive.Plan) error {
	if !o.dryRun {
		if err := job.StoreEmptyProgress(ctx); err != nil {
			return o.explain(err)
		}
	}
	return o.printNothing(plan, job.Resumes())
}

func (o *groupRedriveOptions) printNothing(plan *redrive.Plan, resumes bool) error {
	reason := o.whom() + " has no dead letter in topic " + o.Topic + " that was not redriven"
	switch {
	case plan.NotSelected > 0:
		reason = app.Count(plan.NotSelected, "record") + app.Plural(plan.NotSelected, " is", " are") + " not selected"
	case resumes:
		reason = "the earlier --start-over has sent all"
	case o.Resend:
		reason = "no dead letter of " + o.whom() + " is selected"
	}
	return o.app.Print(o.output(plan, 0), func(w io.Writer) { fmt.Fprintf(w, "nothing to redrive: %s\n", reason) })
}

func (o *groupRedriveOptions) printDryRun(job *redrive.Job, plan *redrive.Plan, obstacle error) error {
	if obstacle == nil {
		o.noteEffects(job, plan)
	}
	return o.app.Print(o.output(plan, 0), func(w io.Writer) {
		writeRedriveRows(w, plan.Rows)
		if obstacle == nil {
			fmt.Fprintf(w, "would redrive %s\n", o.describe(plan))
		}
	})
}

func (o *groupRedriveOptions) send(ctx context.Context, job *redrive.Job, plan *redrive.Plan) error {
	if !o.yes {
		writeRedriveRows(o.app.Err, plan.Rows)
	}
	o.noteEffects(job, plan)
	if err := o.app.Confirm(o.yes, "Redrive "+app.Count(plan.Records, "record")+" to "+o.whom()+"?"); err != nil {
		return err
	}

	err := sendPlan(ctx, o.app, job, plan, o.describe(plan), func(sent int64) any { return o.output(plan, sent) })
	return o.explain(err)
}

// whom is "queue mailer".
func (o *groupRedriveOptions) whom() string { return o.Failed.Noun() + " " + app.Escape(o.group) }

// describe is "3 records to queue mailer", and what is left.
func (o *groupRedriveOptions) describe(plan *redrive.Plan) string {
	return app.Count(plan.Records, "record") + " to " + o.whom() + describeNotSelected(plan)
}

// noteEffects tells what a plan does besides giving the group its records.
func (o *groupRedriveOptions) noteEffects(job *redrive.Job, plan *redrive.Plan) {
	if n := plan.Missing.Total(); n > 0 {
		o.app.Notef("%v, so every group gets %s", plan.Lack(), app.Plural(n, "its copy", "their copies"))
	}
	if o.queueIsIdle {
		o.app.Notef("the queue has no workers now; the records wait for one")
	}
	if topics := job.NewRetryTopics(); len(topics) > 0 {
		o.app.Notef("the redrive creates %s; a running Run with DeadLetter finds %s within %d seconds, if it may read %[2]s as group %[4]s",
			strings.Join(topics, ", "), app.Plural(len(topics), "it", "them"), rules.RetrySearchSeconds, rules.RetryGroup(o.group))
	}
	for _, topic := range job.UncheckedRetryTopics() {
		o.app.Notef("the configuration of topic %s cannot be read, which needs DescribeConfigs; "+
			"if it is compacted or keyed, the handler may get only the last record of each key", app.Escape(topic))
	}
}

// explain adds what to do to an error of package redrive.
func (o *groupRedriveOptions) explain(err error) error {
	toAll := o.Failed.TopicRedrive(app.ShellWord(o.group), o.Topic)
	lost, unroutable := errors.AsType[*rules.UnroutableError](err)

	switch {
	case errors.Is(err, redrive.ErrTooManySelections):
		return app.Advise(err, "redrive the rest without --grep and --filter, or use a shorter filter")
	case errors.Is(err, requeue.ErrUnsupported):
		return app.Advise(err, "until then, this writes the records back for every group: "+toAll)
	case errors.Is(err, requeue.ErrFull), errors.Is(err, requeue.ErrNoOffsets), errors.Is(err, requeue.ErrArchiving):
		return app.Advise(err, "see its workers with: millrace queue describe "+app.ShellWord(o.group))
	case errors.Is(err, requeue.ErrGone), errors.Is(err, requeue.ErrOtherTopic):
		return app.Advise(err, "run this command again to see what is missing").Named(codeOriginalsGone)
	case unroutable && lost.Reason == rules.ErrMayBeForged:
		return app.Advise(err, forgeryAdvice(lost.Topic)).Named(app.CodeInput)
	case unroutable:
		return app.Advise(err, "leave such letters out with --filter, or see what this can do for them: "+toAll+" --dry-run").Named(app.CodeInput)
	}
	return explainOtherRedrive(o.nameDenial(err))
}

// nameDenial returns the permission that a queue's redrive lacks, or any other error as it is.
func (o *groupRedriveOptions) nameDenial(err error) error {
	failed, ofLetter := errors.AsType[*deadletter.SendError](err)
	_, named := errors.AsType[*client.KafkaError](err)

	switch {
	case !ofLetter || named:
		return err
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		return o.app.Lacks(kerr.GroupAuthorizationFailed, fmt.Sprintf("Read on group %q", o.group))
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return o.app.Lacks(kerr.TopicAuthorizationFailed, fmt.Sprintf("Read on topic %q", failed.Topic))
	}
	return err
}
