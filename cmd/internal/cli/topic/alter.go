package topic

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/configedit"
	"github.com/millrace/millrace/cmd/internal/cli/app/reassign"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/admin"
)

type topicAlterOptions struct {
	app        *app.App
	names      []string
	edits      configedit.Edits
	partitions int
	replicas   int
	dryRun     bool
	yes        bool
	mover      *reassign.Mover

	topics []client.Topic // that the names stand for, as they were before
	edited []client.Topic // those of them that --set, --delete and -p apply to
	// growthWarnings has a sentence for each compacted topic that gets more partitions.
	growthWarnings []string

	moves []admin.Move
	out   topicAlterOutput
}

// topicAlterOutput is the JSON of topic alter: the partitions that move, and all else that changes.
type topicAlterOutput struct {
	reassign.Output
	Changes []configedit.Change `json:"changes"`
}

func newTopicAlterCmd(a *app.App) *cobra.Command {
	o := topicAlterOptions{app: a}
	c := a.Declare(app.Traits{ChangesMetadata: true}, &cobra.Command{
		Use:   "alter NAME... [--set key=value]... [--delete KEY]... [-p PARTITIONS] [-r REPLICAS] [-y] [--dry-run]",
		Short: "Change the configurations, partitions or replicas of topics",
		Long: `Change the configurations, partitions or replicas of topics, while they are used.

A NAME may be a pattern: '*' stands for all topics but the system's own, which get their
replicas by themselves ('__*' names these). Of a schedule, '*' changes only the replicas.
Everything is checked before anything is changed.
A shorter retention and another cleanup.policy remove records: they ask, or need -y. What is
to change is taken from the command line only, not from the environment or --config.

Partitions can only become more. Records stay where they are, so the next ones of a key may
go to another partition than those before. For a compacted topic -p therefore asks, or needs -y.

New replicas go where they spread best over brokers and racks. -r waits until that is done
(for ever, unless --timeout is given); what was begun goes on without it, and is taken back
with: millrace cluster move --cancel

` + app.UnitsHelp,
		Example: `  millrace topic alter orders --set retention.ms=30d --delete segment.ms
  millrace topic alter orders -p 12
  millrace topic alter '*' -r 3 --dry-run`,
		Args:              app.AtLeastOne("the name of a topic"),
		ValidArgsFunction: a.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			o.names = args
			if err := o.check(cmd); err != nil {
				return err
			}
			reassign.Patient(a, cmd, o.dryRun || o.replicas == 0)
			return o.run(cmd.Context())
		},
	})
	c.Flags().VarP(&o.edits.Set, "set", "c", "a configuration to set, repeatable")
	c.Flags().StringSliceVar(&o.edits.Delete, "delete", nil, "a configuration that returns to its default, repeatable")
	c.Flags().IntVarP(&o.partitions, "partitions", "p", 0, "how many partitions there are to be in all")
	c.Flags().IntVarP(&o.replicas, "replicas", "r", 0, "copies of each partition")
	c.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not ask before a change that removes records or moves compacted keys")
	app.CommandLineOnly(c, "set", "delete", "partitions", "replicas")
	a.CompleteFlag(c, "set", app.AlterTopicKeys.CompletePairs)
	a.CompleteFlag(c, "delete", app.AlterTopicKeys.CompleteNames)
	o.mover = reassign.AddFlags(a, c, &o.dryRun)
	c.Flags().Lookup("dry-run").Usage = "only check and show what would change"
	return c
}

func (o *topicAlterOptions) check(cmd *cobra.Command) error {
	for _, name := range o.names {
		if _, err := path.Match(name, ""); err != nil {
			return app.Usagef("%q is no pattern of names", name).WithHint("* stands for anything, ? for one character, [a-c] for one of some")
		}
	}
	for i, key := range o.edits.Delete {
		if slices.Contains(o.edits.Set.Keys, key) || slices.Contains(o.edits.Delete[:i], key) {
			return app.Usagef("%q is given twice", key)
		}
	}
	switch {
	case cmd.Flags().Changed("replicas") && (o.replicas < 1 || o.replicas > metadata.MaxReplicas):
		return app.Usagef("topic alter needs a number of replicas, 1 to %d", metadata.MaxReplicas).WithHint("-r 3 keeps each partition on three brokers")
	case cmd.Flags().Changed("partitions") && o.partitions < 1:
		return app.Usagef("-p %d is not a number of partitions", o.partitions)
	case o.replicas == 0 && o.partitions == 0 && len(o.edits.Changes()) == 0:
		return app.Usagef("topic alter needs something to change").WithHint("--set key=value, --delete KEY, -p PARTITIONS or -r REPLICAS")
	case o.mover.Parallel < 1:
		return app.Usagef("--parallel must be at least 1")
	}
	return o.edits.Set.ApplyUnits()
}

func (o *topicAlterOptions) run(ctx context.Context) error {
	o.out = topicAlterOutput{reassign.Output{DryRun: o.dryRun, Partitions: []reassign.PartitionMove{}}, []configedit.Change{}}
	if err := o.app.Request(ctx, o.plan); err != nil {
		return err
	}
	if o.replicas == 2 && len(o.out.Partitions) > 0 {
		fmt.Fprintln(o.app.Err, "note: with 2 replicas both have to be up to write; with 3 one may be down")
	}
	for _, warning := range o.growthWarnings {
		o.app.Notef("%s", warning)
	}
	if !o.dryRun {
		if err := o.confirm(); err != nil {
			return err
		}
		if err := o.app.Request(ctx, o.apply); err != nil {
			return err
		}
	}
	return o.app.Print(o.out, func(w io.Writer) {
		if len(o.out.Changes) > 0 {
			configedit.WriteChanges(w, o.out.Changes, o.dryRun)
		}
		switch {
		case len(o.out.Partitions) > 0 && o.dryRun:
			reassign.WriteMoves(w, "WOULD-GO-TO", o.out.Partitions)
		case len(o.out.Partitions) > 0:
			reassign.WriteMoves(w, "TO", o.out.Partitions)
		case len(o.out.Changes) == 0:
			fmt.Fprintln(w, "everything is where it should be")
			return
		}
		app.WriteOutcome(w, o.dryRun, "alter", "altered", o.altered())
	})
}

// confirm asks before a change that removes records, or that splits the keys of a compacted topic.
func (o *topicAlterOptions) confirm() error {
	if err := configedit.ConfirmChanges(o.app, o.yes, o.out.Changes); err != nil {
		return err
	}
	if len(o.growthWarnings) == 0 {
		return nil
	}
	return o.app.Confirm(o.yes, "Add the partitions?")
}

// growthWarning says what more partitions do to a topic's keys if it is compacted, or returns "".
func growthWarning(ctx context.Context, c *client.Client, topic string) string {
	configs, err := c.Admin().Configs(ops.Optional(ctx), topic)
	switch {
	case err != nil:
		// The right to add partitions does not include that to see the policy.
		return fmt.Sprintf("the cleanup.policy of topic %s cannot be read; if it is compacted, %s", topic, rules.GrowingCompacted)
	case rules.IsCompacted(configs):
		return fmt.Sprintf("topic %s is compacted: %s", topic, rules.GrowingCompacted)
	}
	return ""
}

// altered names the topics that have a change or a move.
func (o *topicAlterOptions) altered() string {
	var names []string
	for _, change := range o.out.Changes {
		names = append(names, change.Topic)
	}
	for _, move := range o.out.Partitions {
		names = append(names, move.Topic)
	}
	if names = app.SortedSet(names); len(names) == 1 {
		return "topic " + names[0]
	}
	return app.Count(len(names), "topic")
}

// plan has the cluster check everything, and notes what would change.
func (o *topicAlterOptions) plan(ctx context.Context, c *client.Client) (err error) {
	if o.topics, err = o.choose(ctx, c); err != nil {
		return err
	}
	o.edited = slices.DeleteFunc(slices.Clone(o.topics), func(t client.Topic) bool { return o.isImpliedSchedule(ctx, c, t) })
	if n := len(o.topics) - len(o.edited); n > 0 && (o.partitions > 0 || len(o.edits.Changes()) > 0) {
		o.app.Notef("the partitions and configurations of %s stay; to change a schedule, give its name", app.Count(n, "schedule"))
	}
	for _, t := range o.edited {
		var changes []configedit.Change
		if edits, topic := o.edits.Changes(), client.TopicResource(t.Name); len(edits) > 0 {
			if err := c.Admin().ValidateConfigs(ctx, topic, edits...); err != nil {
				return err
			}
			if changes, err = o.edits.Preview(ctx, c, topic, client.SourceTopic); err != nil {
				return err
			}
		}
		if o.resizes(t) {
			if err := c.Admin().ValidateGrow(ctx, t.Name, o.partitions); errors.Is(err, kerr.InvalidTopicException) {
				return app.Advise(err, "the system's own topics keep their partitions")
			} else if errors.Is(err, kerr.InvalidPartitions) && o.partitions > len(t.Partitions) && isKeyed(ctx, c, t.Name) {
				return app.Advise(err, "leave out -p, or the topic "+t.Name)
			} else if errors.Is(err, kerr.InvalidPartitions) {
				return app.Advise(err, "-p is how many there are to be in all, and they can only become more")
			} else if err != nil {
				return err
			}
			if warning := growthWarning(ctx, c, t.Name); warning != "" {
				o.growthWarnings = append(o.growthWarnings, warning)
			}
		}
		if o.partitions > 0 {
			changes = append(changes, configedit.Change{Key: "partitions", Before: fmt.Sprint(len(t.Partitions)), After: fmt.Sprint(o.partitions), Source: "topic"})
		}
		for _, change := range changes {
			change.Topic = t.Name
			o.out.Changes = append(o.out.Changes, change)
		}
	}
	return o.planReplicas(ctx, c)
}

// isImpliedSchedule reports whether t is a schedule that only a general pattern selects. The user
// means its replicas too, but not its fixed partitions and policy.
func (o *topicAlterOptions) isImpliedSchedule(ctx context.Context, c *client.Client, t client.Topic) bool {
	_, named := protocol.ScheduleTarget(t.Name)
	return named && !slices.ContainsFunc(o.names, func(name string) bool { return selects(name, t.Name, true) }) && isKeyed(ctx, c, t.Name)
}

// selects matches a topic to a pattern, which for a system's topic must begin with an underscore.
func selects(pattern, topic string, system bool) bool {
	ok, _ := path.Match(pattern, topic)
	return ok && (!system || strings.HasPrefix(pattern, "_"))
}

func (o *topicAlterOptions) resizes(t client.Topic) bool {
	return o.partitions > 0 && o.partitions != len(t.Partitions)
}

// planReplicas notes the moves that -r needs.
func (o *topicAlterOptions) planReplicas(ctx context.Context, c *client.Client) error {
	if o.replicas == 0 || len(o.topics) == 0 {
		return nil
	}
	moves, err := app.Service(c).PlanReplicas(ctx, o.replicas, o.topicNames()...)
	if errors.Is(err, admin.ErrTooFewBrokers) {
		return app.Advise(err, "add or undrain brokers, and see which are up with: millrace cluster brokers")
	}
	if err == nil {
		err = app.Service(c).CheckShrinks(ctx, moves, o.pendingMinInSync())
	}
	o.moves, o.out.Output = moves, reassign.ToOutput(o.dryRun, moves)
	return app.ExplainAdmin(ctx, c, err)
}

// pendingMinInSync returns the min.insync.replicas that the edits give each topic, or 0 if they delete it.
func (o *topicAlterOptions) pendingMinInSync() map[string]int {
	text, isSet := o.edits.Set.Values[protocol.MinInSyncKey]
	if !isSet && !slices.Contains(o.edits.Delete, protocol.MinInSyncKey) {
		return nil
	}
	value, _ := strconv.Atoi(text) // the cluster has checked what is set

	pending := map[string]int{}
	for _, t := range o.edited {
		pending[t.Name] = value
	}
	return pending
}

func (o *topicAlterOptions) topicNames() (names []string) {
	for _, t := range o.topics {
		names = append(names, t.Name)
	}
	return names
}

// apply makes the changes. Each can be made again, so a command that failed halfway can be repeated.
func (o *topicAlterOptions) apply(ctx context.Context, c *client.Client) (err error) {
	for _, t := range o.edited {
		if edits := o.edits.Changes(); len(edits) > 0 {
			err = c.Admin().AlterConfigs(ctx, client.TopicResource(t.Name), edits...)
		}
		if err == nil && o.resizes(t) {
			err = c.Admin().Grow(ctx, t.Name, o.partitions)
		}
		if err != nil {
			return app.Advise(err, "some of the changes may have been made; run it again for the rest")
		}
		configedit.NoteIgnored(ctx, o.app, c.Admin(), t.Name, o.edits.Set.Values)
	}
	if o.replicas == 0 {
		return nil
	}

	// The number is a choice from now on, also for a topic that has it already.
	if err := app.Service(c).KeepReplicas(ctx, o.topicNames()...); err != nil {
		return app.ExplainAdmin(ctx, c, err)
	}

	// Since the first plan, -p may have added partitions, and the cluster replicas.
	if err := o.planReplicas(ctx, c); err != nil {
		return err
	}
	_, err = o.mover.DoMoves(ctx, c, "alter "+strings.Join(o.names, " "), o.moves)
	return err
}

// choose finds the topics that are named.
func (o *topicAlterOptions) choose(ctx context.Context, c *client.Client) ([]client.Topic, error) {
	topics, err := c.Admin().List(ctx, true)
	if err != nil {
		return nil, err
	}
	chosen := map[string]bool{}
	for _, name := range o.names {
		found := false
		for _, t := range topics {
			if selects(name, t.Name, t.Internal) {
				chosen[t.Name], found = true, true
			}
		}
		if !found {
			if strings.ContainsAny(name, "*?[") {
				return nil, app.Advise(fmt.Errorf("no topic is named like %q", name), app.HintListTopics).Named(kerr.UnknownTopicOrPartition.Message)
			}
			err := fmt.Errorf("describe topic %q: %w", name, client.ErrUnknownTopic)
			return nil, app.AboutTopic(ctx, c, name, err, app.HintListTopics)
		}
	}
	return slices.DeleteFunc(topics, func(t client.Topic) bool { return !chosen[t.Name] }), nil
}
