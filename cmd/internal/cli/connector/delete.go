package connector

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/connector"
)

type deleteOptions struct {
	source
	yes, dryRun bool
}

// deleteOutput is the JSON of connector delete.
type deleteOutput struct {
	Name   string   `json:"name"`
	DryRun bool     `json:"dry_run"`
	Groups []string `json:"groups"`
	// Deleted has a phrase for each thing that is gone.
	Deleted []string `json:"deleted"`
}

func newDeleteCmd(a *app.App) *cobra.Command {
	o := &deleteOptions{source: source{app: a}}
	c := a.Declare(app.Traits{ChangesMetadata: true}, &cobra.Command{
		Use:   "delete [-f FILE] NAME [-y] [--dry-run]",
		Short: "Delete a stopped connector's position and state",
		Long: `Delete the position, the retry topic and the state of a connector of which no copy runs. The records of its topic and its dead letters stay. Run again, it starts anew, as its key "from" says.

With -f it makes sure that the name means the connector of that file. Leave it out for one that is in no file any more.`,
		Example: `  millrace connector delete -f system.yaml billing
  millrace connector delete billing -y`,
		Args:              app.Exactly(1, "the name of a connector"),
		ValidArgsFunction: app.ByPosition(completeNames(a)),
		RunE:              func(cmd *cobra.Command, args []string) error { return o.delete(cmd.Context(), args[0]) },
	})

	o.addFileFlag(c)
	c.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not ask")
	c.Flags().BoolVar(&o.dryRun, "dry-run", false, "only check that it can be deleted")
	return c
}

func (o *deleteOptions) delete(ctx context.Context, name string) error {
	a := o.app
	declared, err := o.find(name)
	if err != nil {
		return err
	}

	session, err := o.connect(ctx)
	if err != nil {
		return err
	}
	defer session.Close()

	limited, done := a.Limit(ctx)
	plan, err := session.PlanDeletion(limited, name, declared, a.Now)
	done()
	if err != nil {
		return advise(err)
	}

	out := deleteOutput{Name: name, DryRun: o.dryRun, Groups: app.OrEmpty(plan.Groups), Deleted: []string{}}
	if o.dryRun {
		return a.Print(out, out.write)
	}
	if err := a.Confirm(o.yes, fmt.Sprintf("Delete the connector %s with its position?", name)); err != nil {
		return err
	}

	// The wait for a lost connector's reports may have taken most of --timeout.
	limited, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	out.Deleted, err = session.Delete(limited, plan)
	if err != nil {
		for _, thing := range out.Deleted {
			a.Notef("deleted %s; run the command again for the rest", thing)
		}
		return err
	}
	return a.Print(out, out.write)
}

// find returns the connector's entry, or nil if no file is named.
func (o *deleteOptions) find(name string) (*connector.Declared, error) {
	if len(o.files) == 0 {
		return nil, nil
	}

	connectors, err := o.load()
	if err != nil {
		return nil, err
	}

	var known []string
	for _, d := range connectors {
		if d.Name == name {
			return &d, nil
		}
		known = append(known, d.Name)
	}
	return nil, unknown(name, "in the file", known, "for one that was removed from the file, leave -f out")
}

// advise says what to do about a connector that is not deleted.
func advise(err error) error {
	switch {
	case errors.Is(err, connector.ErrNotStopped):
		return app.Advise(err, "stop its copies, or restart them without it; one that was killed counts for 30 seconds").Named(codeNotStopped)
	case errors.Is(err, connector.ErrOtherDefinition):
		return app.Advise(err, "name the file from which it ran, or leave -f out").Named(app.CodeConflict)
	case errors.Is(err, connector.ErrUnknown):
		return app.Advise(err, hintList).Named(codeUnknown)
	}
	return err
}

func (out deleteOutput) write(w io.Writer) {
	for _, thing := range out.Deleted {
		fmt.Fprintf(w, "deleted %s\n", thing)
	}
	app.WriteOutcome(w, out.DryRun, "delete", "deleted", "connector "+out.Name)
}
