package group

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/opentxn"
	"github.com/millrace/millrace/cmd/internal/grouptext"
)

type txnDescribeOptions struct {
	app *app.App
	id  string
}

func newTxnDescribeCmd(a *app.App) *cobra.Command {
	o := txnDescribeOptions{app: a}
	c := a.Declare(app.Traits{Needs: app.Needs{TxnID: "Describe"}}, &cobra.Command{
		Use:   "describe ID",
		Short: "Show a transactional id, and where its open transaction begins",
		Long: `Show a transactional id, and where its open transaction begins.

START-OFFSET is the transaction's first record in a partition, at which consumers with
read_committed wait. It is - if the transaction has written nothing there.`,
		Example: `  millrace txn describe teller-1
  millrace txn describe teller-1 --format json`,
		Args:              app.Exactly(1, "a transactional id"),
		ValidArgsFunction: app.ByPosition(completeTransactions(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.id = args[0]
			return a.Request(cmd.Context(), o.run)
		},
	})
	return c
}

func (o *txnDescribeOptions) run(ctx context.Context, c *client.Client) error {
	t, err := findTransaction(ctx, c, o.id)
	if err != nil {
		return err
	}
	out, starts := toTxnOutput(o.app, t), map[app.PartitionOfTopic]*int64{}
	var incomplete error
	if len(t.Partitions) > 0 {
		var producers []client.ProducerInfo
		producers, incomplete = c.Admin().Producers(ctx, t.Partitions...)
		for _, p := range producers {
			if p.ID == t.ProducerID && p.TransactionStart >= 0 {
				starts[app.PartitionOfTopic{Topic: p.Topic, Partition: p.Partition}] = &p.TransactionStart
			}
		}
	}
	for i, p := range out.Partitions {
		out.Partitions[i].StartOffset = starts[p.PartitionOfTopic]
	}
	err = o.app.Print(out, func(w io.Writer) { o.write(w, t, out.Partitions, incomplete != nil) })
	if incomplete != nil {
		o.app.Notef("not all start offsets are known: %s", app.OneLine(incomplete))
	}
	return err
}

func (o *txnDescribeOptions) write(w io.Writer, t client.TransactionInfo, partitions []txnPartitionOutput, incomplete bool) {
	line := func(name string, value any) { fmt.Fprintf(w, "%-18s%s\n", name, app.Escape(fmt.Sprint(value))) }
	line("TRANSACTIONAL-ID", t.ID)
	line("STATE", t.State)
	if opentxn.IsOpen(t) {
		line("STARTED", t.Started.UTC().Format(time.RFC3339))
		line("AGE", grouptext.Age(opentxn.Age(o.app, t.Started)))
	}
	line("TIMEOUT", grouptext.Age(t.Timeout))
	line("PRODUCER", t.ProducerID)
	line("EPOCH", t.ProducerEpoch)
	line("COORDINATOR", t.Coordinator)
	if len(partitions) == 0 {
		return
	}
	rows := app.NewTable("TOPIC", ">PARTITION", ">START-OFFSET")
	for _, p := range partitions {
		var start any = ""
		if p.StartOffset != nil {
			start = *p.StartOffset
		} else if incomplete {
			start = grouptext.Unknown
		}
		rows.Add(p.Topic, p.Partition, start)
	}
	fmt.Fprintln(w)
	rows.Write(w)
}
