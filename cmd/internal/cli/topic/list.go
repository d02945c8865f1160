package topic

import (
	"cmp"
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/newtopic"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
)

type topicListOptions struct {
	app      *app.App
	internal bool
}

// topicListOutput is the JSON of topic list.
type topicListOutput struct {
	Topics []newtopic.Output `json:"topics"`
}

func newTopicListCmd(a *app.App) *cobra.Command {
	o := topicListOptions{app: a}
	c := &cobra.Command{
		Use:   "list",
		Short: "List topics",
		Example: `  millrace topic list
  millrace topic list --internal --format json`,
		Args: app.Exactly(0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error { return a.Request(cmd.Context(), o.run) },
	}
	c.Flags().BoolVarP(&o.internal, "internal", "i", false, "also the cluster's own topics")
	return c
}

func (o *topicListOptions) run(ctx context.Context, c *client.Client) error {
	topics, err := c.Admin().List(ctx, o.internal)
	if err != nil {
		return err
	}
	replicas, err := probe.StayingReplicas(ctx, o.app, c)
	if err != nil {
		return err
	}
	out := topicListOutput{Topics: []newtopic.Output{}}
	for _, t := range topics {
		topic := newtopic.ToOutput(t)
		topic = topic.WithReplicas(cmp.Or(replicas[t.Name], topic.ReplicaRange()))
		out.Topics = append(out.Topics, topic)
	}
	return o.app.Print(out, func(w io.Writer) {
		t := app.NewTable("NAME", ">PARTITIONS", ">REPLICAS")
		for _, topic := range out.Topics {
			t.Add(topic.Name, topic.Partitions, topic.ReplicaRange().String())
		}
		t.Write(w)
	})
}
