package group

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/cmd/internal/grouptext"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

const queueHelp = `A group of the TYPE share is a queue. Its records are WAITING for a worker, IN-FLIGHT at one, or
DELAYED after a failure. DEAD ones were rejected or ran out of deliveries, and were not redriven.
While some wait for their dead letter, the column ARCHIVING counts them.`

// queueFlags are the flags of group config queue, each with the key that it sets.
var queueFlags = [][2]string{
	{"backoff", protocol.BackoffKey}, {"max-backoff", protocol.MaxBackoffKey}, {"delivery-limit", protocol.DeliveryLimitKey},
	{"dead-letter", protocol.LetterTopicKey}, {"isolation-level", protocol.IsolationKey},
}

func (o *groupConfigOptions) queueCommand() *cobra.Command {
	var spec client.QueueSpec
	c := o.command("queue GROUP [--backoff TIME] [--delivery-limit N] [--dead-letter TOPIC]", "Set a queue's retries and dead-letter topic", "",
		func(ctx context.Context, c *client.Client) error { return o.configureQueue(ctx, c, spec) },
		" --backoff 10s --dead-letter dlq.billing", " --delivery-limit 8 --max-backoff 5m", client.WithLogger(slog.New(app.NoteHandler{Handler: slog.DiscardHandler, App: o.app})))
	c.Long = c.Short + `, and show them. The queue need not exist yet.

The dead-letter topic is created, or dead letters are enabled on the one that exists. What no flag
names stays as it is, or for a new queue gets the safe default; group config delete takes a value
back.`
	flags := c.Flags()
	app.DurationVar(flags, &spec.Backoff, "backoff", 0, "the delay after a record's first failure; it doubles with each further one")
	app.DurationVar(flags, &spec.MaxBackoff, "max-backoff", 0, "the longest delay")
	flags.IntVar(&spec.DeliveryLimit, "delivery-limit", 0, "how often a record is delivered before it is dead")
	flags.StringVar(&spec.DeadLetter, "dead-letter", "", "the `TOPIC` for dead records, such as dlq.billing")
	flags.StringVar(&spec.IsolationLevel, "isolation-level", "", "the `LEVEL` read_committed, or read_uncommitted to get aborted records too")
	app.CommandLineOnly(c, "backoff", "max-backoff", "delivery-limit", "dead-letter", "isolation-level")
	c.PreRunE = func(_ *cobra.Command, args []string) error {
		for i, empty := range []bool{spec.Backoff < time.Millisecond, spec.MaxBackoff < time.Millisecond, spec.DeliveryLimit < 1, spec.DeadLetter == "", spec.IsolationLevel == ""} {
			if f := c.Flag(queueFlags[i][0]); f.Changed && empty {
				return app.Usagef("--%s cannot be %q", f.Name, f.Value).WithHint(emptyFlagHint(args[0], queueFlags[i][1]))
			}
		}
		return nil
	}
	return c
}

// emptyFlagHint says how to take back what a flag has set for a key.
func emptyFlagHint(group, key string) string {
	word := app.ShellWord(group)
	hint := "go back to the default with: millrace group config delete " + word + " " + key
	if key == protocol.LetterTopicKey {
		hint += "; or keep no letters with: millrace group config set " + word + " " + key + "="
	}
	return hint
}

func (o *groupConfigOptions) configureQueue(ctx context.Context, c *client.Client, spec client.QueueSpec) error {
	if err := o.scope.checkNamed(ctx, c, o.group, "config list"); err != nil {
		return err
	}

	var waiting []rules.LetterCount
	if spec.DeadLetter != "" {
		waiting = probe.QueueLetters(ctx, o.app, c, o.group)
	}

	if spec != (client.QueueSpec{}) {
		if err := c.Admin().ConfigureQueue(ctx, o.group, spec); errors.Is(err, kerr.InvalidConfig) {
			return app.Advise(err, "nothing was changed; "+o.listHint())
		} else if err != nil {
			return err
		}
	} else if _, err := c.Admin().Groups(ctx, o.group); errors.Is(err, client.ErrUnknownGroup) {
		defer o.app.Notef("the queue does not exist yet, and the client that creates it may give it other defaults; see: millrace group config get %s %s", app.ShellWord(o.group), protocol.QueueDefaultsKey)
	}
	probe.NoteLettersLeft(o.app, o.group, waiting, spec.DeadLetter)

	known, err := o.describe(ctx, c, nil)
	if err != nil {
		return err
	}
	keys := slices.DeleteFunc(keysOf(known), func(key string) bool { // Kafka lacks some of the flags' keys
		return !slices.ContainsFunc(queueFlags, func(flag [2]string) bool { return flag[1] == key })
	})
	return o.showKeys(ctx, c, keys)
}

// queueOutput is the member "queue" in JSON, which other groups lack.
func queueOutput(g client.GroupLag, f client.QueueFigures) *client.QueueFigures {
	if !g.IsQueue() {
		return nil
	}
	return &f
}

// countDead returns the figures for DEAD. Other formats than text have only the brokers' own counts.
func countDead(ctx context.Context, a *app.App, c *client.Client, groups []client.GroupLag) probe.DeadCounts {
	if a.Format != "text" {
		return nil
	}
	return probe.StillDead(ctx, a, c, groups)
}

func deadText(count rules.LetterCount) string {
	return string(count.Bound) + grouptext.Number(count.Letters)
}

// workerTexts returns a queue's STATE and WORKERS.
func workerTexts(q client.GroupLag) (state, workers string) {
	members := memberCount(q)
	if members < 0 {
		return grouptext.Unknown, grouptext.Unknown
	}

	all := rules.Workers{Members: members, HTTP: q.Queue.HTTPWorkers}
	return all.State(), all.String()
}

// queueSummary returns the lines with which the description of a queue begins.
func queueSummary(q client.GroupLag, dead probe.DeadCounts) [][2]string {
	state, workers := workerTexts(q)
	return [][2]string{{"QUEUE", q.Name}, {"STATE", state}, {"WORKERS", workers}, {"DEAD", deadText(dead[q.Name])}}
}

// queueRow is the first cells of a row, and the figures that follow them.
type queueRow struct {
	first   []any
	figures client.QueueFigures
	// dead is empty in the row of a partition, since dead letters are counted for a whole queue.
	dead string
}

// writeQueueTable leaves out ARCHIVING, which is nearly always 0, to fit 80 columns.
func writeQueueTable(w io.Writer, rows []queueRow, first ...string) {
	showsDead := !slices.ContainsFunc(rows, func(r queueRow) bool { return r.dead == "" })
	showsArchiving := slices.ContainsFunc(rows, func(r queueRow) bool { return r.figures.Archiving > 0 })

	columns := append(first, ">WAITING", ">IN-FLIGHT", ">DELAYED")
	if showsDead {
		columns = append(columns, ">DEAD")
	}
	if showsArchiving {
		columns = append(columns, ">ARCHIVING")
	}

	t := app.NewTable(columns...)
	for _, r := range rows {
		f := r.figures
		cells := append(r.first, grouptext.Number(f.Waiting), grouptext.Number(f.InFlight), grouptext.Number(f.Delayed))
		if showsDead {
			cells = append(cells, r.dead)
		}
		if showsArchiving {
			cells = append(cells, grouptext.Number(f.Archiving))
		}
		t.Add(cells...)
	}
	t.Write(w)
}

// writeQueues follows the table of all groups, if some are queues.
func writeQueues(w io.Writer, groups []client.GroupLag, dead probe.DeadCounts) {
	var rows []queueRow
	for _, g := range groups {
		if g.IsQueue() {
			rows = append(rows, queueRow{first: []any{g.Name}, figures: g.Queue, dead: deadText(dead[g.Name])})
		}
	}
	if len(rows) > 0 {
		io.WriteString(w, "\n")
		writeQueueTable(w, rows, "QUEUE")
	}
}

// writeQueueList is the table of queue list.
func writeQueueList(w io.Writer, queues []client.GroupLag, dead probe.DeadCounts) {
	var rows []queueRow
	for _, q := range queues {
		state, workers := workerTexts(q)
		rows = append(rows, queueRow{first: []any{q.Name, state, workers}, figures: q.Queue, dead: deadText(dead[q.Name])})
	}
	writeQueueTable(w, rows, "QUEUE", "STATE", ">WORKERS")
}

func writeQueuePartitions(w io.Writer, partitions []client.PartitionLag) {
	var rows []queueRow
	for _, p := range partitions {
		rows = append(rows, queueRow{first: []any{p.Topic, p.Partition, grouptext.Number(p.Committed), grouptext.Number(p.End)}, figures: p.Queue})
	}
	io.WriteString(w, "\n")
	writeQueueTable(w, rows, "TOPIC", ">PARTITION", ">START", ">LOG-END")
}

// noteQueueProblems tells each problem of a queue once, with the first partition that has it.
func noteQueueProblems(a *app.App, groups []client.GroupLag) {
	for _, g := range groups {
		told := map[string]bool{"": true}
		for _, p := range g.Partitions {
			if problem := p.Queue.Problem; !told[problem] {
				told[problem] = true
				a.Notef("queue %q, topic %q partition %d: %s", g.Name, p.Topic, p.Partition, app.Escape(problem))
			}
		}
	}
}
