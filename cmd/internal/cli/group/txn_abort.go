package group

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/opentxn"
)

const txnAbortHelp = `Abort an open transaction, so that consumers with read_committed go on. They never get its
records.

With a transactional id, the transaction is aborted in all its partitions, and its producer is
fenced: it fails, and has to be started again. An id without an open transaction is left as it is.
If the producer commits first, the command says so and fails.
If a client from before KIP-890 commits at that moment, its next transaction may be aborted
instead. In JSON, "aborted" tells whether anything was aborted.

The second form is for a hanging transaction, which no coordinator will end; txn list and debug
repair print it. It aborts the transaction in that partition alone, also if it was committed in its
others.`

type txnAbortOptions struct {
	app    *app.App
	start  int64
	yes    bool
	dryRun bool
}

// txnAbortOutput is the JSON of txn abort. It shows the transaction as it was before.
type txnAbortOutput struct {
	DryRun      bool           `json:"dry_run"`
	Aborted     bool           `json:"aborted"`
	Transaction *txnOutput     `json:"transaction,omitempty"`
	Hanging     *hangingOutput `json:"hanging,omitempty"`
}

func newTxnAbortCmd(a *app.App) *cobra.Command {
	o := txnAbortOptions{app: a}
	c := &cobra.Command{
		Use:   "abort ID | TOPIC PARTITION --start-offset N [-y] [--dry-run]",
		Short: "Abort an open transaction",
		Long:  txnAbortHelp,
		Example: `  millrace txn abort teller-1 --dry-run
  millrace txn abort teller-1 -y
  millrace txn abort orders 0 --start-offset 1200`,
		Args: app.AtLeastOne("a transactional id"),
		RunE: o.run,
		ValidArgsFunction: func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			if cmd.Flags().Changed("start-offset") {
				return app.ByPosition(a.CompleteTopics)(cmd, args, typed)
			}
			return app.ByPosition(completeTransactions(a, "Ongoing"))(cmd, args, typed)
		},
	}
	c.Flags().Int64Var(&o.start, "start-offset", 0, "the offset `N` at which a hanging transaction begins")
	c.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not ask")
	c.Flags().BoolVar(&o.dryRun, "dry-run", false, "only show what would be aborted")
	app.CommandLineOnly(c, "start-offset")
	return c
}

func (o *txnAbortOptions) run(cmd *cobra.Command, args []string) error {
	const seeList = "for a hanging transaction, copy the command from: millrace txn list"
	switch hanging := cmd.Flags().Changed("start-offset"); {
	case !hanging && args[0] == "-": // what txn list shows in place of an id
		return app.Usagef("a hanging transaction has no transactional id").WithHint(seeList)
	case !hanging && len(args) == 1:
		return o.abortByID(cmd.Context(), args[0])
	case !hanging || len(args) != 2:
		return app.Usagef("txn abort takes one transactional id, or a topic and a partition with --start-offset").WithHint(seeList)
	case o.start < 0:
		return app.Usagef("--start-offset %d is less than 0", o.start).WithHint(seeList)
	}
	partition, err := strconv.ParseUint(args[1], 10, 31)
	if err != nil {
		return app.Usagef("%q is no partition", args[1]).WithHint(seeList)
	}
	return o.abortHanging(cmd.Context(), args[0], int32(partition))
}

func (o *txnAbortOptions) abortByID(ctx context.Context, id string) error {
	var shown client.TransactionInfo
	err := o.app.Request(ctx, func(ctx context.Context, c *client.Client) (err error) {
		shown, err = findTransaction(ctx, c, id)
		return err
	})
	out := txnAbortOutput{DryRun: o.dryRun, Transaction: new(toTxnOutput(o.app, shown))}
	switch {
	case err != nil:
		return err
	case shown.State == "PrepareCommit":
		return app.Advise(fmt.Errorf("the transaction of %q is being committed, which cannot be undone", id),
			"it ends once its partitions have leaders; see: millrace cluster health").Named(kerr.InvalidTxnState.Message)
	case !opentxn.IsOpen(shown):
		return o.app.Print(out, func(w io.Writer) {
			fmt.Fprintf(w, "%s has no open transaction (%s); nothing was changed\n", app.Escape(id), shown.State)
		})
	}
	what := "the transaction of " + app.Escape(id)
	return o.abort(ctx, out, txnTable(o.app, nil, shown), what, "Abort it, and fence its producer?", func(ctx context.Context, c *client.Client) error {
		// While the question was read, a healthy producer may have gone on to its next transaction.
		now, err := findTransaction(ctx, c, id)
		if err != nil {
			return err
		}
		if !now.Started.Equal(shown.Started) || now.ProducerID != shown.ProducerID || now.State == "PrepareCommit" {
			return app.Advise(fmt.Errorf("the transaction of %q has ended meanwhile (the id is now in state %s); nothing was changed", id, now.State),
				"see what is open now: millrace txn list").Named(kerr.InvalidTxnState.Message)
		}
		switch err = c.Admin().AbortDescribed(ctx, now); {
		case errors.Is(err, client.ErrCommitted):
			return app.Advise(fmt.Errorf("the transaction of %q was committed before the abort arrived, and consumers get its records", id),
				"its producer is fenced all the same, and has to be started again").Named(kerr.InvalidTxnState.Message)
		case errors.Is(err, client.ErrOutcomeUnknown):
			return app.Advise(err, "look for its records with millrace consume; its producer has to be started again")
		}
		return err
	})
}

func (o *txnAbortOptions) abortHanging(ctx context.Context, topic string, partition int32) error {
	var shown client.ProducerInfo
	err := o.app.Request(ctx, func(ctx context.Context, c *client.Client) (err error) {
		shown, err = o.findHanging(ctx, c, topic, partition)
		return app.AboutTopic(ctx, c, topic, err, app.HintListTopics)
	})
	if err != nil {
		return err
	}
	out := txnAbortOutput{DryRun: o.dryRun, Hanging: new(toHangingOutput(o.app, shown))}
	what := fmt.Sprintf("the transaction at offset %d of %s:%d", o.start, topic, partition)
	return o.abort(ctx, out, txnTable(o.app, []client.ProducerInfo{shown}), what, "Abort it in this partition?", func(ctx context.Context, c *client.Client) error {
		return c.Admin().AbortHanging(ctx, topic, partition, o.start)
	})
}

// findHanging returns the hanging transaction that begins at --start-offset. If there is none, the
// error has the command for what is open there instead.
func (o *txnAbortOptions) findHanging(ctx context.Context, c *client.Client, topic string, partition int32) (none client.ProducerInfo, _ error) {
	only := client.TopicPartitions{Topic: topic, Partitions: []int32{partition}}
	named := func(p client.ProducerInfo) bool { return p.TransactionStart == o.start }
	hanging, err := c.Admin().HangingTransactions(ctx, only)
	if err != nil {
		return none, err
	}
	if i := slices.IndexFunc(hanging, named); i >= 0 {
		return hanging[i], nil
	}
	producers, err := c.Admin().Producers(ctx, only)
	if err != nil {
		return none, err
	}
	where, hint := fmt.Sprintf("offset %d of topic %q partition %d", o.start, topic, partition), "see what is open: "+opentxn.ListInTopic(topic)
	i := slices.IndexFunc(producers, named)
	if i < 0 {
		if len(hanging) > 0 {
			hint = "another one hangs there: " + opentxn.AbortHangingCommand(hanging[0])
		}
		return none, app.Advise(fmt.Errorf("no open transaction begins at %s", where), hint).Named(codeNoTransaction)
	}
	if owners, _ := c.Admin().Kadm().ListTransactions(ctx, []int64{producers[i].ID}, nil); len(owners) > 0 {
		hint = "abort it in all its partitions with: " + opentxn.AbortCommand(owners.TransactionalIDs()[0])
	}
	return none, app.Advise(fmt.Errorf("the transaction at %s is not hanging: its coordinator will end it", where), hint).
		Named(kerr.InvalidTxnState.Message)
}

// abort shows the transaction and asks, and then calls do.
func (o *txnAbortOptions) abort(ctx context.Context, out txnAbortOutput, shown *app.Table, what, question string, do func(context.Context, *client.Client) error) error {
	if !o.dryRun {
		if !o.yes {
			shown.Write(o.app.Err)
		}
		if err := o.app.Confirm(o.yes, question); err != nil {
			return err
		}
		if err := o.app.Request(ctx, do); err != nil {
			return err
		}
		out.Aborted = true
	}
	return o.app.Print(out, func(w io.Writer) {
		if o.dryRun {
			shown.Write(w)
		}
		app.WriteOutcome(w, o.dryRun, "abort", "aborted", what)
	})
}
