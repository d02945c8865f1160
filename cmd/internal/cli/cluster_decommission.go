package cli

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/server/admin"
)

type clusterDecommissionOptions struct {
	app    *app
	broker int32
	dryRun bool
	mover  *mover
}

// clusterDecommissionOutput is the JSON of cluster decommission.
type clusterDecommissionOutput struct {
	Broker int32 `json:"broker"`
	clusterMoveOutput
	Unregistered   bool `json:"unregistered"`    // the cluster has forgotten it
	MetadataQuorum bool `json:"metadata_quorum"` // the cluster can do without its vote
}

func newClusterDecommissionCmd(a *app) *cobra.Command {
	o := clusterDecommissionOptions{app: a}
	c := &cobra.Command{
		Use:   "decommission NODE [--dry-run]",
		Short: "Empty a broker for good: drain it, move its replicas away, and forget it once it is down",
		Long: `Empty a broker for good: drain it, move its replicas away, and forget it once it is down.

It is refused if the other brokers are too few for the replicas; the system's own topics
then have fewer. While the broker is up it is emptied; stop it then, and run this again: a
broker that is down and empty is forgotten. A broker that is down already is emptied too,
from the replicas of the others. To take it back: millrace cluster move --cancel, and
millrace cluster undrain NODE.`,
		Example: `  millrace cluster decommission 3 --dry-run
  millrace cluster decommission 3`,
		Args: exactly(1, "the id of a broker"),
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if o.broker, err = brokerID(args[0]); err != nil {
				return err
			}
			if o.mover.parallel < 1 {
				return usagef("--parallel must be at least 1")
			}
			a.patient(cmd, o.dryRun)
			return a.request(cmd.Context(), o.run)
		},
	}
	o.mover = moveFlags(a, c, &o.dryRun)
	return c
}

func (o *clusterDecommissionOptions) run(ctx context.Context, c *client.Client) (err error) {
	var result admin.DecommissionResult
	if o.dryRun {
		result.Moves, err = service(c).PlanDecommission(ctx, o.broker)
	} else {
		options := o.mover.moveOptions(ctx, c, fmt.Sprintf("decommission broker %d", o.broker))
		result, err = service(c).Decommission(ctx, o.broker, options)
	}
	if errors.Is(err, admin.ErrTooFewBrokers) {
		return advise(err, "start or add a broker, or give topics fewer replicas: millrace topic alter NAME... -r REPLICAS")
	}
	if err != nil {
		return o.mover.explainMoves(ctx, c, err)
	}
	out := clusterDecommissionOutput{o.broker, toMoveOutput(o.dryRun, result.Moves), result.Unregistered, result.MetadataQuorum}
	return o.app.print(out, func(w io.Writer) { o.write(w, out) })
}

func (o *clusterDecommissionOptions) write(w io.Writer, out clusterDecommissionOutput) {
	if len(out.Partitions) > 0 {
		header := "TO"
		if o.dryRun {
			header = "WOULD-GO-TO"
		}
		writeMoves(w, header, out.Partitions)
	}
	switch {
	case o.dryRun:
		writeOutcome(w, true, "empty", "", fmt.Sprintf("broker %d of %s", o.broker, count(len(out.Partitions), "replica")))
	case out.Unregistered:
		fmt.Fprintf(w, "broker %d was forgotten\n", o.broker)
	case !out.MetadataQuorum:
		fmt.Fprintf(w, "broker %d is empty, but do not stop it: the metadata has no quorum without it and the others that are drained or down; decommission those first, see: millrace cluster brokers\n", o.broker)
	default:
		fmt.Fprintf(w, "broker %d is empty: stop it, then run: millrace cluster decommission %d\n", o.broker, o.broker)
	}
}
