package cli

import "github.com/spf13/cobra"

func newClusterCmd(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "cluster",
		Short: "Check health, configure and drain brokers, move partitions",
		Args:  cobra.ArbitraryArgs,
		RunE:  runGroup,
	}
	c.AddCommand(newClusterInfoCmd(a), newClusterHealthCmd(a), newClusterBrokersCmd(a), newClusterPartitionsCmd(a), newClusterLeadersCmd(a),
		newClusterDrainCmd(a), newClusterUndrainCmd(a), newClusterMoveCmd(a), newClusterBalanceCmd(a), newClusterDecommissionCmd(a),
		newClusterConfigCmd(a), newClusterQuotasCmd(a), newClusterUpgradeCmd(a))
	return c
}
