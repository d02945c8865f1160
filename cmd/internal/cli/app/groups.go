package app

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/client"
)

// HintListGroups is the hint for a group that cannot be found.
const HintListGroups = "list groups with: millrace group list"

// AboutGroup adds the name that was meant to an error about an unknown group.
func AboutGroup(ctx context.Context, c *client.Client, group string, err error) error {
	if !errors.Is(err, client.ErrUnknownGroup) {
		return err
	}
	groups, listErr := c.Admin().Kadm().ListGroups(ctx)
	if listErr != nil {
		return err
	}
	if near := Nearest(group, groups.Groups()); near != "" {
		return Advise(err, near+" "+HintListGroups)
	}
	return Advise(err, HintListGroups)
}

// RequireQueue fails for a consumer group that a queue command was given. verb is the group command
// that does the same.
func RequireQueue(g client.GroupInfo, verb string) error {
	if g.IsQueue() {
		return nil
	}
	err := fmt.Errorf("%w: %q is a consumer group, not a queue", client.ErrGroupType, g.Name)
	return Advise(err, "use: millrace group "+verb+" "+ShellWord(g.Name))
}
