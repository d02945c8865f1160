package cli

import "github.com/spf13/cobra"

func newSecurityCmd(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "security",
		Short: "Set up TLS, logins and ACLs, and see what is protected",
		Args:  cobra.ArbitraryArgs,
		RunE:  runGroup,
	}
	c.AddCommand(newSecurityInitCmd(a), newSecurityCertCmd(a), newSecurityRevokeCmd(a))
	c.AddCommand(newSecurityStatusCmd(a), newSecurityEnforceCmd(a), newSecurityAuthorizerCmd(a))
	return c
}
