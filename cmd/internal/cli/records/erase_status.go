package records

import (
	"context"
	"errors"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/ops/erasure"
)

const seeErasures = "see: millrace erase list"

// eraseStatusOutput is the JSON of erase status.
type eraseStatusOutput struct{ erasure.Report }

func newEraseStatusCmd(a *app.App) *cobra.Command {
	var wait bool
	c := a.Declare(app.Traits{Needs: app.Needs{Topic: "Read"}}, &cobra.Command{
		Use:   "status NUMBER [--wait]",
		Short: "Show where an erasure's records may still be; exit 1 unless clean",
		Long: `Ask every broker what its disk still has of an erasure's records, and name the places that an
erasure does not reach. The exit code is 0 once all places are clean, and 1 before. A broker that
is away is not clean, nor is one with quarantined or torn files, until an operator removes those.

The archive is clean once its points from before the erasure have expired, by default after a week.
No command deletes them. To have them go sooner, start all brokers with a lower
millrace.archive.keep.ms, which also shortens how far back any restore reaches.`,
		Example: `  millrace erase status 12
  millrace erase status 12 --wait --format json`,
		Args:              app.Exactly(1, "the number of an erasure"),
		ValidArgsFunction: cobra.NoFileCompletions,
	})
	c.Flags().BoolVar(&wait, "wait", false, "wait until only what expires by itself is left")

	c.RunE = func(cmd *cobra.Command, args []string) error {
		number, err := parseErasureNumber(args[0])
		if err != nil {
			return err
		}
		return showEraseStatus(cmd.Context(), a, number, wait)
	}
	return c
}

func parseErasureNumber(text string) (uint64, error) {
	number, err := strconv.ParseUint(text, 10, 64)
	if err != nil || number == 0 {
		return 0, app.Usagef("the argument is not the number of an erasure").WithHint(seeErasures)
	}
	return number, nil
}

func showEraseStatus(ctx context.Context, a *app.App, number uint64, wait bool) error {
	eraser, c, err := openEraser(ctx, a)
	if err != nil {
		return err
	}
	defer c.Close()

	out, err := lookUpStatus(ctx, a, eraser, number, wait)
	if errors.Is(err, erasure.ErrUnknownErasure) {
		return app.Advise(err, seeErasures).Named("ERASURE_NOT_FOUND")
	}
	if err != nil {
		return client.Typed(err)
	}

	if err := a.Print(out, out.write); err != nil {
		return err
	}
	return out.exit()
}

func lookUpStatus(ctx context.Context, a *app.App, eraser *erasure.Eraser, number uint64, wait bool) (out eraseStatusOutput, err error) {
	if wait {
		out.Status, err = eraser.Await(ctx, number, waitNotes(a, "waiting"))
	} else {
		out.Status, err = eraser.Status(ctx, number)
	}
	if err != nil {
		return out, err
	}

	out.Report, err = eraser.Report(ctx, number, out.Status)
	return out, err
}

// exit returns the exit code of a status as an error.
func (out eraseStatusOutput) exit() error {
	if !out.Clean {
		return &app.Silent{Code: app.ExitError}
	}
	return nil
}

func (out eraseStatusOutput) write(w io.Writer) {
	table := app.NewTable("PLACE", "STATE")
	table.Add("topics", strings.Join(out.Topics, ", "))
	for _, holder := range out.Places() {
		table.Add(holder.Name, holder.State)
	}
	for _, place := range out.NotReached {
		table.Add("not reached", place)
	}
	table.Write(w)
}

func newEraseListCmd(a *app.App) *cobra.Command {
	return a.Declare(app.Traits{Needs: app.Needs{Topic: "Read"}}, &cobra.Command{
		Use:   "list",
		Short: "List the erasures, oldest first",
		Long: `List the erasures of the topics that you may read, oldest first. The cluster has only hashes of
keys. KEY-FORMS counts those, and a key may have several. OFFSETS counts single records.`,
		Example: `  millrace erase list
  millrace erase list --format json`,
		Args:              app.Exactly(0, "no argument"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              func(cmd *cobra.Command, _ []string) error { return listErasures(cmd.Context(), a) },
	})
}

func listErasures(ctx context.Context, a *app.App) error {
	eraser, c, err := openEraser(ctx, a)
	if err != nil {
		return err
	}
	defer c.Close()

	all, err := eraser.List(ctx)
	if err != nil {
		return client.Typed(err)
	}

	table := app.NewTable(">ERASURE", "TIME", ">KEY-FORMS", ">OFFSETS", "TOPICS")
	for _, l := range all {
		table.Add(l.Erasure, l.Time.Format(time.RFC3339), l.KeyForms, l.Offsets, strings.Join(l.Topics, ","))
	}
	return a.Print(app.OrEmpty(all), table.Write)
}
