package schema

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/system/declared"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemaformat"
)

type registration struct {
	commands
	kind       string
	references []string
	dryRun     bool
}

func (s commands) registerCmd() *cobra.Command {
	o := registration{commands: s}
	c := &cobra.Command{
		Use:   "register SUBJECT FILE [--type T] [--reference NAME=SUBJECT:V]... [--dry-run]",
		Short: "Add a version to a subject",
		Long: `Register the schema in a file, or with - that of standard input. One that the subject has
already is no error. A note names each part of the schema that no record is checked against.

--dry-run changes nothing, and exits with 1 if the schema is invalid or incompatible, or if a mode or
a limit forbids it. It needs only the right to describe, and says if the right to write is missing.`,
		Example: `  millrace schema register orders-value order.avsc --dry-run
  millrace schema register tax-value tax.proto --reference money.proto=money:1`,
		Args:              subjectFirst(app.Exactly(2, "a subject and a file")),
		ValidArgsFunction: app.ByPosition(s.completeSubjects, app.CompleteFiles),
		RunE: func(cmd *cobra.Command, args []string) error {
			v, err := o.read(args[0], args[1])
			if err != nil {
				return err
			}
			err = s.withSubject(cmd, v.Subject, func(ctx context.Context, registry schemaclient.Client, notes []string) error {
				return o.run(ctx, registry.WithUnchecked(), v, notes)
			})
			if schemas.Has(err, schemas.InvalidSchema) {
				return app.Advise(fmt.Errorf("%s: %w", args[1], err), hintForInvalid(v))
			}
			return err
		},
	}
	c.Flags().StringVar(&o.kind, "type", "", "avro, protobuf or json (default: by .avsc, .proto or .json)")
	c.Flags().StringArrayVar(&o.references, "reference", nil, "what the schema calls NAME is version V of SUBJECT; repeatable")
	c.Flags().BoolVar(&o.dryRun, "dry-run", false, "only check that it can be registered")
	s.app.CompleteFlag(c, "type", app.OneOf("avro", "protobuf", "json"))
	return c
}

func (o *registration) read(subject, path string) (v schemas.Version, err error) {
	v = schemas.Version{Subject: subject, SchemaType: cmp.Or(strings.ToUpper(o.kind), declared.SchemaTypeOf(path))}
	if !slices.Contains([]string{schemas.Avro, schemas.Protobuf, schemas.JSON}, v.SchemaType) {
		return v, app.Usagef("the type of %s is not known", app.ShellWord(path)).WithHint("name it with --type avro, protobuf or json; the subject comes before the file")
	}
	for _, text := range o.references {
		reference, ok := schemaclient.ParseReference(text)
		if !ok {
			return v, app.Usagef("--reference %q is not NAME=SUBJECT:VERSION", text)
		}
		v.References = append(v.References, reference)
	}
	v.Schema, err = o.readText(path, schemaformat.MaxSchemaBytes)
	if err != nil {
		return v, err
	}
	if schemaclient.IsWrapped(v.Schema) {
		wrapped := fmt.Errorf(`%s: it is a request or a response of the registry's API, with the schema as text in its field "schema"`, path)
		return v, app.Advise(wrapped, "register that text, which jq -r .schema prints; the output of schema export is for: millrace schema import")
	}
	return v, nil
}

// hintForInvalid says what may be wrong with a schema that the registry cannot parse.
func hintForInvalid(v schemas.Version) string {
	const flags = "--type chooses another format, and --reference names what it imports"
	switch {
	case v.Type() == schemas.Protobuf || json.Valid([]byte(v.Schema)):
		return "it was read as " + v.Type() + "; " + flags
	case v.Type() == schemas.Avro:
		// The text may be valid with comments, and then a reference may be missing.
		return "it was read as AVRO, which is JSON without trailing commas or text around it; " + flags
	}
	return "it was read as " + v.Type() + ", which is plain JSON, without comments, trailing commas or text around it; --type chooses another format"
}

// registered is what the command prints.
type registered struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
	ID      int32  `json:"id"`
	New     bool   `json:"new"`
	DryRun  bool   `json:"dry_run"`
	// Denied says that a dry run has passed, and that this user may not register.
	Denied    bool     `json:"denied"`
	Unchecked []string `json:"unchecked"`
	Warnings  []string `json:"warnings"`
	Notes     []string `json:"notes"`
}

func (o *registration) run(ctx context.Context, registry schemaclient.Client, v schemas.Version, notes []string) error {
	result := registered{Subject: v.Subject, DryRun: o.dryRun, Notes: app.OrEmpty(notes)}
	found, err := registry.LookUp(ctx, v)
	result.New = schemas.Has(err, http.StatusNotFound)

	switch {
	case o.dryRun && result.New:
		found, err = o.try(ctx, registry, v, &result)
	case o.dryRun:
	case result.New, schemas.Has(err, schemas.Denied):
		// After a denial, that of the registration names the right that is needed.
		found, err = registry.Register(ctx, v)
	}
	if err != nil {
		return err
	}

	for _, warning := range found.Warnings {
		fmt.Fprintf(o.app.Err, "warning: %s\n", app.Escape(warning))
	}
	o.noteUnchecked(found)

	result.Version = found.Version
	result.ID = found.ID
	result.Unchecked = found.Unchecked
	result.Warnings = app.OrEmpty(found.Warnings)
	return o.app.Print(result, func(w io.Writer) {
		switch {
		case !result.New:
			fmt.Fprintf(w, "this is %s already, with id %d\n", found, found.ID)
		case o.dryRun:
			fmt.Fprintf(w, "compatible with subject %q; nothing was changed\n", v.Subject)
		default:
			fmt.Fprintf(w, "registered %s, with id %d\n", found, found.ID)
		}
	})
}

// try makes a dry run of a registration. It adds its reservations to result, and returns only Unchecked
// and Warnings.
func (o *registration) try(ctx context.Context, registry schemaclient.Client, v schemas.Version, result *registered) (schemas.Version, error) {
	tried, err := registry.DryRun().Register(ctx, v)
	note := reservation(err)
	if note == "" {
		return schemas.Version{Unchecked: tried.Unchecked, Warnings: tried.Warnings}, err
	}

	o.app.Notef("%s", note)
	result.Notes = append(result.Notes, note)
	result.Denied = schemas.Has(err, schemas.OnlyDenied)
	return registry.CheckCompatible(ctx, v)
}

// reservation returns the note for an error with which a dry run still passes, or "" for any other.
func reservation(err error) string {
	switch {
	case errors.Is(err, schemaclient.ErrNoDryRun):
		return err.Error()
	case schemas.Has(err, schemas.OnlyDenied):
		return "this user could not make the change: " + err.Error()
	}
	return ""
}
