package schema

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/schema/schemacopy"
)

func (s commands) exportCmd() *cobra.Command {
	return &cobra.Command{
		Use:     "export",
		Short:   "Print all schemas as lines of JSON",
		Long:    "Print all versions, also the soft-deleted ones, and the settings, as millrace schema import reads them.",
		Example: "  millrace schema export > schemas.jsonl\n  millrace schema export | millrace schema import - -P staging",
		Args:    app.Exactly(0, "no argument"),
		RunE:    func(cmd *cobra.Command, _ []string) error { return s.with(cmd, s.export) },
	}
}

func (s commands) export(ctx context.Context, registry schemaclient.Client) error {
	d, err := schemacopy.Read(ctx, registry)
	if err != nil {
		return err
	} else if d.Hidden > 0 {
		s.app.Notef("%s", schemacopy.HiddenNote(d))
	}
	for _, entry := range schemacopy.Export(d) {
		line, _ := json.Marshal(entry) // strings and numbers cannot fail
		if err := s.writeText(string(line) + "\n"); err != nil {
			return err
		}
	}
	return nil
}

// maxExport bounds a file. Subjects can share a schema, so it may be larger than a registry.
const maxExport = 128 << 20

type importing struct {
	commands
	user, passwordFile, caFile string
	dryRun, newIDs             bool
	selection                  schemacopy.Selection
}

func (s commands) importCmd() *cobra.Command {
	o := importing{commands: s}
	c := &cobra.Command{
		Use:   "import {FILE | URL} [--subjects A,B] [--exclude A,B] [--new-ids] [--dry-run]",
		Short: "Copy another registry, with the same ids",
		Long: `Copy the schemas of another registry, or of an export, with their ids, GUIDs, versions and
settings. Run it again to add what is new: this cluster's own ids then begin 100,000 above the
source's. The versions that a selected subject refers to always come with it.

A schema that Millrace cannot check is kept, and listed. What it cannot store is left out and listed,
and the command ends with 1. If an id or a version means something else here, nothing is written.

--new-ids gives the schemas ids of this cluster, and another number to a version whose own is taken.
Use it only for records that come through consume -f json and produce, which replaces their ids.

The URL never gets this cluster's login. The import needs Alter on the cluster.`,
		Example: `  millrace schema import http://localhost:8081 --dry-run
  millrace schema import schemas.jsonl --subjects 'orders-*' --exclude orders-old`,
		Args:              app.Exactly(1, "one file or URL"),
		ValidArgsFunction: app.ByPosition(app.CompleteFiles),
		RunE: func(cmd *cobra.Command, args []string) error {
			selected, err := o.readSelected(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			return s.with(cmd, func(ctx context.Context, registry schemaclient.Client) error {
				return o.run(ctx, registry, selected)
			})
		},
	}
	c.Flags().StringSliceVar(&o.selection.Subjects, "subjects", nil, "only these subjects; * and ? are wildcards (default: all)")
	c.Flags().StringSliceVar(&o.selection.Exclude, "exclude", nil, "not these subjects")
	c.Flags().StringVar(&o.selection.Context, "context", "", "only this context of the source, without its prefix; . is the default one")
	c.Flags().StringVar(&o.user, "from-user", "", "the user at the URL")
	c.Flags().StringVar(&o.passwordFile, "from-password-file", "", "a `FILE` with that user's password")
	c.Flags().StringVar(&o.caFile, "from-ca", "", "a PEM `FILE` with the CA of the URL's certificate")
	c.Flags().BoolVar(&o.newIDs, "new-ids", false, "give the schemas ids of this cluster, for records that produce copies")
	c.Flags().BoolVar(&o.dryRun, "dry-run", false, "only show what would be copied")
	return c
}

// readSelected reads the source, and returns the part that the flags select.
func (o *importing) readSelected(ctx context.Context, from string) (schemacopy.Selected, error) {
	// A script's variable may be empty by mistake, which must not select everything.
	if o.app.Typed("subjects") && (len(o.selection.Subjects) == 0 || slices.Contains(o.selection.Subjects, "")) {
		return schemacopy.Selected{}, app.Usagef("--subjects has an empty name").WithHint("leave the flag out for all subjects")
	}
	if o.app.Typed("context") && o.selection.Context == "" {
		return schemacopy.Selected{}, app.Usagef("--context has an empty name").WithHint("the default context is .")
	}

	read := o.readFile
	if strings.Contains(from, "://") {
		read = o.readURL
	}
	source, err := read(ctx, from)
	if err != nil {
		return schemacopy.Selected{}, err
	}

	selected, err := o.selection.Apply(source)
	if err != nil {
		return selected, app.Advise(err, "nothing was changed; a topic's subjects are TOPIC-value and TOPIC-key, and in a pattern * is any text and ? one character")
	}
	return selected, nil
}

func (o *importing) readFile(_ context.Context, path string) (schemacopy.Source, error) {
	text, err := o.readText(path, maxExport)
	if usage, ok := errors.AsType[*app.UsageError](err); ok {
		return schemacopy.Source{}, usage.WithHint("name a file, or a URL that begins with http:// or https://")
	}
	if err != nil {
		return schemacopy.Source{}, err
	}

	source, err := schemacopy.ParseExport(text)
	if err != nil {
		return schemacopy.Source{}, app.Advise(fmt.Errorf("%s: %w", path, err), "this takes the lines of millrace schema export; add one schema with millrace schema register")
	}
	return source, nil
}

func (o *importing) readURL(ctx context.Context, address string) (schemacopy.Source, error) {
	registry, err := o.open(address)
	if err != nil {
		return schemacopy.Source{}, err
	}

	source, err := schemacopy.ReadOther(ctx, registry, o.selection)
	if err != nil {
		return source, app.Advise(fmt.Errorf("read the source: %w", err), "check the URL, --from-user, --from-password-file and --from-ca; nothing was changed")
	}
	return source, nil
}

func (o *importing) open(from string) (schemaclient.Client, error) {
	base, err := schemaclient.ParseURL(from)
	if err != nil {
		return nil, app.Usagef("%v", err)
	} else if (o.user == "") != (o.passwordFile == "") {
		return nil, app.Usagef("--from-user and --from-password-file need each other")
	}
	if o.user != "" {
		password, err := o.app.ReadSecret("--from-password-file", o.passwordFile)
		if err != nil {
			return nil, err
		}
		base.User = url.UserPassword(o.user, password)
	}
	via := &http.Transport{Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: 8, IdleConnTimeout: time.Second}
	if o.caFile != "" {
		text, err := o.readText(o.caFile, 1<<20)
		if via.TLSClientConfig = (&tls.Config{RootCAs: x509.NewCertPool()}); err != nil || !via.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(text)) {
			return nil, cmp.Or[error](err, app.Usagef("--from-ca %s has no certificate in PEM", o.caFile))
		}
	}
	return schemaclient.OverHTTP(&http.Client{Transport: via}, base).Waiting(func(error) bool { return false }).Within(o.app.Timeout), nil
}

// importResult is what an import prints.
type importResult struct {
	Added      int                    `json:"added"`
	Present    int                    `json:"present"`
	Unselected int                    `json:"unselected_subjects"`
	Unchecked  []schemacopy.Unchecked `json:"unchecked"`
	LeftOut    []schemacopy.Omission  `json:"left_out"`
	Complete   bool                   `json:"complete"`
	Denied     bool                   `json:"denied"`
	Notes      []string               `json:"notes"`
	DryRun     bool                   `json:"dry_run"`
}

func (o *importing) run(ctx context.Context, registry schemaclient.Client, selected schemacopy.Selected) error {
	plan, err := schemacopy.New(ctx, selected.Dump, registry, schemacopy.Options{NewIDs: o.newIDs, ForRecords: o.newIDs})
	if clashes, ok := errors.AsType[schemacopy.Clashes](err); ok {
		o.noteLeftOut(selected.LeftOut)
		for _, text := range clashes[1:] {
			o.app.Notef("%s", text)
		}
		return app.Advise(clashes, "nothing was changed; import before clients register here, or leave these subjects out with --exclude")
	}
	if err != nil {
		return err
	}

	if !o.dryRun {
		if err := plan.Apply(ctx, registry); err != nil {
			return app.Advise(err, "mend that and repeat the command, which goes on where it has stopped")
		}
	}
	return o.report(o.resultOf(selected, plan))
}

func (o *importing) resultOf(selected schemacopy.Selected, plan *schemacopy.Plan) importResult {
	leftOut := slices.Concat(selected.LeftOut, plan.LeftOut)
	notes := slices.Concat(selected.Notes, plan.Notes)

	return importResult{
		Added:      plan.Added,
		Present:    plan.Present,
		Unselected: selected.Unselected,
		Unchecked:  app.OrEmpty(plan.Unchecked),
		LeftOut:    app.OrEmpty(leftOut),
		Complete:   len(leftOut) == 0,
		Denied:     plan.Denied,
		Notes:      app.OrEmpty(notes),
		DryRun:     o.dryRun,
	}
}

// report prints the result, and fails if something that was selected is left out.
func (o *importing) report(result importResult) error {
	for _, note := range result.Notes {
		o.app.Notef("%s", note)
	}
	for _, v := range result.Unchecked {
		for _, part := range v.Parts {
			o.app.Notef("version %d of subject %q: %s", v.Version, v.Subject, part)
		}
	}
	o.noteLeftOut(result.LeftOut)

	err := o.app.Print(result, func(w io.Writer) { app.WriteOutcome(w, o.dryRun, "import", "imported", result.summary()) })
	if err != nil || result.Complete {
		return err
	}
	incomplete := fmt.Errorf("the import is incomplete: it leaves out %s", app.Count(len(result.LeftOut), "item"))
	return app.Advise(incomplete, "the notes name each; --exclude passes over subjects, and --context . over all other contexts").Named(codeIncomplete)
}

// codeIncomplete names that failure for scripts.
const codeIncomplete = "IMPORT_INCOMPLETE"

func (o *importing) noteLeftOut(all []schemacopy.Omission) {
	for _, omission := range all {
		o.app.Notef("left out: %s", omission)
	}
}

func (r importResult) summary() string {
	text := fmt.Sprintf("%s (%d there already)", app.Count(r.Added, "version"), r.Present)
	if len(r.Unchecked) > 0 {
		text += fmt.Sprintf(", %d not fully checked", len(r.Unchecked))
	}
	if r.Unselected > 0 {
		text += fmt.Sprintf("; %s not selected", app.Count(r.Unselected, "subject"))
	}
	return text
}
