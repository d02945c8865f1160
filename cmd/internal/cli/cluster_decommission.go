package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/replication/metadata"
)

type clusterDecommissionOptions struct {
	app      *app
	broker   int32
	dryRun   bool
	parallel int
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
			if o.parallel < 1 {
				return usagef("--parallel must be at least 1")
			}
			a.patient(cmd, o.dryRun)
			return a.request(cmd.Context(), o.run)
		},
	}
	moveFlags(c, &o.dryRun, &o.parallel)
	a.throttleFlag(c)
	return c
}

func (o *clusterDecommissionOptions) run(ctx context.Context, c *client.Client) error {
	brokers, err := describeCluster(ctx, c)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(brokers.Brokers, func(b kmsg.DescribeClusterResponseBroker) bool { return b.NodeID == o.broker }) {
		why := fmt.Sprintf("no broker %d is registered", o.broker)
		return aboutBroker(o.broker, &why, kerr.BrokerIDNotRegistered)
	}
	moves, err := o.plan(ctx, c)
	if err != nil {
		return err
	}
	out := clusterDecommissionOutput{Broker: o.broker, clusterMoveOutput: clusterMoveOutput{o.dryRun, moves}}
	if !o.dryRun {
		if out.Partitions, err = o.empty(ctx, c, moves); err != nil {
			return err
		}
		up := upBrokers(ctx, c, brokers.Brokers)(o.broker)
		if !up {
			err = unregisterBroker(ctx, c, o.broker)
			out.Unregistered, out.MetadataQuorum = true, true
			if errors.Is(err, kerr.InvalidRequest) { // the others may hear it, and the client know its address by now
				_, _ = allPartitions(ctx, c, nil)
				up = upBrokers(ctx, c, brokers.Brokers)(o.broker)
			}
		}
		if up {
			out.Unregistered = false
			out.MetadataQuorum, err = awaitQuorumWithout(ctx, c, o.broker)
		}
		if err != nil {
			return err
		}
	}
	return o.app.print(out, func(w io.Writer) { o.write(w, out) })
}

// plan lists what has to leave the broker.
func (o *clusterDecommissionOptions) plan(ctx context.Context, c *client.Client) ([]partitionMove, error) {
	topics, err := c.Admin().List(ctx, true)
	if err != nil {
		return nil, err
	}
	internal := func(a metadata.Assigned) bool {
		return slices.ContainsFunc(topics, func(t client.Topic) bool { return t.Internal && planID(t.Name) == a.Topic })
	}
	moves, err := planMoves(ctx, c, nil, func(p *metadata.Plan) ([]metadata.Assigned, error) {
		return p.Evacuate(metadata.NodeID(o.broker), everyPartition, internal)
	})
	if errors.Is(err, metadata.ErrTooFewBrokers) {
		return nil, advise(fmt.Errorf("broker %d cannot be emptied: %w", o.broker, err), "start or add a broker, or give topics fewer replicas: millrace topic alter NAME... -r REPLICAS")
	}
	if err != nil {
		return nil, err
	}
	leaving, err := leavingBroker(ctx, c, o.broker)
	return append(leaving, moves...), err
}

// empty has everything leave the broker, and tells what did. Until it was marked as drained it
// could get replicas, of topics that were created after the plan was made: so there is another
// one, until nothing is left.
func (o *clusterDecommissionOptions) empty(ctx context.Context, c *client.Client, moves []partitionMove) (done []partitionMove, err error) {
	if err := setDrained(ctx, c, o.broker, true, false); err != nil {
		return nil, err
	}
	for done = []partitionMove{}; ; {
		if err := o.app.doMoves(ctx, c, fmt.Sprintf("decommission broker %d", o.broker), moves, o.parallel); err != nil {
			return nil, err
		}
		done = append(done, moves...)
		if moves, err = o.plan(ctx, c); err != nil || len(moves) == 0 {
			return done, err
		}
	}
}

// leavingBroker lists the partitions that are on their way from a broker already: it is not
// empty before they have left.
func leavingBroker(ctx context.Context, c *client.Client, broker int32) ([]partitionMove, error) {
	under, err := movesUnderWay(ctx, c)
	if err != nil {
		return nil, err
	}
	moves := []partitionMove{}
	for _, m := range under.Sorted() {
		if slices.Contains(m.RemovingReplicas, broker) {
			moves = append(moves, moveBegun(m))
		}
	}
	return moves, nil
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
