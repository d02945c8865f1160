package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/reassign"
	"github.com/millrace/millrace/server/admin"
)

type clusterDecommissionOptions struct {
	app    *app.App
	broker int32
	dryRun bool
	mover  *reassign.Mover
}

// DecommissionOutput is the JSON of cluster decommission.
type DecommissionOutput struct {
	Broker int32 `json:"broker"`
	reassign.Output
	Unregistered   bool `json:"unregistered"`    // the cluster has forgotten it
	MetadataQuorum bool `json:"metadata_quorum"` // the cluster can do without its vote
}

func newClusterDecommissionCmd(a *app.App) *cobra.Command {
	o := clusterDecommissionOptions{app: a}
	c := a.Declare(app.Traits{Needs: app.Needs{Cluster: "Alter"}}, &cobra.Command{
		Use:   "decommission NODE [--dry-run]",
		Short: "Empty a broker for good: drain it, move its replicas away, and forget it once it is down",
		Long: `Empty a broker for good: drain it, move its replicas away, and forget it once it is down.

It is refused if the other brokers are too few for the replicas; the system's own topics
then have fewer. While the broker is up it is emptied; stop it then, and run this again: a
broker that is down and empty is forgotten. A broker that is down already is emptied too,
from the replicas of the others. To take it back: millrace cluster move --cancel, and
millrace cluster undrain NODE.

Replicas go to brokers whose volumes stay below 80%, where the racks leave a choice. It is
refused if they do not fit on the other brokers' disks.`,
		Example: `  millrace cluster decommission 3 --dry-run
  millrace cluster decommission 3`,
		Args: app.Exactly(1, "the id of a broker"),
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if o.broker, err = brokerID(args[0]); err != nil {
				return err
			}
			if o.mover.Parallel < 1 {
				return app.Usagef("--parallel must be at least 1")
			}
			reassign.Patient(a, cmd, o.dryRun)
			return a.Request(cmd.Context(), o.run)
		},
	})
	o.mover = reassign.AddFlags(a, c, &o.dryRun)
	return c
}

func (o *clusterDecommissionOptions) run(ctx context.Context, c *client.Client) (err error) {
	var result admin.DecommissionResult
	if o.dryRun {
		result, err = app.Service(c).PreviewDecommission(ctx, o.broker)
	} else {
		options := o.mover.MoveOptions(ctx, c, fmt.Sprintf("decommission broker %d", o.broker))
		result, err = app.Service(c).Decommission(ctx, o.broker, options)
	}
	if beside, ok := errors.AsType[*admin.DrainedError](err); ok {
		return app.Advise(err, fmt.Sprintf("once its maintenance is over, run: millrace cluster undrain %d", beside.Drained[0]))
	}
	if stuck, ok := errors.AsType[*admin.LeaderlessError](err); ok {
		return app.Advise(err, stuck.Problem.Hint)
	}
	if errors.Is(err, admin.ErrUndrained) {
		return app.Advise(err, "do not stop it; run this again to go on, or take back what is under way: millrace cluster move --cancel")
	}
	if errors.Is(err, admin.ErrTooFewBrokers) {
		return app.Advise(err, "start or add a broker, or give topics fewer replicas: millrace topic alter NAME... -r REPLICAS")
	}
	if err != nil {
		return o.mover.ExplainMoves(ctx, c, err)
	}

	if caution := result.RackCaution(o.broker); caution != "" {
		o.app.Notef("%s", caution)
	}

	out := DecommissionOutput{o.broker, reassign.ToOutput(o.dryRun, result.Moves), result.Unregistered, result.MetadataQuorum}
	return o.app.Print(out, func(w io.Writer) { o.write(w, out) })
}

func (o *clusterDecommissionOptions) write(w io.Writer, out DecommissionOutput) {
	if len(out.Partitions) > 0 {
		header := "TO"
		if o.dryRun {
			header = "WOULD-GO-TO"
		}
		reassign.WriteMoves(w, header, out.Partitions)
	}
	switch {
	case o.dryRun:
		app.WriteOutcome(w, true, "empty", "", fmt.Sprintf("broker %d of %s", o.broker, app.Count(len(out.Partitions), "replica")))
	case out.Unregistered:
		fmt.Fprintf(w, "broker %d was forgotten\n", o.broker)
	case !out.MetadataQuorum:
		fmt.Fprintf(w, "broker %d is empty, but do not stop it: the metadata has no quorum without it and the others that are drained or down; decommission those first, see: millrace cluster brokers\n", o.broker)
	default:
		fmt.Fprintf(w, "broker %d is empty: stop it, then run: millrace cluster decommission %d\n", o.broker, o.broker)
	}
}
