// Package clients is the noun "client": who uses the cluster, and what each does wrong.
package clients

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/internal/ops/clientlist"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// NewCmd returns the command "client".
func NewCmd(a *app.App) *cobra.Command {
	c := a.Declare(app.Traits{Heading: app.OperateCluster}, &cobra.Command{
		Use:     "client",
		Aliases: []string{"clients"},
		Short:   "See who is connected, and what each client does wrong",
		Example: `  millrace client list
  millrace client describe billing`,
		Args: cobra.ArbitraryArgs,
		RunE: app.RunGroup,
	})
	c.AddCommand(newListCmd(a), newDescribeCmd(a))
	return c
}

// ask is probe.Clients with advice for a cluster that has no list.
func ask(ctx context.Context, c *client.Client, query tags.ClientQuery) (clientlist.List, error) {
	list, err := probe.Clients(ctx, c, query)
	if errors.Is(err, clientlist.ErrNoList) {
		return list, app.Advise(err, "a group's members are in: millrace group describe GROUP")
	}
	return list, err
}

// noteGaps says which clients the list may lack.
func noteGaps(a *app.App, list clientlist.List) {
	for _, gap := range list.Gaps() {
		a.Notef("%s", gap)
	}
	if forgotten := list.Forgotten(); forgotten != "" && len(list.Clients) == 0 {
		a.Notef("%s", forgotten)
	}
}
