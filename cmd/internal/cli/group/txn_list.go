package group

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/opentxn"
	"github.com/millrace/millrace/cmd/internal/cli/app/watch"
)

type txnListOptions struct {
	app   *app.App
	all   bool
	topic string
}

// txnListOutput is the JSON of txn list.
type txnListOutput struct {
	Transactions []txnOutput     `json:"transactions"`
	Hanging      []hangingOutput `json:"hanging"`
}

func newTxnListCmd(a *app.App) *cobra.Command {
	o := txnListOptions{app: a}
	c := &cobra.Command{
		Use:   "list [--topic TOPIC | --all] [--watch]",
		Short: "List open transactions, the oldest first",
		Long: `List open transactions, the oldest first.

In each of its partitions, consumers with read_committed wait at the first record of an open
transaction. Its coordinator aborts it when AGE reaches TIMEOUT.

No coordinator will end a transaction in the state Hanging. It has no transactional id, its AGE is
that of its last record, and a note gives the command that aborts it.`,
		Example: `  millrace txn list
  millrace txn list --topic orders
  millrace txn list --all --format json`,
		Args: app.Exactly(0, "no argument"),
	}
	c.Flags().BoolVar(&o.all, "all", false, "also list the transactional ids that have no open transaction")
	c.Flags().StringVar(&o.topic, "topic", "", "only the transactions that are open in this topic")
	app.CommandLineOnly(c, "all", "topic")
	watch := watch.AddFlags(a, c)
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		if o.all && o.topic != "" {
			return app.Usagef("--all cannot be used with --topic").WithHint("only an open transaction has topics: leave --all out")
		}
		return watch.Request(cmd.Context(), o.run)
	}
	return c
}

func (o *txnListOptions) run(ctx context.Context, c *client.Client) error {
	var only []client.TopicPartitions
	if o.topic != "" {
		if _, err := c.Admin().Describe(ctx, o.topic); err != nil {
			return app.AboutTopic(ctx, c, o.topic, err, app.HintListTopics)
		}
		only = []client.TopicPartitions{{Topic: o.topic}}
	}
	ids, hanging, err := opentxn.Survey(ctx, c, only...)
	if err != nil && len(ids)+len(hanging) == 0 || errors.Is(err, context.Canceled) {
		return err
	}
	return errors.Join(o.show(ids, hanging), err)
}

func (o *txnListOptions) show(ids []client.TransactionInfo, hanging []client.ProducerInfo) error {
	known := len(ids)
	ids = slices.DeleteFunc(ids, func(t client.TransactionInfo) bool {
		inTopic := slices.ContainsFunc(t.Partitions, func(p client.TopicPartitions) bool { return p.Topic == o.topic })
		return !o.all && !opentxn.IsOpen(t) || o.topic != "" && !inTopic
	})
	out := txnListOutput{Transactions: []txnOutput{}, Hanging: []hangingOutput{}}
	for _, t := range ids {
		out.Transactions = append(out.Transactions, toTxnOutput(o.app, t))
	}
	for _, p := range hanging {
		out.Hanging = append(out.Hanging, toHangingOutput(o.app, p))
	}
	err := o.app.Print(out, txnTable(o.app, hanging, ids...).Write)
	if o.app.Format != "text" {
		return err
	}
	for _, p := range hanging {
		o.app.Notef("no coordinator will end the transaction in %s:%d; abort it with: %s", p.Topic, p.Partition, opentxn.AbortHangingCommand(p))
	}
	if len(ids)+len(hanging) == 0 && known > 0 && o.topic == "" {
		o.app.Notef("no transaction is open; --all lists %s", app.Count(known, "transactional id"))
	}
	return err
}
