package records

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// eraseFinishOutput is the JSON of erase finish.
type eraseFinishOutput struct {
	Erasure uint64 `json:"erasure"`
}

func newEraseFinishCmd(a *app.App) *cobra.Command {
	return a.Declare(app.Traits{Needs: app.Needs{Topic: "Read"}}, &cobra.Command{
		Use:   "finish NUMBER",
		Short: "Note that what a stopped erasure had left is erased",
		Long: `Note that what a stopped erasure had left is erased. This command erases nothing itself.

If erase is stopped, some topics or late dead letters may lack an order, so its status is never clean.
Erase what is left first. That is a new erasure with its own status. This command needs Read, Alter
and Delete on the topics.`,
		Example: `  millrace erase finish 12
  millrace erase finish 12 --format json`,
		Args:              app.Exactly(1, "the number of an erasure"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              func(cmd *cobra.Command, args []string) error { return finishErasure(cmd.Context(), a, args[0]) },
	})
}

func finishErasure(ctx context.Context, a *app.App, argument string) error {
	number, err := parseErasureNumber(argument)
	if err != nil {
		return err
	}

	eraser, c, err := openEraser(ctx, a)
	if err != nil {
		return err
	}
	defer c.Close()

	if err := eraser.Finish(ctx, number); err != nil {
		return client.Typed(err)
	}
	return a.Print(eraseFinishOutput{number}, func(w io.Writer) {
		fmt.Fprintf(w, "erasure %d awaits no further order; %s\n", number, seeStatus(number))
	})
}
