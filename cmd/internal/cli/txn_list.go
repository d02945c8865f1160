package cli

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
)

type txnListOptions struct {
	app   *app
	all   bool
	topic string
}

// txnListOutput is the JSON of txn list.
type txnListOutput struct {
	Transactions []txnOutput     `json:"transactions"`
	Hanging      []hangingOutput `json:"hanging"`
}

func newTxnListCmd(a *app) *cobra.Command {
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
		Args: exactly(0, "no argument"),
	}
	c.Flags().BoolVar(&o.all, "all", false, "also list the transactional ids that have no open transaction")
	c.Flags().StringVar(&o.topic, "topic", "", "only the transactions that are open in this topic")
	commandLineOnly(c, "all", "topic")
	watch := addWatch(a, c)
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		if o.all && o.topic != "" {
			return usagef("--all cannot be used with --topic").withHint("only an open transaction has topics: leave --all out")
		}
		return watch.request(cmd.Context(), o.run)
	}
	return c
}

func (o *txnListOptions) run(ctx context.Context, c *client.Client) error {
	var only []client.TopicPartitions
	if o.topic != "" {
		if _, err := c.Admin().Describe(ctx, o.topic); err != nil {
			return aboutTopic(ctx, c, o.topic, err, listTopics)
		}
		only = []client.TopicPartitions{{Topic: o.topic}}
	}
	ids, hanging, err := surveyTransactions(ctx, c, only...)
	if err != nil && len(ids)+len(hanging) == 0 || errors.Is(err, context.Canceled) {
		return err
	}
	return errors.Join(o.show(ids, hanging), err)
}

// surveyTransactions returns all transactional ids, the oldest transaction first, and the hanging
// transactions of these partitions or of all. With an error it returns what the other brokers said.
func surveyTransactions(ctx context.Context, c *client.Client, only ...client.TopicPartitions) ([]client.TransactionInfo, []client.ProducerInfo, error) {
	var hanging []client.ProducerInfo
	searched := make(chan error)
	go func() { // so that a broker that does not respond is waited for once
		var err error
		hanging, err = c.Admin().HangingTransactions(ctx, only...)
		searched <- err
	}()
	ids, err := c.Admin().Transactions(ctx)
	slices.SortFunc(ids, oldestFirst)
	err = cmp.Or(err, <-searched)
	return ids, hanging, err
}

func (o *txnListOptions) show(ids []client.TransactionInfo, hanging []client.ProducerInfo) error {
	known := len(ids)
	ids = slices.DeleteFunc(ids, func(t client.TransactionInfo) bool {
		inTopic := slices.ContainsFunc(t.Partitions, func(p client.TopicPartitions) bool { return p.Topic == o.topic })
		return !o.all && !isOpen(t) || o.topic != "" && !inTopic
	})
	out := txnListOutput{Transactions: []txnOutput{}, Hanging: []hangingOutput{}}
	for _, t := range ids {
		out.Transactions = append(out.Transactions, o.app.toTxnOutput(t))
	}
	for _, p := range hanging {
		out.Hanging = append(out.Hanging, o.app.toHangingOutput(p))
	}
	err := o.app.print(out, o.app.txnTable(hanging, ids...).write)
	if o.app.format != "text" {
		return err
	}
	for _, p := range hanging {
		o.app.notef("no coordinator will end the transaction in %s:%d; abort it with: %s", p.Topic, p.Partition, abortHangingCommand(p))
	}
	if len(ids)+len(hanging) == 0 && known > 0 && o.topic == "" {
		o.app.notef("no transaction is open; --all lists %s", count(known, "transactional id"))
	}
	return err
}
