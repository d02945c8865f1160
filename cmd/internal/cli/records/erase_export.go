package records

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/erasurefile"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// eraseExportOutput is the JSON of erase export.
type eraseExportOutput struct {
	File     string `json:"file"`
	Cluster  string `json:"cluster"`
	Erasures uint64 `json:"erasures"`
}

func newEraseExportCmd(a *app.App) *cobra.Command {
	return a.Declare(app.Traits{Needs: app.Needs{Topic: "Read"}}, &cobra.Command{
		Use:   "export FILE",
		Short: "Write the list of erasures to a file, for a restore into another cluster",
		Long: `Write the list of erasures to a file. With it, millrace restore --erasures leaves their records out
of an older backup, in a cluster that does not know them. It replaces an earlier list of this cluster,
and needs Read on each topic that was erased from. Keep the file as you keep a backup: it has hashes
of keys, and those can be guessed.`,
		Example: `  millrace erase export erasures.json
  millrace restore /backups/monday --erasures erasures.json -P standby`,
		Args: app.Exactly(1, "a file"),
		RunE: func(cmd *cobra.Command, args []string) error { return exportErasures(cmd.Context(), a, args[0]) },
	})
}

func exportErasures(ctx context.Context, a *app.App, path string) error {
	if path == "-" || path == "" {
		return app.Usagef("the list needs a file").WithHint("such as: millrace erase export erasures.json")
	}

	list := transfer.ErasureList{Time: a.Now().UTC()}
	err := a.Request(ctx, func(ctx context.Context, c *client.Client) error {
		return readErasureList(ctx, &transfer.Cluster{Client: c, Timeout: a.Timeout}, &list)
	})
	if err != nil {
		return err
	}
	if err := erasurefile.Write(path, list); err != nil {
		return app.Advise(fmt.Errorf("write %s: %w", path, err), "name another file")
	}

	out := eraseExportOutput{File: path, Cluster: list.Cluster}
	for _, order := range list.Orders {
		out.Erasures = max(out.Erasures, order.Erasure)
	}
	return a.Print(out, func(w io.Writer) { fmt.Fprintf(w, "wrote %s to %s\n", app.Count(int(out.Erasures), "erasure"), path) })
}

// readErasureList fills in a list's cluster and orders.
func readErasureList(ctx context.Context, cluster *transfer.Cluster, list *transfer.ErasureList) error {
	listing, err := cluster.List(ctx, func(string) bool { return false })
	if err != nil {
		return errors.Unwrap(err)
	}
	list.Cluster = listing.ID

	list.Orders, err = cluster.Orders(ctx, tags.ErasureRead{Whole: true})
	if failure := transfer.AsError(err); failure != nil {
		// Its remedy is for a mirror.
		return client.Typed(failure.Err)
	}
	return nil
}
