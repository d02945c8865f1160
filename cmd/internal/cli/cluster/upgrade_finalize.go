package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
)

type clusterUpgradeFinalizeOptions struct {
	app         *app.App
	yes, dryRun bool
}

// finalizeOutput is the JSON of cluster upgrade finalize.
type finalizeOutput struct {
	DryRun        bool           `json:"dry_run"`
	PreviousLevel metadata.Level `json:"previous_level"`
	Level         metadata.Level `json:"level"`
}

func newClusterUpgradeFinalizeCmd(a *app.App) *cobra.Command {
	o := clusterUpgradeFinalizeOptions{app: a}
	c := &cobra.Command{
		Use:   "finalize [-y] [--dry-run]",
		Short: "Raise the cluster to the newest level, with no way back",
		Long: `Raise the cluster to the newest level, with no way back.

Every broker must be up and support that level. Afterwards no earlier version
can open a data directory of the cluster or join it. Nothing restarts, and
clients are not interrupted. The command waits until the level is in force, and
can be repeated safely.`,
		Example: `  millrace cluster upgrade finalize --dry-run
  millrace cluster upgrade finalize -y`,
		Args: app.Exactly(0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}
	c.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not ask")
	c.Flags().BoolVar(&o.dryRun, "dry-run", false, "only check that the upgrade can be finalized")
	return c
}

func (o *clusterUpgradeFinalizeOptions) run(ctx context.Context) error {
	var status upgradeOutput
	err := o.app.Request(ctx, func(ctx context.Context, c *client.Client) error {
		reports, err := probe.AskEach(ctx, c)
		if err != nil {
			return err
		}
		switch status = summarizeUpgrade(reports); status.State {
		case upgradeRolling:
			return status.notReady()
		case upgradeReady: // the brokers may not reach each other although this program reaches them
			return updateLevel(ctx, c, status, true)
		}
		return nil
	})
	if err != nil {
		return err
	}
	out := finalizeOutput{DryRun: o.dryRun, PreviousLevel: status.Level, Level: status.goal()}
	if !o.dryRun && status.State != upgradeFinalized {
		if err := o.finalize(ctx, status); err != nil {
			return err
		}
	}
	return o.app.Print(out, func(w io.Writer) {
		if out.Level == out.PreviousLevel {
			fmt.Fprintf(w, "the cluster is finalized at level %d already\n", out.Level)
			return
		}
		app.WriteOutcome(w, o.dryRun, "raise", "raised", fmt.Sprintf("the cluster from level %d to level %d", out.PreviousLevel, out.Level))
	})
}

func (o *clusterUpgradeFinalizeOptions) finalize(ctx context.Context, status upgradeOutput) error {
	if status.State == upgradeReady { // otherwise the decision was made before
		if !o.yes {
			fmt.Fprintf(o.app.Err, "There is no way back from level %d: versions that lack it can no longer open the data\n"+
				"directories of this cluster, or join it.\n", status.goal())
		}
		if err := o.app.Confirm(o.yes, fmt.Sprintf("Raise the cluster from level %d to level %d?", status.Level, status.goal())); err != nil {
			return err
		}
	}
	return o.app.Request(ctx, func(ctx context.Context, c *client.Client) error {
		if err := updateLevel(ctx, c, status, false); err != nil {
			return err
		}
		awaitLevel(ctx, c, status.goal())
		return nil
	})
}

// goal returns the level that finalizing brings into force.
func (u upgradeOutput) goal() metadata.Level {
	if u.State == upgradeFinalizing {
		return u.TargetLevel
	}
	return u.NewestLevel
}

// notReady names the brokers that keep a rolling upgrade from being finalized, with the error codes
// that a broker would respond with.
func (u upgradeOutput) notReady() error {
	var reasons []string
	code := kerr.FeatureUpdateFailed
	if old := u.old(); len(old) > 0 {
		code = kerr.InvalidUpdateVersion
		reasons = append(reasons, fmt.Sprintf("%s %s not support level %d", probe.NameBrokers(old), app.Plural(len(old), "does", "do"), u.NewestLevel))
	}
	if away := u.away(); len(away) > 0 {
		reasons = append(reasons, fmt.Sprintf("%s %s away", probe.NameBrokers(away), app.Plural(len(away), "is", "are")))
	}
	err := fmt.Errorf("cannot finalize the upgrade: %s; nothing was changed", strings.Join(reasons, ", and "))
	return app.Advise(err, u.NextStep).Named(code.Message)
}

// updateLevel sends UpdateFeatures to a broker that is up, which responds when the level is in
// force. It does not go to the controller as in Kafka, since any broker forwards it.
func updateLevel(ctx context.Context, c *client.Client, status upgradeOutput, validateOnly bool) error {
	update := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
	update.Feature, update.MaxVersionLevel, update.UpgradeType = protocol.LevelFeature, int16(status.goal()), 1
	request := kmsg.NewPtrUpdateFeaturesRequest()
	request.FeatureUpdates, request.ValidateOnly = []kmsg.UpdateFeaturesRequestFeatureUpdate{update}, validateOnly
	if deadline, ok := ctx.Deadline(); ok { // leave the broker time to say what it waited for
		request.TimeoutMillis = int32(min(time.Until(deadline).Milliseconds()*9/10, math.MaxInt32))
	}
	up := status.nodes(func(b upgradeBrokerOutput) bool { return b.Up && b.MaxLevel >= status.goal() })
	if len(up) == 0 {
		return app.Advise(errors.New("finalize the upgrade: no broker that supports the level is up"), status.NextStep)
	}
	response, err := request.RequestWith(ctx, c.Kgo().Broker(int(up[0])))
	if err != nil {
		return app.Advise(fmt.Errorf("finalize the upgrade: %w", client.Typed(err)), "run this again, or see where it stands: "+app.SeeUpgrade)
	}
	if err := kerr.ErrorForCode(response.ErrorCode); err != nil {
		return app.Advise(app.Refused("finalize the upgrade", response.ErrorMessage, err), "see where it stands: "+app.SeeUpgrade)
	}
	return nil
}

// awaitLevel gives the brokers that are up a moment to learn that a level is in force, so that the
// next command finds it at any of them.
func awaitLevel(ctx context.Context, c *client.Client, level metadata.Level) {
	const limit, interval = 2 * time.Second, 20 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for ctx.Err() == nil {
		reports, err := probe.AskEach(ctx, c)
		lagging := err != nil
		for _, r := range reports {
			lagging = lagging || r != nil && r.Level < int(level)
		}
		if !lagging {
			return
		}
		select {
		case <-time.After(interval):
		case <-ctx.Done():
		}
	}
}
