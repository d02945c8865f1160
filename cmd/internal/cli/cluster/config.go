package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/configedit"
	"github.com/millrace/millrace/cmd/internal/cli/app/helptext"
	"github.com/millrace/millrace/cmd/internal/synonyms"
)

const listConfigs = "see the keys, their values and which are read-only with: millrace cluster config list"

type clusterConfigOptions struct {
	app     *app.App
	node    *int32 // nil: all brokers
	keys    []string
	altered bool
	all     bool
	edits   configedit.Edits
	dryRun  bool
	yes     bool
}

// clusterConfigOutput is the JSON of cluster config list and get.
type clusterConfigOutput struct {
	Node    *int32              `json:"node"`
	Configs []configedit.Output `json:"configs"`
}

// clusterConfigChangeOutput is the JSON of cluster config set and delete.
type clusterConfigChangeOutput struct {
	DryRun  bool                `json:"dry_run"`
	Node    *int32              `json:"node"`
	Changes []configedit.Change `json:"changes"`
}

func newClusterConfigCmd(a *app.App) *cobra.Command {
	o := &clusterConfigOptions{app: a}
	c := &cobra.Command{
		Use:   "config",
		Short: "Show and alter the configurations of brokers while they run",
		Long: `Show and alter the configurations of brokers while they run.

A value comes from the first of these sources that has one: broker (set with --node),
cluster (set without), static (millrace server -c), default. What is set here outlasts
restarts. The defaults of topics, such as log.retention.ms, hold for all topics without a
value of their own, also for those that exist. Without --node, the static values shown are
those of the first broker that is up.`,
		Args: cobra.ArbitraryArgs,
		RunE: app.RunGroup,
	}
	list := o.command("list [--altered] [--all]", "List the configurations with their sources", app.Exactly(0, "no argument"), o.show, "", " --node 2 --altered")
	list.Flags().BoolVar(&o.altered, "altered", false, "only what was set while brokers ran")
	list.Flags().BoolVar(&o.all, "all", false, "also the keys that have no effect and are not set")
	get := o.command("get KEY...", "Show configurations and what they do", app.AtLeastOne("a key"), o.show, " log.retention.ms", " max.connections --node 2")
	set := o.command("set KEY=VALUE... [-y] [--dry-run]", "Set configurations, all or none", app.AtLeastOne("KEY=VALUE"), o.set,
		" log.retention.ms=30d --dry-run", " max.connections=5000 --node 2")
	remove := o.command("delete KEY... [-y] [--dry-run]", "Take back what was set", app.AtLeastOne("a key"), o.delete,
		" log.retention.ms --dry-run", " max.connections --node 2")
	for _, sub := range []*cobra.Command{set, remove} {
		sub.Flags().BoolVar(&o.dryRun, "dry-run", false, "only check and show what would change")
		sub.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not ask before a change that removes records")
	}
	get.ValidArgsFunction = app.AllBrokerKeys.CompleteNames
	set.ValidArgsFunction, remove.ValidArgsFunction = app.AlterBrokerKeys.CompletePairs, app.AlterBrokerKeys.CompleteNames
	set.Long = set.Short + ".\n\n" + app.UnitsHelp
	c.AddCommand(list, get, set, remove)
	return c
}

// command makes one of the four, with the arguments of two examples.
func (o *clusterConfigOptions) command(use, short string, args cobra.PositionalArgs, run func(context.Context) error, one, two string) *cobra.Command {
	c := &cobra.Command{Use: use + " [--node NODE]", Short: short, Args: args}
	c.Example = fmt.Sprintf("  millrace cluster config %s%s\n  millrace cluster config %s%s", c.Name(), one, c.Name(), two)
	node := c.Flags().Int32("node", 0, "the id of one broker (default: all brokers)")
	app.CommandLineOnly(c, "node")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if o.keys = args; cmd.Flags().Changed("node") {
			o.node = node
		}
		return run(cmd.Context())
	}
	return c
}

// target is what is altered, and the source that its values then have.
func (o *clusterConfigOptions) target() (client.Resource, client.Source) {
	if o.node == nil {
		return client.ClusterResource(), client.SourceCluster
	}
	return client.BrokerResource(*o.node), client.SourceBroker
}

// witness is the broker whose description tells the values: only a broker knows how it was started.
func (o *clusterConfigOptions) witness(ctx context.Context, c *client.Client) (client.Resource, error) {
	brokers, err := app.Service(c).Brokers(ctx)
	if err != nil {
		return client.Resource{}, app.ExplainAdmin(ctx, c, err)
	}
	why, code := "there is no such broker", kerr.BrokerIDNotRegistered
	for _, b := range brokers {
		if o.node != nil && *o.node != b.ID {
			continue
		}
		if b.Up {
			return client.BrokerResource(b.ID), nil
		}
		why, code = "it is down", kerr.BrokerNotAvailable
	}
	target, _ := o.target()
	return client.Resource{}, app.Advise(app.Refused(target.String(), &why, code), "see: millrace cluster brokers")
}

func (o *clusterConfigOptions) show(ctx context.Context) error {
	var configs []client.Config
	err := o.app.Request(ctx, func(ctx context.Context, c *client.Client) error {
		witness, err := o.witness(ctx, c)
		if err == nil {
			configs, err = c.Admin().DescribeConfigs(ctx, witness)
		}
		return err
	})
	if err != nil {
		return err
	}
	_, level := o.target()
	out, known := clusterConfigOutput{Node: o.node, Configs: []configedit.Output{}}, []string{}
	var rows []configedit.Row
	for _, config := range configs {
		known = append(known, config.Key)
		s := synonyms.ValueFrom(config, level)
		if (len(o.keys) == 0 || slices.Contains(o.keys, config.Key)) && (!o.altered || s.Source < client.SourceStatic) {
			out.Configs = append(out.Configs, configedit.Output{Key: config.Key, Value: s.Value, Source: s.Source.String(), ReadOnly: config.ReadOnly, Doc: config.Doc})
			rows = append(rows, configedit.Row{Config: config, Cells: []any{config.Key, s.Value, s.Source, config.ReadOnly}})
		}
	}
	for _, key := range o.keys {
		if !slices.Contains(known, key) {
			return app.Advise(fmt.Errorf("unknown broker configuration %q", key), cmp.Or(app.Nearest(key, known), listConfigs)).Named(kerr.InvalidConfig.Message)
		}
	}
	return o.app.Print(out, func(w io.Writer) {
		configedit.WriteConfigs(w, []string{"KEY", "VALUE", "SOURCE", "READ-ONLY"}, rows, o.all || len(o.keys) > 0)
		for _, c := range out.Configs {
			if len(o.keys) > 0 {
				fmt.Fprintf(w, "\n%s\n", helptext.Row("", app.Escape(c.Key+": "+c.Doc), o.app.HelpWidth()))
			}
		}
	})
}

func (o *clusterConfigOptions) set(ctx context.Context) error {
	for _, pair := range o.keys {
		if err := o.edits.Set.Set(pair); err != nil {
			return app.Usagef("%s", err)
		}
	}
	if err := o.edits.Set.ApplyUnits(); err != nil {
		return err
	}
	return o.alter(ctx)
}

func (o *clusterConfigOptions) delete(ctx context.Context) error {
	o.edits.Delete = o.keys
	return o.alter(ctx)
}

func (o *clusterConfigOptions) alter(ctx context.Context) error {
	target, level := o.target()
	out := clusterConfigChangeOutput{DryRun: o.dryRun, Node: o.node}
	err := o.app.Request(ctx, func(ctx context.Context, c *client.Client) error {
		witness, err := o.witness(ctx, c)
		if err != nil {
			return err
		}
		if out.Changes, err = o.edits.Preview(ctx, c, witness, level); err != nil {
			return err
		}
		return c.Admin().ValidateConfigs(ctx, target, o.edits.Changes()...)
	})
	if errors.Is(err, kerr.InvalidConfig) || errors.Is(err, kerr.InvalidRequest) {
		return app.Advise(err, listConfigs)
	}
	if err == nil && !o.dryRun {
		if err := configedit.ConfirmChanges(o.app, o.yes, out.Changes); err != nil {
			return err
		}
		err = o.app.Request(ctx, func(ctx context.Context, c *client.Client) error {
			return c.Admin().AlterConfigs(ctx, target, o.edits.Changes()...)
		})
	}
	if err != nil {
		return err
	}
	return o.app.Print(out, func(w io.Writer) {
		configedit.WriteChanges(w, out.Changes, o.dryRun)
		where := "all brokers"
		if o.node != nil {
			where = fmt.Sprint("broker ", *o.node)
		}
		app.WriteOutcome(w, o.dryRun, "alter", "altered", app.Count(len(o.edits.Changes()), "configuration")+" of "+where)
	})
}
