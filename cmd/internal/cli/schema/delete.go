package schema

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
)

type deletion struct {
	commands
	version                string
	permanent, yes, dryRun bool
}

func (s commands) deleteCmd() *cobra.Command {
	o := deletion{commands: s}
	c := &cobra.Command{
		Use:   "delete SUBJECT [--version V] [--permanent] [-y]",
		Short: "Delete a subject or a version",
		Long: `Soft-delete all versions of a subject, or one: they no longer count for compatibility, and their
records can still be read. With --permanent their texts go too, and records that name them cannot be
decoded unless another subject has the same schema. An id is never used for another schema.

With --permanent, latest is the highest version even if that is soft-deleted. The subject's
compatibility and mode stay until its last version is deleted permanently.`,
		Example:           "  millrace schema delete orders-value --version latest\n  millrace schema delete orders-value --permanent -y",
		Args:              subjectFirst(app.Exactly(1, "one subject")),
		ValidArgsFunction: app.ByPosition(s.completeSubjects),
		RunE: func(cmd *cobra.Command, args []string) error {
			number, err := parseVersion(o.version)
			if err != nil && cmd.Flags().Changed("version") {
				return err
			}
			return s.withSubject(cmd, args[0], func(ctx context.Context, registry schemaclient.Client, _ []string) error {
				return o.run(ctx, registry, args[0], number)
			})
		},
	}
	c.Flags().StringVar(&o.version, "version", "", "only this version: a number, or latest")
	c.Flags().BoolVar(&o.permanent, "permanent", false, "also remove the texts")
	c.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not ask")
	c.Flags().BoolVar(&o.dryRun, "dry-run", false, "only show what would be deleted")
	return c
}

// deletionTarget is what a deletion takes, as the user is asked to confirm it.
type deletionTarget struct {
	subject  string
	versions []int32
	// number and id are those of a single version, and 0 for the whole subject.
	number, id int32
}

func (t deletionTarget) path() string {
	if t.number == 0 {
		return schemaclient.Path("subjects", t.subject)
	}
	return schemaclient.Path("subjects", t.subject, "versions", t.number)
}

func (t deletionTarget) String() string {
	return fmt.Sprintf("%s %s of subject %q", app.Plural(len(t.versions), "version", "versions"), ranges(t.versions), t.subject)
}

// find returns what a version's number stands for now: 0 for the whole subject. It resolves latest, or
// a request that is sent again would delete two versions.
func (o *deletion) find(ctx context.Context, registry schemaclient.Client, subject string, number int32) (deletionTarget, error) {
	// As in the API, a permanent deletion counts the soft-deleted versions, also for latest.
	query := fmt.Sprint("?deleted=", o.permanent || number > 0)
	list := schemaclient.Path("subjects", subject, "versions")

	if number == 0 {
		versions, err := schemaclient.Get[[]int32](ctx, registry, list+query)
		return deletionTarget{subject: subject, versions: versions}, err
	}

	v, err := schemaclient.Get[schemas.Version](ctx, registry, list+schemaclient.Path(number)+query)
	return deletionTarget{subject: subject, versions: []int32{v.Version}, number: v.Version, id: v.ID}, err
}

func (o *deletion) run(ctx context.Context, registry schemaclient.Client, subject string, number int32) error {
	target, err := o.find(ctx, registry, subject, number)
	if err != nil {
		return err
	}

	what := target.String()
	consequence := "Records can still be decoded."
	if o.permanent {
		what += " permanently"
		consequence = "Records may become undecodable."
	}
	if err := o.app.Confirm(o.yes || o.dryRun, "Delete "+what+"? "+consequence); err != nil {
		return err
	}

	denied := false
	if o.dryRun {
		// The last step checks all that those before it would.
		steps := o.steps(target)
		denied, err = o.try(ctx, registry, steps[len(steps)-1])
	} else {
		err = o.carryOut(ctx, registry, target)
	}
	if err != nil {
		return err
	}
	return o.app.Print(map[string]any{"subject": subject, "versions": target.versions, "permanent": o.permanent, "dry_run": o.dryRun, "denied": denied},
		func(w io.Writer) { app.WriteOutcome(w, o.dryRun, "delete", "deleted", what) })
}

// steps returns the paths of the requests: the soft deletion, and perhaps the permanent one.
func (o *deletion) steps(target deletionTarget) []string {
	if o.permanent {
		return []string{target.path(), target.path() + "?permanent=true"}
	}
	return []string{target.path()}
}

// carryOut takes each step, unless it would now take another version than those that were confirmed.
func (o *deletion) carryOut(ctx context.Context, registry schemaclient.Client, confirmed deletionTarget) error {
	for _, step := range o.steps(confirmed) {
		now, err := o.find(ctx, registry, confirmed.subject, confirmed.number)
		if err != nil {
			return err
		}
		if now.id != confirmed.id || !slices.Equal(now.versions, confirmed.versions) {
			changed := fmt.Errorf("subject %q has changed meanwhile, and nothing was deleted permanently", confirmed.subject)
			return app.Advise(changed, "see its versions, and try again: millrace schema list --deleted "+app.ShellWord(confirmed.subject))
		}

		if err := sendDeletion(ctx, registry, step); err != nil {
			return err
		}
	}
	return nil
}

// try makes a dry run of a deletion, and reports whether only the right to delete is missing.
func (o *deletion) try(ctx context.Context, registry schemaclient.Client, target string) (denied bool, _ error) {
	err := sendDeletion(ctx, registry.DryRun(), target)
	if note := reservation(err); note != "" {
		o.app.Notef("%s", note)
		return schemas.Has(err, schemas.OnlyDenied), nil
	}
	return false, err
}

// sendDeletion takes one step of a deletion. One that was taken before is no error.
func sendDeletion(ctx context.Context, registry schemaclient.Client, target string) error {
	_, err := schemaclient.Call[any](ctx, registry, http.MethodDelete, target, nil)
	if schemas.Has(err, schemas.SubjectSoftDeleted, schemas.VersionSoftDeleted, schemas.SubjectNotFound, schemas.VersionNotFound) {
		return nil
	}
	return err
}
