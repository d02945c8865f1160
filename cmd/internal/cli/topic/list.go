package topic

import (
	"cmp"
	"context"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/newtopic"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/internal/ops/plumbing"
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
		Long: `List topics.

On a terminal the list hides internal topics, such as schedules and retry topics, and says how many.
JSON and pipes lack only those of the brokers, such as __consumer_offsets.`,
		Example: `  millrace topic list
  millrace topic list --internal --format json`,
		Args: app.Exactly(0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error { return a.Request(cmd.Context(), o.run) },
	}
	c.Flags().BoolVarP(&o.internal, "internal", "i", false, "also the internal topics")
	return c
}

func (o *topicListOptions) run(ctx context.Context, c *client.Client) error {
	forPerson := probe.ListsForPerson(o.app)
	topics, err := c.Admin().List(ctx, o.internal || forPerson)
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

	if !forPerson {
		return o.app.Print(out, func(w io.Writer) { writeTopics(w, out.Topics, nil) })
	}

	inventory := probe.TopicInventory(ctx, o.app, c, topics)
	if o.internal {
		return o.app.Print(out, func(w io.Writer) { writeTopics(w, out.Topics, &inventory) })
	}

	out.Topics = slices.DeleteFunc(out.Topics, func(t newtopic.Output) bool {
		_, isInternal := inventory.Topic(t.Name)
		return isInternal
	})
	err = o.app.Print(out, func(w io.Writer) { writeTopics(w, out.Topics, nil) })
	probe.NoteHidden(o.app, len(topics)-len(out.Topics), "topic")
	return err
}

// writeTopics writes the table. With an inventory it says what each internal topic is for.
func writeTopics(w io.Writer, topics []newtopic.Output, inventory *plumbing.Inventory) {
	headers := []string{"NAME", ">PARTITIONS", ">REPLICAS"}
	if inventory != nil {
		headers = append(headers, "PURPOSE")
	}

	t := app.NewTable(headers...)
	for _, topic := range topics {
		row := []any{topic.Name, topic.Partitions, topic.ReplicaRange().String()}
		if inventory != nil {
			role, _ := inventory.Topic(topic.Name)
			row = append(row, role.Purpose)
		}
		t.Add(row...)
	}
	t.Write(w)
}
