package schema

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schemaformat"
)

var (
	typesByExtension = map[string]string{".avsc": schemas.Avro, ".proto": schemas.Protobuf, ".json": schemas.JSON}
	referenceFlag    = regexp.MustCompile(`^(.+?)=(.+):([^:]+)$`)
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
already is no error. --dry-run only checks it, and exits with 1 if it is incompatible.`,
		Example: `  millrace schema register orders-value order.avsc --dry-run
  millrace schema register tax-value tax.proto --reference money.proto=money:1`,
		Args:              subjectFirst(app.Exactly(2, "a subject and a file")),
		ValidArgsFunction: app.ByPosition(s.completeSubjects, app.CompleteFiles),
		RunE: func(cmd *cobra.Command, args []string) error {
			v, err := o.read(args[0], args[1])
			if err != nil {
				return err
			}
			err = s.with(cmd, func(ctx context.Context, registry schemaclient.Client) error { return o.run(ctx, registry, v) })
			if schemas.Has(err, schemas.InvalidSchema) {
				return app.Advise(fmt.Errorf("%s: %w", args[1], err), "it was read as "+v.Type()+"; --type chooses another format, and --reference names what it imports")
			}
			return err
		},
	}
	c.Flags().StringVar(&o.kind, "type", "", "avro, protobuf or json (default: by .avsc, .proto or .json)")
	c.Flags().StringArrayVar(&o.references, "reference", nil, "what the schema calls NAME is version V of SUBJECT; repeatable")
	c.Flags().BoolVar(&o.dryRun, "dry-run", false, "only check that it is valid and compatible")
	s.app.CompleteFlag(c, "type", app.OneOf("avro", "protobuf", "json"))
	return c
}

func (o *registration) read(subject, path string) (v schemas.Version, err error) {
	v = schemas.Version{Subject: subject, SchemaType: cmp.Or(strings.ToUpper(o.kind), typesByExtension[strings.ToLower(filepath.Ext(path))])}
	if !slices.Contains([]string{schemas.Avro, schemas.Protobuf, schemas.JSON}, v.SchemaType) {
		return v, app.Usagef("the type of %s is not known", app.ShellWord(path)).WithHint("name it with --type avro, protobuf or json; the subject comes before the file")
	}
	for _, text := range o.references {
		parts := append(referenceFlag.FindStringSubmatch(text), make([]string, 4)...)
		number, ok := schemas.ParseVersion(parts[3])
		if !ok {
			return v, app.Usagef("--reference %q is not NAME=SUBJECT:VERSION", text)
		}
		v.References = append(v.References, schemas.Reference{Name: parts[1], Subject: parts[2], Version: number})
	}
	v.Schema, err = o.readText(path, schemaformat.MaxSchemaBytes)
	return v, err
}

func (o *registration) run(ctx context.Context, registry schemaclient.Client, v schemas.Version) error {
	found, err := registry.LookUp(ctx, v)
	isNew := schemas.Has(err, http.StatusNotFound)
	if o.dryRun && isNew {
		err = test(ctx, registry, v)
	} else if !o.dryRun && (isNew || schemas.Has(err, schemas.Denied)) { // its denial names the right that is needed
		found, err = registry.Register(ctx, v)
	}
	if err != nil {
		return err
	}
	return o.app.Print(map[string]any{"subject": v.Subject, "version": found.Version, "id": found.ID, "new": isNew, "dry_run": o.dryRun}, func(w io.Writer) {
		switch {
		case !isNew:
			fmt.Fprintf(w, "this is %s already, with id %d\n", found, found.ID)
		case o.dryRun:
			fmt.Fprintf(w, "compatible with subject %q; nothing was changed\n", v.Subject)
		default:
			fmt.Fprintf(w, "registered %s, with id %d\n", found, found.ID)
		}
	})
}

func test(ctx context.Context, registry schemaclient.Client, v schemas.Version) error {
	verdict, err := registry.Test(ctx, v)
	if err == nil && !verdict.Compatible {
		return schemas.Errorf(schemas.Incompatible, "the schema is incompatible with subject %q: %s", v.Subject, strings.Join(verdict.Messages, ". "))
	}
	return err
}
