package cli

import "github.com/spf13/cobra"

func newDebugCmd(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "debug",
		Short: "Look into data folders, and ways out when something is lost",
		Args:  cobra.ArbitraryArgs,
		RunE:  runGroup,
	}
	c.AddCommand(newDebugDumpCmd(a), newDebugVerifyCmd(a), newDebugRepairCmd(a), newDebugResetCmd(a), newDebugRecoverCmd(a), newDebugMetadataCmd(a))
	return c
}
