package security

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/protocol/principals"
)

// groupsFlag is the value of --member-of. It is nil if the flag is not given.
type groupsFlag []string

func (g *groupsFlag) add(c *cobra.Command, usage string) {
	c.Flags().Var(g, "member-of", usage)
	app.CommandLineOnly(c, "member-of")
}

func (g *groupsFlag) String() string { return principals.JoinGroups(*g) }

func (*groupsFlag) Type() string { return "groups" }

// Set adds the groups of one use of the flag.
func (g *groupsFlag) Set(list string) error {
	if strings.HasPrefix(list, "-") {
		// A script's empty variable leaves the next flag here, which would replace the user's groups.
		return errors.New("that looks like a flag; write --member-of= for no group, or put double quotes around such a name")
	}

	more, err := principals.SplitGroups(list)
	if err != nil {
		return err
	}
	*g = principals.GroupSet(slices.Concat(*g, more))
	return nil
}

// matchingPrincipals returns the principals whose ACLs are known to apply to one.
func matchingPrincipals(principal string, memberships map[string][]string) []string {
	all := []string{principal}
	if name, isUser := principals.Name(principal); isUser {
		for _, group := range memberships[name] {
			all = append(all, principals.OfGroup(group))
		}
	}
	return append(all, principals.Everyone)
}

// withStoredGroups returns the matchingPrincipals of several, by the groups that the cluster stores.
func withStoredGroups(ctx context.Context, a *app.App, who []string) (all []string, _ error) {
	if len(who) == 0 {
		return nil, nil
	}

	err := a.Request(ctx, func(ctx context.Context, c *client.Client) error {
		// A cluster may have ACLs and no API for users. Any other error is met again with the ACLs.
		memberships, _ := app.Service(c).Memberships(ctx)
		for _, principal := range who {
			all = append(all, matchingPrincipals(principal, memberships)...)
		}
		return nil
	})
	return all, err
}

// noteKeptGroups tells of the groups of a name whose user has been deleted, or created without --member-of.
func noteKeptGroups(a *app.App, name string, groups []string) {
	if len(groups) > 0 {
		a.Notef("the name %s stays a member of %s; to end that: millrace user alter %s --member-of=",
			name, principals.JoinGroups(groups), principalWord(principals.Of(name)))
	}
}
