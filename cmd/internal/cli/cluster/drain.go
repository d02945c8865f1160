package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/progress"
	"github.com/millrace/millrace/server/admin"
)

type clusterDrainOptions struct {
	app    *app.App
	broker int32
	dryRun bool
}

// DrainOutput is the JSON of cluster drain.
type DrainOutput struct {
	Broker  int32 `json:"broker"`
	DryRun  bool  `json:"dry_run"`
	Leaders int   `json:"leaders"` // partitions that it leads, or in a dry run would give away
	// SafeToStop: its partitions and the metadata take writes without it and the other drained brokers.
	SafeToStop     bool                `json:"safe_to_stop"`
	MetadataQuorum bool                `json:"metadata_quorum"` // without the broker
	NoQuorum       []noQuorumPartition `json:"no_quorum"`       // partitions, without the broker
	// CountedAsStopped are the other drained brokers that are up, and with which more would take writes.
	CountedAsStopped []int32 `json:"counted_as_stopped,omitempty"`
}

// noQuorumPartition is a partition that nobody can write to when the broker stops.
type noQuorumPartition struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Replicas  []int32 `json:"replicas"`
	ISR       []int32 `json:"isr"`
	// MinInSync is the topic's min.insync.replicas, if that is above a majority.
	MinInSync int `json:"min_insync_replicas,omitempty"`
}

func newClusterDrainCmd(a *app.App) *cobra.Command {
	o := clusterDrainOptions{app: a}
	c := a.Declare(app.Traits{Needs: app.Needs{Cluster: "Alter"}}, &cobra.Command{
		Use:   "drain NODE [--dry-run]",
		Short: "Move leadership away from a broker and keep it away; exit 1 if it cannot be stopped",
		Long: `Move leadership away from a broker and keep it away; exit 1 if it cannot be stopped.

A drained broker keeps its replicas. It gets no leadership and no new replica that another
broker can take, until: millrace cluster undrain NODE. This waits until it leads nothing
and the other replicas have caught up, and tells whether it can be stopped: whether the
metadata and its partitions take writes without it and the other drained brokers. A write
needs a majority, and min.insync.replicas.`,
		Example: `  millrace cluster drain 2
  millrace cluster drain 2 --dry-run`,
		Args: app.Exactly(1, "the id of a broker"),
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if o.broker, err = brokerID(args[0]); err != nil {
				return err
			}
			return a.Request(cmd.Context(), o.run)
		},
	})
	c.Flags().BoolVar(&o.dryRun, "dry-run", false, "only show what would be done")
	return c
}

// brokerID reads the id of a broker.
func brokerID(text string) (int32, error) {
	id, err := strconv.ParseInt(text, 10, 32)
	if err != nil || id < 0 {
		return 0, app.Usagef("%q is no id of a broker", text).WithHint("see: millrace cluster brokers")
	}
	return int32(id), nil
}

func (o *clusterDrainOptions) run(ctx context.Context, c *client.Client) error {
	p := progress.New(o.app, fmt.Sprintf("drain broker %d", o.broker), "left to hand over or to catch up")
	options := admin.DrainOptions{DryRun: o.dryRun, Progress: func(s admin.DrainStatus) { p.Left(s.Movable + s.CatchingUp) }}
	status, err := app.Service(c).Drain(ctx, o.broker, options)
	outcome := status.Outcome(o.broker, options)
	if errors.As(err, new(*admin.IncompleteError)) {
		return app.Advise(app.Late(errors.New(outcome.State)), "wait longer with --timeout; see what is behind: millrace cluster health")
	}
	if err != nil {
		return app.ExplainAdmin(ctx, c, err)
	}
	return o.finish(status, outcome)
}

// finish prints what is the case now.
func (o *clusterDrainOptions) finish(status admin.DrainStatus, outcome admin.DrainOutcome) error {
	out := DrainOutput{Broker: o.broker, DryRun: o.dryRun, Leaders: status.Leaders,
		SafeToStop: status.SafeToStop, MetadataQuorum: status.MetadataQuorum, NoQuorum: []noQuorumPartition{},
		CountedAsStopped: status.CountedAsStopped}
	for _, p := range status.NoQuorum {
		out.NoQuorum = append(out.NoQuorum, noQuorumPartition{p.Topic, p.Partition, app.OrEmpty(p.Replicas), app.OrEmpty(p.ISR), status.MinInSync[p.Topic]})
	}

	err := o.app.Print(out, func(w io.Writer) { out.write(w, outcome) })
	if err == nil && !out.SafeToStop {
		return &app.Silent{Code: app.ExitError}
	}
	return err
}

func (out DrainOutput) write(w io.Writer, outcome admin.DrainOutcome) {
	if out.DryRun {
		app.WriteOutcome(w, true, "drain", "", fmt.Sprint("broker ", out.Broker))
	}
	fmt.Fprintln(w, outcome.State)
	for _, line := range outcome.Advice {
		fmt.Fprintln(w, line)
	}
	if len(out.NoQuorum) == 0 {
		return
	}

	t := app.NewTable("TOPIC", ">PARTITION", "REPLICAS", "ISR")
	for _, p := range out.NoQuorum {
		t.Add(p.Topic, p.Partition, app.Join(p.Replicas), app.Join(p.ISR))
	}
	t.Write(w)
}

type clusterUndrainOptions struct {
	app    *app.App
	broker int32
	dryRun bool
}

// clusterUndrainOutput is the JSON of cluster undrain.
type clusterUndrainOutput struct {
	Broker  int32 `json:"broker"`
	DryRun  bool  `json:"dry_run"`
	Drained bool  `json:"was_drained"`
}

func newClusterUndrainCmd(a *app.App) *cobra.Command {
	o := clusterUndrainOptions{app: a}
	c := a.Declare(app.Traits{Needs: app.Needs{Cluster: "Alter"}}, &cobra.Command{
		Use:   "undrain NODE [--dry-run]",
		Short: "Let a drained broker lead partitions and get replicas again",
		Example: `  millrace cluster undrain 2
  millrace cluster undrain 2 --dry-run`,
		Args: app.Exactly(1, "the id of a broker"),
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if o.broker, err = brokerID(args[0]); err != nil {
				return err
			}
			return a.Request(cmd.Context(), o.run)
		},
	})
	c.Flags().BoolVar(&o.dryRun, "dry-run", false, "only show what would be done")
	return c
}

func (o *clusterUndrainOptions) run(ctx context.Context, c *client.Client) error {
	wasDrained, err := app.Service(c).Undrain(ctx, o.broker, admin.DrainOptions{DryRun: o.dryRun})
	if err != nil {
		return app.ExplainAdmin(ctx, c, err)
	}
	out := clusterUndrainOutput{Broker: o.broker, DryRun: o.dryRun, Drained: wasDrained}
	return o.app.Print(out, func(w io.Writer) {
		switch {
		case !out.Drained:
			fmt.Fprintf(w, "broker %d is not drained\n", o.broker)
		case o.dryRun:
			app.WriteOutcome(w, true, "let", "", fmt.Sprintf("broker %d lead partitions and get replicas again", o.broker))
		default:
			fmt.Fprintf(w, "broker %d is drained no more; what it should lead comes back by itself,\nunless auto.leader.rebalance.enable is false\n", o.broker)
		}
	})
}
