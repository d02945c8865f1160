package cli

import "github.com/spf13/cobra"

func newDebugCmd(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "debug",
		Short: "Collect a bundle, look into data folders, and recover what is lost",
		Args:  cobra.ArbitraryArgs,
		RunE:  runGroup,
	}
	c.AddCommand(newDebugBundleCmd(a), newDebugDumpCmd(a), newDebugVerifyCmd(a), newDebugRepairCmd(a), newDebugResetCmd(a), newDebugRecoverCmd(a), newDebugMetadataCmd(a))
	return c
}
