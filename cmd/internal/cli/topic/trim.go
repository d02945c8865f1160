package topic

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/position"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/internal/rules"
)

type topicTrimOptions struct {
	app        *app.App
	topic      string
	partitions []int32
	offset     string
	before     string
	yes        bool
	dryRun     bool
}

// topicTrimOutput is the JSON of topic trim.
type topicTrimOutput struct {
	Topic      string            `json:"topic"`
	DryRun     bool              `json:"dry_run"`
	Partitions []topicTrimResult `json:"partitions"`
	probe.Readers
}

type topicTrimResult struct {
	Partition      int32 `json:"partition"`
	LogStartOffset int64 `json:"log_start_offset"` // before
	To             int64 `json:"to"`
	Records        int64 `json:"records"` // offsets between the two
	// Space is nil if no broker has said what the trim frees.
	Space *trimSpace `json:"space"`

	replicas []int32 // the brokers that have the partition
}

func newTopicTrimCmd(a *app.App) *cobra.Command {
	o := topicTrimOptions{app: a}
	c := a.Declare(app.Traits{Needs: app.Needs{Topic: "Delete"}}, &cobra.Command{
		Use:   "trim TOPIC --offset N|--before TIME [-p PARTITION]... [-y] [--dry-run]",
		Short: "Delete the oldest records of a topic",
		Long: `Delete the records of a topic before an offset, or before the first one that is not
older than a time. They cannot be read any more from then on. Disk space is freed in
whole segments; the output says how much, and when. --dry-run says so beforehand.

--offset takes a number, or end for all records there are now. --before takes a time:
2026-11-01, 2026-11-01T10:00:00Z, a Unix time, or -1h for an hour ago.`,
		Example: `  millrace topic trim orders --before -7d --dry-run
  millrace topic trim orders -p 2 --offset 4711 -y`,
		Args: app.Exactly(1, "the name of a topic"),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.topic = args[0]
			return o.run(cmd.Context())
		},
	})
	c.Flags().StringVar(&o.offset, "offset", "", "the first offset to keep, or end")
	c.Flags().StringVar(&o.before, "before", "", "the time of the first record to keep")
	c.Flags().Int32SliceVarP(&o.partitions, "partition", "p", nil, "only this partition, repeatable")
	c.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not ask")
	c.Flags().BoolVar(&o.dryRun, "dry-run", false, "only show what would be deleted")
	a.CompleteFlag(c, "offset", app.OneOf("end"))
	return c
}

func (o *topicTrimOptions) run(ctx context.Context) error {
	to, err := o.position()
	if err != nil {
		return err
	}
	out := topicTrimOutput{Topic: o.topic, DryRun: o.dryRun}
	err = o.app.Request(ctx, func(ctx context.Context, c *client.Client) (err error) {
		out.Partitions, err = o.plan(ctx, c, to)
		if err != nil {
			return err
		}
		addExpectedSpace(ctx, c, o.topic, out.Partitions)

		if o.dryRun || !o.yes {
			out.Readers = o.findReaders(ctx, c, out.Partitions)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if o.dryRun {
		return o.app.Print(out, func(w io.Writer) { out.write(w, "WOULD-MOVE-TO") })
	}
	if !o.yes {
		writeTrim(o.app.Err, "TO", out.Partitions)
		out.Readers.Write(o.app.Err)
		writeSpace(o.app.Err, "would free", out.Partitions)
	}
	if err := o.app.Confirm(o.yes, "Delete the records before these offsets?"); err != nil {
		return err
	}
	err = o.app.Request(ctx, func(ctx context.Context, c *client.Client) error { return o.trimAndMeasure(ctx, c, out.Partitions) })
	if err != nil {
		return err
	}
	return o.app.Print(out, func(w io.Writer) { out.write(w, "TO") })
}

// findReaders looks up who has yet to read the records that a plan deletes.
func (o *topicTrimOptions) findReaders(ctx context.Context, c *client.Client, plan []topicTrimResult) probe.Readers {
	before := map[int32]int64{}
	for _, p := range plan {
		if p.Records > 0 {
			before[p.Partition] = p.To
		}
	}
	if len(before) == 0 {
		return probe.Readers{}
	}
	return probe.FindReaders(ctx, o.app, c, rules.Removal{Topics: []string{o.topic}, Before: before})
}

func (out topicTrimOutput) write(w io.Writer, header string) {
	writeTrim(w, header, out.Partitions)
	if out.DryRun {
		out.Readers.Write(w)
	}

	var records int64
	for _, p := range out.Partitions {
		records += p.Records
	}
	app.WriteOutcome(w, out.DryRun, "delete", "deleted", app.Count(records, "record")+" of topic "+out.Topic)

	if out.DryRun {
		writeSpace(w, "would free", out.Partitions)
	} else {
		writeSpace(w, "freed", out.Partitions)
	}
}

// position is where the log is to start.
func (o *topicTrimOptions) position() (client.Position, error) {
	if (o.offset == "") == (o.before == "") {
		return client.Position{}, app.Usagef("topic trim needs --offset or --before").WithHint("--offset N, --offset end, or --before TIME, such as -7d")
	}
	for _, p := range o.partitions {
		if p < 0 {
			return client.Position{}, app.Usagef("-p %d is no partition", p)
		}
	}
	if o.offset != "" {
		return o.offsetPosition()
	}

	at, ok := rules.ParseTime(strings.TrimPrefix(o.before, "@"), o.app.Now(), true)
	if !ok {
		return client.Position{}, app.Usagef("--before: %q is no time", o.before).WithHint(position.TimeForms)
	}
	if err := o.app.CheckZone("--before", o.before); err != nil {
		return client.Position{}, err
	}
	return client.Time(at), nil
}

// offsetPosition reads --offset, which takes only what cannot be mistaken.
func (o *topicTrimOptions) offsetPosition() (client.Position, error) {
	now := o.app.Now()
	parsed, ok := rules.ParsePosition(o.offset, now)

	// -1 means all records to Kafka's tools, +N could pass the end unnoticed, and 1m is a minute ago.
	if !ok || parsed.Origin == rules.AtTime || strings.ContainsAny(o.offset, "+-") {
		return client.Position{}, app.Usagef("--offset: %q is no offset", o.offset).WithHint("a number, or end")
	}
	return position.Parse(o.offset, now)
}

// plan works out the new log starts. An offset below a log deletes nothing, and that is said.
// One beyond it is refused, as the broker would: a digit too many must not empty a topic.
func (o *topicTrimOptions) plan(ctx context.Context, c *client.Client, to client.Position) ([]topicTrimResult, error) {
	topic, err := c.Admin().Describe(ctx, o.topic)
	if err != nil {
		return nil, app.AboutTopic(ctx, c, o.topic, err, app.HintListTopics)
	}
	if topic.Internal {
		return nil, app.OwnTopic(o.topic)
	}
	starts, err := c.Offsets(ctx, o.topic, client.Start(), o.partitions...)
	if err != nil {
		return nil, err
	}
	goals, err := c.Offsets(ctx, o.topic, to, o.partitions...)
	if err != nil {
		return nil, err
	}
	partitions := slices.Clone(o.partitions)
	if len(partitions) == 0 {
		partitions = slices.Collect(maps.Keys(goals))
	}
	slices.Sort(partitions)
	plan := []topicTrimResult{}
	for _, p := range slices.Compact(partitions) {
		goal, ok := goals[p]
		if !ok {
			return nil, app.NoPartition(o.topic, p, len(topic.Partitions))
		}
		goal = max(goal, starts[p])
		result := topicTrimResult{Partition: p, LogStartOffset: starts[p], To: goal, Records: goal - starts[p]}
		if int(p) < len(topic.Partitions) { // it may have been added since
			result.replicas = topic.Partitions[p].Replicas
		}
		plan = append(plan, result)
	}
	if offset, ok := position.AskedFor(o.offset); ok {
		found, err := position.LookUp(ctx, c, o.topic, o.partitions, offset)
		if err != nil {
			return nil, err
		}
		for _, p := range plan {
			if end := found.Ends[p.Partition]; offset > end {
				err := fmt.Errorf("offset %d is beyond the end of topic %q partition %d, which is %d", offset, o.topic, p.Partition, end)
				return nil, app.Advise(err, "nothing was deleted; choose partitions with -p, or all records with --offset end")
			}
		}
		if note := found.Outside(o.topic); note != "" {
			fmt.Fprintf(o.app.Err, "note: %s\n", note)
		}
	}
	return plan, nil
}

// trimAndMeasure trims, and replaces the expected space in the plan by what the brokers have freed.
func (o *topicTrimOptions) trimAndMeasure(ctx context.Context, c *client.Client, plan []topicTrimResult) error {
	before := askTrimEffects(ctx, c, o.topic, plan)
	if err := o.trim(ctx, c, plan); err != nil {
		return err
	}

	after := askTrimEffects(ctx, c, o.topic, plan)
	for i, p := range plan {
		plan[i].Space = measuredSpace(before[p.Partition], after[p.Partition])
	}
	return nil
}

func (o *topicTrimOptions) trim(ctx context.Context, c *client.Client, plan []topicTrimResult) error {
	offsets := kadm.Offsets{}
	for _, p := range plan {
		if p.Records > 0 {
			offsets.AddOffset(o.topic, p.Partition, p.To, -1)
		}
	}
	if len(offsets) == 0 {
		return nil
	}
	answers, err := c.Admin().Kadm().DeleteRecords(ctx, offsets)
	if err == nil {
		err = answers.Error()
	}
	if err == nil {
		return nil
	}
	refused := errors.Is(err, kerr.PolicyViolation)
	err = fmt.Errorf("trim topic %q: %w", o.topic, client.Typed(err))
	if refused {
		return app.Advise(err, "its cleanup.policy does not delete; see: millrace topic describe "+o.topic)
	}
	return err
}

func writeTrim(w io.Writer, header string, partitions []topicTrimResult) {
	t := app.NewTable(">PARTITION", ">LOG-START", ">"+header, ">RECORDS")
	for _, p := range partitions {
		t.Add(p.Partition, p.LogStartOffset, p.To, p.Records)
	}
	t.Write(w)
}
