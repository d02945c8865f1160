package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/configedit"
	"github.com/millrace/millrace/cmd/internal/cli/app/helptext"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/cmd/internal/synonyms"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

type groupConfigOptions struct {
	app    *app.App
	scope  scope
	group  string
	keys   []string
	edits  configedit.Edits
	dryRun bool
}

// groupConfigOutput is the JSON of group config list and get.
type groupConfigOutput struct {
	Group   string              `json:"group"`
	Configs []configedit.Output `json:"configs"`
}

// groupConfigChangeOutput is the JSON of group config set and delete.
type groupConfigChangeOutput struct {
	DryRun  bool                `json:"dry_run"`
	Group   string              `json:"group"`
	Changes []configedit.Change `json:"changes"`
}

func newGroupConfigCmd(a *app.App) *cobra.Command {
	o := &groupConfigOptions{app: a}
	c := &cobra.Command{
		Use:   "config",
		Short: "Show and alter the configurations of a group",
		Long: `Show and alter the configurations of a group, which need not exist yet.

The keys consumer.* hold for the members that use the consumer protocol (KIP-848), and the others
for a queue. A member of the classic protocol brings its own session timeout and heartbeat interval.`,
		Args: cobra.ArbitraryArgs,
		RunE: app.RunGroup,
	}
	list := o.command("list GROUP", "List a group's configurations with their sources", "", o.show, "", " --format json")
	get := o.command("get GROUP KEY...", "Show configurations of a group and what they do", "a key", o.show,
		" consumer.session.timeout.ms", " consumer.heartbeat.interval.ms --format json")
	set := o.command("set GROUP KEY=VALUE... [--dry-run]", "Set configurations of a group, all or none", "KEY=VALUE", o.set,
		" consumer.session.timeout.ms=1m", " consumer.heartbeat.interval.ms=10s --dry-run")
	remove := o.command("delete GROUP KEY... [--dry-run]", "Take back what was set for a group", "a key", o.delete,
		" consumer.session.timeout.ms", " consumer.heartbeat.interval.ms --dry-run")
	for _, sub := range []*cobra.Command{set, remove} {
		sub.Flags().BoolVar(&o.dryRun, "dry-run", false, "only check and show what would change")
	}
	set.Long = set.Short + ".\n\nA time takes a unit, as in 50s or 1m. A plain number is in milliseconds."
	c.AddCommand(list, get, set, remove, o.queueCommand())
	return c
}

// command makes a subcommand. more is what it needs after the group, if anything, and one and
// two end its examples.
func (o *groupConfigOptions) command(use, short, more string, run func(context.Context, *client.Client) error, one, two string, options ...client.Option) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Args: app.Exactly(1, "the name of a group")}
	c.Example = fmt.Sprintf("  millrace group config %s billing%s\n  millrace group config %[1]s billing%[3]s", c.Name(), one, two)
	if more != "" {
		c.Args = func(cmd *cobra.Command, args []string) error {
			return app.AtLeastOne("the name of a group and "+more)(cmd, args[min(len(args), 1):])
		}
		c.ValidArgsFunction = app.ThenAny(o.app.CompleteGroups, 1, o.completeKeys)
	}
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if o.group, o.keys = args[0], args[1:]; o.group == "" {
			return app.Usagef("the name of the group is empty").WithHint(app.HintListGroups)
		}
		return o.app.Request(cmd.Context(), run, options...)
	}
	return c
}

// completeKeys offers the keys that have an effect, which are the same for every group.
func (o *groupConfigOptions) completeKeys(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	names, directive := app.Offer(o.app.AskCluster(cmd, func(ctx context.Context, c *client.Client) []string {
		configs, _ := c.Admin().DescribeConfigs(ops.Optional(ctx), client.GroupResource("any"))
		return keysOf(slices.DeleteFunc(configs, configedit.HasNoEffect))
	}), args, typed)
	if cmd.Name() != "set" {
		return names, directive
	}
	for i := range names {
		names[i] += "="
	}
	return names, directive | cobra.ShellCompDirectiveNoSpace
}

func keysOf(configs []client.Config) (keys []string) {
	for _, config := range configs {
		keys = append(keys, config.Key)
	}
	return keys
}

func (o *groupConfigOptions) listHint() string {
	return "see the keys with: millrace group config list " + app.ShellWord(o.group)
}

// describe returns the configurations that are named, or all if none are.
func (o *groupConfigOptions) describe(ctx context.Context, c *client.Client, keys []string) ([]client.Config, error) {
	configs, err := c.Admin().DescribeConfigs(ctx, client.GroupResource(o.group))
	if err != nil || len(keys) == 0 {
		return configs, err
	}
	known := keysOf(configs)
	for _, key := range keys {
		if !slices.Contains(known, key) {
			hint := cmp.Or(app.Nearest(key, known), app.Nearest("consumer."+key, known), o.listHint())
			return nil, app.Advise(fmt.Errorf("unknown group configuration %q", key), hint).Named(kerr.InvalidConfig.Message)
		}
	}
	return slices.DeleteFunc(configs, func(config client.Config) bool { return !slices.Contains(keys, config.Key) }), nil
}

func (o *groupConfigOptions) show(ctx context.Context, c *client.Client) error {
	return o.showKeys(ctx, c, o.keys)
}

func (o *groupConfigOptions) showKeys(ctx context.Context, c *client.Client, keys []string) error {
	configs, err := o.describe(ctx, c, keys)
	if err != nil {
		return err
	}
	out := groupConfigOutput{Group: o.group, Configs: []configedit.Output{}}
	var rows []configedit.Row
	for _, config := range configs {
		out.Configs = append(out.Configs, configedit.Output{Key: config.Key, Value: config.Value, Source: config.Source.String(), ReadOnly: config.ReadOnly, Doc: config.Doc})
		rows = append(rows, configedit.Row{Config: config, Cells: []any{config.Key, config.Value, config.Source}})
	}
	defer o.noteUnused(ctx, c)
	return o.app.Print(out, func(w io.Writer) {
		configedit.WriteConfigs(w, []string{"KEY", "VALUE", "SOURCE"}, rows, true)
		for _, config := range configs {
			if len(o.keys) > 0 {
				fmt.Fprintf(w, "\n%s\n", helptext.Row("", app.Escape(config.Key+": "+config.Doc), o.app.HelpWidth()))
			}
		}
	})
}

func (o *groupConfigOptions) set(ctx context.Context, c *client.Client) error {
	for _, pair := range o.keys {
		if err := o.edits.Set.Set(pair); err != nil {
			return app.Usagef("%s", err)
		}
	}
	if err := o.edits.Set.ApplyUnits(); err != nil {
		return app.Advise(err, "write a time like this: consumer.session.timeout.ms=50s").Named(kerr.InvalidConfig.Message)
	}
	return o.alter(ctx, c, o.edits.Set.Keys)
}

func (o *groupConfigOptions) delete(ctx context.Context, c *client.Client) error {
	o.edits.Delete = slices.Compact(slices.Sorted(slices.Values(o.keys)))
	return o.alter(ctx, c, o.edits.Delete)
}

func (o *groupConfigOptions) alter(ctx context.Context, c *client.Client, keys []string) error {
	configs, err := o.describe(ctx, c, keys)
	if err != nil {
		return err
	}

	var waiting []rules.LetterCount
	if !o.dryRun && slices.ContainsFunc(keys, rules.DecidesLetterTopic) {
		waiting = probe.QueueLetters(ctx, o.app, c, o.group)
	}

	apply := c.Admin().AlterConfigs
	if o.dryRun {
		apply = c.Admin().ValidateConfigs
	}
	if err := apply(ctx, client.GroupResource(o.group), o.edits.Changes()...); errors.Is(err, kerr.InvalidConfig) {
		return app.Advise(err, fmt.Sprintf("see what a key takes with: millrace group config get %s %s", app.ShellWord(o.group), keys[0]))
	} else if err != nil {
		return err
	}
	o.noteLettersLeft(ctx, c, waiting)

	out := groupConfigChangeOutput{DryRun: o.dryRun, Group: o.group}
	for _, config := range configs {
		after := inheritedByGroup(config)
		if value, set := o.edits.Set.Values[config.Key]; set {
			after = client.Setting{Value: strings.TrimSpace(value), Source: client.SourceGroup}
		}
		out.Changes = append(out.Changes, configedit.Change{Key: config.Key, Before: config.Value, After: after.Value, Source: after.Source.String()})
	}
	defer o.noteUnused(ctx, c)
	return o.app.Print(out, func(w io.Writer) {
		configedit.WriteChanges(w, out.Changes, o.dryRun)
		app.WriteOutcome(w, o.dryRun, "alter", "altered", app.Count(len(keys), "configuration")+" of group "+app.Escape(o.group))
	})
}

// noteLettersLeft tells of the letters that waited before a change, unless their topic is still the queue's.
func (o *groupConfigOptions) noteLettersLeft(ctx context.Context, c *client.Client, waiting []rules.LetterCount) {
	if len(waiting) == 0 {
		return
	}

	now, err := o.describe(ctx, c, []string{protocol.LetterTopicKey})
	if err != nil {
		return
	}
	probe.NoteLettersLeft(o.app, o.group, waiting, now[0].Value)
}

// inheritedByGroup is what holds for a key that is not set on the group.
func inheritedByGroup(config client.Config) client.Setting {
	config.Synonyms = slices.DeleteFunc(slices.Clone(config.Synonyms), func(s client.Setting) bool { return s.Source == client.SourceGroup })
	if config.Source == client.SourceGroup {
		config.Setting = client.Setting{Source: client.SourceDefault}
	}
	return synonyms.ValueFrom(config, client.SourceBroker)
}

// noteUnused says when the configurations hold for nobody now: the name may have a typing error.
func (o *groupConfigOptions) noteUnused(ctx context.Context, c *client.Client) {
	switch groups, err := c.Admin().Groups(ctx, o.group); {
	case errors.Is(err, client.ErrUnknownGroup):
		o.app.Notef("group %q does not exist yet; %s", o.group, o.app.HintFor(app.AboutGroup(ctx, c, o.group, err)))
	case err == nil && groups[0].Type == probe.ClassicProtocol && len(groups[0].Members) > 0:
		o.app.Notef("the members of group %q use the classic protocol, for which these configurations do not hold", o.group)
	}
}
