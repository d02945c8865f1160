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
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schemacopy"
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
	dryRun                     bool
}

func (s commands) importCmd() *cobra.Command {
	o := importing{commands: s}
	c := &cobra.Command{
		Use:   "import {FILE | URL} [--dry-run]",
		Short: "Copy another registry, with the same ids",
		Long: `Copy the schemas of another registry, or of an export, with their ids, GUIDs, versions and
settings. It lists every clash and unsupported feature before it writes anything. Run it again to
add what is new: this cluster's own ids then begin 100,000 above the source's.

The URL never gets this cluster's login. The import needs Alter on the cluster.`,
		Example:           "  millrace schema import http://localhost:8081 --dry-run\n  millrace schema import schemas.jsonl",
		Args:              app.Exactly(1, "one file or URL"),
		ValidArgsFunction: app.ByPosition(app.CompleteFiles),
		RunE: func(cmd *cobra.Command, args []string) error {
			d, unsupported, err := o.read(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			return s.with(cmd, func(ctx context.Context, registry schemaclient.Client) error {
				return o.run(ctx, registry, d, unsupported)
			})
		},
	}
	c.Flags().StringVar(&o.user, "from-user", "", "the user at the URL")
	c.Flags().StringVar(&o.passwordFile, "from-password-file", "", "a `FILE` with that user's password")
	c.Flags().StringVar(&o.caFile, "from-ca", "", "a PEM `FILE` with the CA of the URL's certificate")
	c.Flags().BoolVar(&o.dryRun, "dry-run", false, "only show what would be copied")
	return c
}

func (o *importing) read(ctx context.Context, from string) (*schemas.Dump, schemacopy.Clashes, error) {
	if !strings.Contains(from, "://") {
		text, err := o.readText(from, maxExport)
		if usage, ok := errors.AsType[*app.UsageError](err); ok {
			return nil, nil, usage.WithHint("name a file, or a URL that begins with http:// or https://")
		} else if err != nil {
			return nil, nil, err
		}
		d, err := schemacopy.ParseExport(text)
		if err != nil {
			err = app.Advise(fmt.Errorf("%s: %w", from, err), "this takes the lines of millrace schema export; add one schema with millrace schema register")
		}
		return d, nil, err
	}
	source, err := o.open(from)
	if err != nil {
		return nil, nil, err
	}
	d, unsupported, err := schemacopy.ReadOther(ctx, source)
	if err != nil {
		err = app.Advise(fmt.Errorf("read the source: %w", err), "check the URL, --from-user, --from-password-file and --from-ca; nothing was changed")
	}
	return d, unsupported, err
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

func (o *importing) run(ctx context.Context, registry schemaclient.Client, d *schemas.Dump, unsupported schemacopy.Clashes) error {
	plan, err := schemacopy.New(ctx, d, registry, schemacopy.Options{})
	clashes, _ := errors.AsType[schemacopy.Clashes](err)
	if clashes = append(clashes, unsupported...); len(clashes) > 0 {
		for _, text := range clashes[1:] {
			o.app.Notef("%s", app.Escape(text))
		}
		return app.Advise(clashes, "nothing was changed; import before clients register here, and remove from the source what is not supported")
	} else if err != nil {
		return err
	}
	for _, note := range plan.Notes {
		o.app.Notef("%s", app.Escape(note))
	}
	if !o.dryRun {
		if err := plan.Apply(ctx, registry); err != nil {
			return app.Advise(err, "mend that and repeat the command, which goes on where it has stopped")
		}
	}
	return o.app.Print(map[string]any{"added": plan.Added, "present": plan.Present, "notes": plan.Notes, "dry_run": o.dryRun}, func(w io.Writer) {
		app.WriteOutcome(w, o.dryRun, "import", "imported", fmt.Sprintf("%s (%d there already)", app.Count(plan.Added, "version"), plan.Present))
	})
}
