package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/position"
	"github.com/millrace/millrace/cmd/internal/grouptext"
	"github.com/millrace/millrace/cmd/internal/offsetfile"
)

const topicsHint = "name topics as orders, or partitions as orders:0,2-5"

type groupSeekOptions struct {
	app     *app.App
	scope   scope
	group   string
	to      string
	shift   int64
	toGroup string
	toFile  string
	topics  []string
	share   bool
	yes     bool
	dryRun  bool

	shifts  bool               // --shift is given, perhaps as 0
	entries []offsetfile.Entry // of --to-file
}

// groupSeekOutput is the JSON of group seek.
type groupSeekOutput struct {
	Group   string            `json:"group"`
	DryRun  bool              `json:"dry_run"`
	Offsets []groupSeekOffset `json:"offsets"`
}

type groupSeekOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed int64  `json:"committed"` // before; -1: nothing was committed
	To        int64  `json:"to"`
}

func newGroupSeekCmd(a *app.App, s scope) *cobra.Command {
	o := groupSeekOptions{app: a, scope: s, share: s == queuesOnly}
	c := a.Declare(app.Traits{Needs: app.Needs{Topic: "Read", Group: "Read"}}, &cobra.Command{
		Use:   "seek GROUP --to POS | --shift N | --to-group G | --to-file F",
		Short: "Move the committed positions of a group that has no members",
		Long: `Move the committed positions of a group that has no members.

--to takes a position as consume -o does: start, end, an offset, +N (N after the
start), -N (N before the end), or a time: @-1h, @2026-11-01,
2026-11-01T10:00:00Z. It moves every partition of the topics in which the group
has committed.

--shift, --to-group and --to-file move only the partitions that they have an
offset for. The file has lines of topic, partition and offset, separated by
spaces or commas, or is the output of group describe --format json.

An offset that is outside the log is replaced by the nearest end, with a note.

A queue delivers every record from its new position on, also those that were
accepted or dead.`,
		Example: `  millrace group seek billing --to start --dry-run
  millrace group seek billing --to @-1h --topics orders -y
  millrace group seek billing --shift -100 --topics orders:0,1
  millrace group seek billing-v2 --to-group billing
  millrace group seek billing --to-file offsets.json`,
		Args: app.Exactly(1, "the name of a group"),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.group, o.shifts = args[0], cmd.Flags().Changed("shift")
			return o.run(cmd.Context())
		},
	})
	c.Flags().StringVar(&o.to, "to", "", "to POS: start, end, OFFSET, +N, -N, @TIME")
	c.Flags().Int64Var(&o.shift, "shift", 0, "by `N` offsets from the committed ones; back if negative")
	c.Flags().StringVar(&o.toGroup, "to-group", "", "to the offsets of another `GROUP`")
	c.Flags().StringVar(&o.toFile, "to-file", "", "to the offsets in a `FILE`; - is standard input")
	c.Flags().StringSliceVar(&o.topics, "topics", nil, "only these topics, or partitions: orders:0,1")
	if s == anyGroup {
		c.Flags().BoolVar(&o.share, "share", false, "if the group does not exist, create it as a queue")
		app.CommandLineOnly(c, "share")
	}
	c.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not ask")
	c.Flags().BoolVar(&o.dryRun, "dry-run", false, "only show what would change")
	a.CompleteFlag(c, "to", app.OneOf("start", "end"))
	return c
}

func (o *groupSeekOptions) run(ctx context.Context) (err error) {
	var only []client.TopicPartitions
	if len(o.topics) > 0 {
		if only, err = grouptext.ParseTopics(strings.Join(o.topics, ",")); err != nil {
			return app.Usagef("--topics: %s", err).WithHint(topicsHint)
		}
	}
	target, err := o.target()
	if err != nil {
		return err
	}
	var plan client.SeekPlan
	err = o.app.Request(ctx, func(ctx context.Context, c *client.Client) (err error) {
		if err := o.scope.checkNamed(ctx, c, o.group, "seek"); err != nil {
			return err
		}
		plan, err = c.Admin().PlanSeek(ctx, o.group, target, only...)
		if err == nil && o.share && !plan.Queue {
			if _, err := c.Admin().Groups(ctx, o.group); err == nil {
				return fmt.Errorf("--share: %w: %q is a consumer group, not a queue", client.ErrGroupType, o.group)
			}
			plan.Queue = true
		}
		return o.explain(ctx, c, err)
	})
	if err != nil {
		return err
	}
	if note := position.OutsideOfLogs(plan.Moves); note != "" {
		fmt.Fprintf(o.app.Err, "note: %s\n", note)
	}
	if plan.Queue && !o.yes {
		o.app.Notef("every record from the new offsets on will be delivered, also those that are finished or dead")
	}
	out := groupSeekOutput{Group: o.group, DryRun: o.dryRun}
	for _, m := range plan.Moves {
		out.Offsets = append(out.Offsets, groupSeekOffset{Topic: m.Topic, Partition: m.Partition, Committed: m.Committed, To: m.To})
	}
	if o.dryRun {
		return o.app.Print(out, func(w io.Writer) { writeSeek(w, "WOULD-MOVE-TO", out.Offsets) })
	}
	if !o.yes {
		writeSeek(o.app.Err, "TO", out.Offsets)
	}
	if err := o.app.Confirm(o.yes, "Move the "+o.scope.noun()+" "+o.group+"?"); err != nil {
		return err
	}
	err = o.app.Request(ctx, func(ctx context.Context, c *client.Client) error {
		return o.explain(ctx, c, c.Admin().ApplySeek(ctx, plan))
	})
	if err != nil {
		return err
	}
	return o.app.Print(out, func(w io.Writer) {
		writeSeek(w, "TO", out.Offsets)
		fmt.Fprintf(w, "moved %s %s in %s\n", o.scope.noun(), app.Escape(o.group), app.Count(len(out.Offsets), "partition"))
	})
}

// target is the one way to move that the flags give.
func (o *groupSeekOptions) target() (client.SeekTarget, error) {
	var given []string
	for flag, is := range map[string]bool{"--to": o.to != "", "--shift": o.shifts, "--to-group": o.toGroup != "", "--to-file": o.toFile != ""} {
		if is {
			given = append(given, flag)
		}
	}
	slices.Sort(given)
	switch last := len(given) - 1; {
	case last < 0:
		return nil, app.Usagef("%s seek needs --to, --shift, --to-group or --to-file", o.scope.noun()).WithHint("--to start, end, an offset or a time such as @-1h")
	case last > 0:
		return nil, app.Usagef("%s and %s cannot be used together", strings.Join(given[:last], ", "), given[last]).WithHint("give one of them")
	case o.shifts:
		return client.Shift(o.shift), nil
	case o.toGroup == o.group && o.toGroup != "":
		return nil, app.Usagef("--to-group names the group that is to be moved").WithHint("name the group whose offsets it is to get")
	case o.toGroup != "":
		return client.OffsetsOf(o.toGroup), nil
	case o.toFile != "":
		return o.readFile()
	}
	position, err := position.Parse(o.to, o.app.Now())
	if err != nil {
		return nil, app.Usagef("--to: %s", err)
	}
	if err := o.app.CheckZone("--to", o.to); err != nil {
		return nil, err
	}
	return position, nil
}

func (o *groupSeekOptions) fileName() string {
	if o.toFile == "-" {
		return "standard input"
	}
	return o.toFile
}

func (o *groupSeekOptions) readFile() (_ client.GroupOffsets, err error) {
	unreadable := func(err error) error {
		return app.Usagef("--to-file: %s", err).WithHint("name a file with offsets, or - for standard input")
	}
	in := o.app.In
	if o.toFile != "-" {
		file, err := os.Open(o.toFile)
		if err != nil {
			return nil, unreadable(err)
		}
		defer file.Close()
		in = file
	}
	o.entries, err = offsetfile.Read(in, o.group)
	if errors.As(err, new(*fs.PathError)) {
		return nil, unreadable(err)
	}
	if err != nil {
		return nil, app.Advise(fmt.Errorf("%s: %w", o.fileName(), err),
			`give lines such as "orders 0 1200", or the output of group describe --format json`).Named(app.CodeInput)
	}
	offsets := client.GroupOffsets{}
	for _, e := range o.entries {
		if offsets[e.Topic] == nil {
			offsets[e.Topic] = map[int32]int64{}
		}
		offsets[e.Topic][e.Partition] = e.Offset
	}
	return offsets, nil
}

// explain adds to an error of the SDK what only the command knows: flags, lines, similar names.
func (o *groupSeekOptions) explain(ctx context.Context, c *client.Client, err error) error {
	source := cmp.Or(o.toGroup, o.group)
	var answered *client.KafkaError
	switch {
	case errors.Is(err, client.ErrGroupInUse):
		return app.Advise(err, stopMembersHint(o.group))
	case errors.Is(err, client.ErrNoOffsets) && o.to != "":
		return app.Advise(err, "name the topics with --topics").Named(codeNoOffsets)
	case errors.Is(err, client.ErrNoOffsets) && o.toFile != "":
		return app.Advise(fmt.Errorf("%s: %w", o.fileName(), err), "with --to-file, --topics chooses among the lines of the file").Named(codeNoOffsets)
	case errors.Is(err, client.ErrNoOffsets):
		return app.Advise(err, "to set an offset where there is none, use --to; "+describeHint(source)).Named(codeNoOffsets)
	case errors.Is(err, client.ErrUnknownTopic) && errors.As(err, &answered):
		err = app.AboutTopic(ctx, c, answered.Topic, err, app.HintListTopics)
		for _, e := range o.entries {
			if e.Topic == answered.Topic && (answered.Partition < 0 || e.Partition == answered.Partition) {
				return fmt.Errorf("%s: line %d: %w", o.fileName(), e.Line, err)
			}
		}
		return err
	}
	err = app.AboutGroup(ctx, c, source, err)
	if advised, ok := err.(*app.Hinted); ok && o.to != "" {
		advised.Hint += "; for a new group, name its topics with --topics"
	}
	return err
}

func writeSeek(w io.Writer, header string, offsets []groupSeekOffset) {
	t := app.NewTable("TOPIC", ">PARTITION", ">COMMITTED", ">"+header)
	for _, p := range offsets {
		committed := ""
		if p.Committed != -1 {
			committed = fmt.Sprint(p.Committed)
		}
		t.Add(p.Topic, p.Partition, committed, p.To)
	}
	t.Write(w)
}
