package apply

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/generate"
	"github.com/millrace/millrace/cmd/internal/system/live"
	"github.com/millrace/millrace/cmd/internal/system/plan"
	"github.com/millrace/millrace/internal/rules"
)

type exportOptions struct {
	connection
	topics []string
}

// NewExportCmd returns millrace export.
func NewExportCmd(a *app.App) *cobra.Command {
	o := &exportOptions{connection: connection{app: a}}
	c := a.Declare(app.Traits{Heading: app.OperateCluster}, &cobra.Command{
		Use:   "export [--topics GLOB,...]",
		Short: "Print the cluster as a file for apply",
		Long: `Print the cluster's topics, schemas, queues, users, ACLs and quotas as a file for "millrace apply". It has no records, passwords or defaults, and only the latest version of each schema.

With --topics it has only those topics, with their schedules and schemas.`,
		Example: `  millrace export > system.yaml
  millrace export --topics 'shop.*'`,
		Args: app.Exactly(0, "no argument: it writes to standard output"),
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	})

	o.addFlags(c)
	c.Flags().StringSliceVar(&o.topics, "topics", nil, "only the topics that match a `GLOB`; separate several with commas")
	app.CommandLineOnly(c, "topics")
	return c
}

func (o *exportOptions) run(ctx context.Context) error {
	a := o.app
	if a.Typed("topics") && len(o.topics) == 0 {
		return app.Usagef("--topics is empty").WithHint("leave it out to export everything")
	}

	cluster, err := o.open(ctx)
	if err != nil {
		return err
	}
	defer cluster.Client.Close()

	state, unread, err := o.read(ctx, cluster)
	if err != nil {
		return err
	}

	system, undeclarable := plan.Export(state)
	var comments []byte
	for _, what := range slices.Concat(unread, undeclarable) {
		a.Notef("the file lacks %s", what)
		comments = fmt.Appendf(comments, "# This file lacks %s.\n", app.Escape(what))
	}

	text, err := system.YAML()
	if err != nil {
		return err
	}
	if a.Format != "json" {
		return a.Write(append(comments, text...))
	}

	value, err := generate.File{Text: text, Syntax: generate.YAML}.Value()
	if err != nil {
		return err
	}
	return a.Print(value, nil)
}

func (o *exportOptions) read(ctx context.Context, cluster *live.Cluster) (_ *plan.State, leftOut []string, _ error) {
	if len(o.topics) == 0 {
		return cluster.ReadAll(ctx)
	}

	var globs []*regexp.Regexp
	for _, glob := range o.topics {
		globs = append(globs, rules.Wildcard(glob))
	}
	state, leftOut, err := cluster.ReadSome(ctx, func(topic string) bool {
		return slices.ContainsFunc(globs, func(glob *regexp.Regexp) bool { return glob.MatchString(topic) })
	})
	if err != nil {
		return nil, nil, err
	}

	names := slices.Collect(maps.Keys(state.Topics))
	for i, glob := range globs {
		if !slices.ContainsFunc(names, glob.MatchString) {
			return nil, nil, app.Advise(fmt.Errorf("no topic matches %q", o.topics[i]), app.HintListTopics)
		}
	}
	return state, leftOut, nil
}
