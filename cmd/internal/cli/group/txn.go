package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/opentxn"
	"github.com/millrace/millrace/cmd/internal/grouptext"
)

const listTransactions = "list transactional ids with: millrace txn list --all"

// txnOutput is the JSON of a transactional id.
type txnOutput struct {
	ID             string               `json:"transactional_id"`
	State          string               `json:"state"`
	Open           bool                 `json:"open"`
	Started        *time.Time           `json:"started"`     // null unless it is open
	AgeSeconds     float64              `json:"age_seconds"` // 0 unless it is open
	TimeoutSeconds float64              `json:"timeout_seconds"`
	ProducerID     int64                `json:"producer_id"`
	ProducerEpoch  int16                `json:"producer_epoch"`
	Coordinator    int32                `json:"coordinator"`
	Partitions     []txnPartitionOutput `json:"partitions"`
}

type txnPartitionOutput struct {
	app.PartitionOfTopic
	// StartOffset is set by txn describe alone, and only where the transaction has records.
	StartOffset *int64 `json:"start_offset,omitempty"`
}

// hangingOutput is the JSON of a transaction that no coordinator will end.
type hangingOutput struct {
	Topic         string  `json:"topic"`
	Partition     int32   `json:"partition"`
	StartOffset   int64   `json:"start_offset"`
	ProducerID    int64   `json:"producer_id"`
	ProducerEpoch int16   `json:"producer_epoch"`
	AgeSeconds    float64 `json:"age_seconds"` // of its last record; -1: not known
}

// NewTxnCmd returns millrace txn.
func NewTxnCmd(a *app.App) *cobra.Command {
	c := a.Declare(app.Traits{Heading: app.WorkWithData}, &cobra.Command{
		Use:   "txn",
		Short: "List, describe and abort transactions",
		Args:  cobra.ArbitraryArgs,
		RunE:  app.RunGroup,
	})
	c.AddCommand(newTxnListCmd(a), newTxnDescribeCmd(a), newTxnAbortCmd(a))
	return c
}

func toTxnOutput(a *app.App, t client.TransactionInfo) txnOutput {
	out := txnOutput{
		ID: t.ID, State: t.State, Open: opentxn.IsOpen(t), TimeoutSeconds: grouptext.Seconds(t.Timeout),
		ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch, Coordinator: t.Coordinator, Partitions: []txnPartitionOutput{},
	}
	if out.Open {
		out.Started, out.AgeSeconds = new(t.Started.UTC()), grouptext.Seconds(opentxn.Age(a, t.Started))
	}
	for _, p := range eachPartition(t.Partitions) {
		out.Partitions = append(out.Partitions, txnPartitionOutput{PartitionOfTopic: p})
	}
	return out
}

func toHangingOutput(a *app.App, p client.ProducerInfo) hangingOutput {
	return hangingOutput{p.Topic, p.Partition, p.TransactionStart, p.ID, p.Epoch, grouptext.Seconds(opentxn.Age(a, p.LastWrite))}
}

// txnTable has a row for each hanging transaction and each transactional id.
func txnTable(a *app.App, hanging []client.ProducerInfo, ids ...client.TransactionInfo) *app.Table {
	t := app.NewTable("TRANSACTIONAL-ID", "STATE", ">AGE", ">TIMEOUT", ">PRODUCER", "PARTITIONS")
	for _, p := range hanging {
		t.Add("", "Hanging", grouptext.Age(opentxn.Age(a, p.LastWrite)), "", p.ID, fmt.Sprintf("%s:%d", p.Topic, p.Partition))
	}
	for _, id := range ids {
		age := ""
		if opentxn.IsOpen(id) {
			age = grouptext.Age(opentxn.Age(a, id.Started))
		}
		t.Add(id.ID, id.State, age, grouptext.Age(id.Timeout), id.ProducerID, grouptext.Partitions(id.Partitions))
	}
	return t
}

// findTransaction describes an id. If there is none, the error names the one that may be meant.
func findTransaction(ctx context.Context, c *client.Client, id string) (client.TransactionInfo, error) {
	if id == "" {
		return client.TransactionInfo{}, app.Usagef("the transactional id is empty").WithHint(listTransactions)
	}
	found, err := c.Admin().Transactions(ctx, id)
	if len(found) > 0 {
		return found[0], nil
	}
	if errors.Is(err, client.ErrUnknownTransaction) {
		listed, _ := c.Admin().Kadm().ListTransactions(ctx, nil, nil) // without it there is no suggestion
		err = app.Advise(fmt.Errorf("transactional id %q does not exist", id),
			strings.TrimSpace(app.Nearest(id, listed.TransactionalIDs())+" "+listTransactions)).Named(codeNoTransaction)
	}
	return client.TransactionInfo{}, err
}

// codeNoTransaction is Kafka's name for an unknown id. It also serves for an offset at which no
// transaction begins.
const codeNoTransaction = "TRANSACTIONAL_ID_NOT_FOUND"

// completeTransactions offers the transactional ids that are in one of these states, or all.
func completeTransactions(a *app.App, states ...string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		return app.Offer(a.AskCluster(cmd, func(ctx context.Context, c *client.Client) []string {
			listed, _ := c.Admin().Kadm().ListTransactions(ctx, nil, states) // those of the brokers that respond
			return listed.TransactionalIDs()
		}), args, typed)
	}
}

// eachPartition flattens the partitions of topics. The result is not nil.
func eachPartition(topics []client.TopicPartitions) []app.PartitionOfTopic {
	all := []app.PartitionOfTopic{}
	for _, t := range topics {
		for _, p := range t.Partitions {
			all = append(all, app.PartitionOfTopic{Topic: t.Topic, Partition: p})
		}
	}
	return all
}

// hasPartition reports whether a partition is among those of topics.
func hasPartition(topics []client.TopicPartitions, topic string, partition int32) bool {
	return slices.ContainsFunc(topics, func(t client.TopicPartitions) bool {
		return t.Topic == topic && slices.Contains(t.Partitions, partition)
	})
}
