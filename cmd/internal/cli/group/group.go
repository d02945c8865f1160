// Package group has the commands for what coordinators keep: group, for groups and queues, and txn.
package group

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// NewCmd returns millrace group.
func NewCmd(a *app.App) *cobra.Command {
	c := a.Declare(app.Traits{Heading: app.WorkWithData}, &cobra.Command{
		Use:   "group",
		Short: "List, describe, move, configure and delete groups and queues",
		Args:  cobra.ArbitraryArgs,
		RunE:  app.RunGroup,
	})
	c.AddCommand(newGroupListCmd(a), newGroupDescribeCmd(a), newGroupSeekCmd(a), newGroupOffsetDeleteCmd(a), newGroupDeleteCmd(a), newGroupConfigCmd(a))
	return c
}

// findGroup describes a group; if there is none, the error names the one that may be meant.
func findGroup(ctx context.Context, c *client.Client, name string) (client.GroupInfo, error) {
	groups, err := c.Admin().Groups(ctx, name)
	if err != nil {
		return client.GroupInfo{}, aboutGroup(ctx, c, name, err)
	}
	return groups[0], nil
}

// codeNoOffsets names the error of a group that has committed nothing in what was asked for.
const codeNoOffsets = "NO_COMMITTED_POSITIONS"

// describeHint points to what a group has.
func describeHint(group string) string { return "see: millrace group describe " + app.ShellWord(group) }

func stopMembersHint(group string) string { return "stop its members first; " + describeHint(group) }

const listGroups = "list groups with: millrace group list"

// aboutGroup adds the name that was meant to an error about an unknown group.
func aboutGroup(ctx context.Context, c *client.Client, group string, err error) error {
	if !errors.Is(err, client.ErrUnknownGroup) {
		return err
	}
	groups, listErr := c.Admin().Kadm().ListGroups(ctx)
	if listErr != nil {
		return err
	}
	if near := app.Nearest(group, groups.Groups()); near != "" {
		return app.Advise(err, near+" "+listGroups)
	}
	return app.Advise(err, listGroups)
}
