// Package schema has the commands of the schema registry.
package schema

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
)

// commands is what all of them share.
type commands struct{ app *app.App }

// NewCmd returns millrace schema.
func NewCmd(a *app.App) *cobra.Command {
	s := commands{a}
	c := a.Declare(app.Traits{Heading: app.WorkWithData}, &cobra.Command{
		Use:   "schema",
		Short: "Register and read Avro, Protobuf and JSON schemas",
		Long: `The cluster's schema registry keeps the versions of each subject, and rejects one that would
break its readers. The subjects of a topic are TOPIC-value and TOPIC-key, and share its ACLs.
Confluent's serializers reach the registry at a broker's HTTP address.`,
		Example: "  millrace schema register orders-value order.avsc\n  millrace schema list",
		RunE:    app.RunGroup,
	})
	c.AddCommand(s.listCmd(), s.getCmd(), s.registerCmd(), s.configCmd(), s.deleteCmd(), s.exportCmd(), s.importCmd())
	for _, sub := range c.Commands() {
		sub.Flags().VisitAll(func(f *pflag.Flag) { app.CommandLineOnly(sub, f.Name) })
	}
	return c
}

// with calls use with the cluster's registry.
func (s commands) with(cmd *cobra.Command, use func(context.Context, schemaclient.Client) error) error {
	return s.app.Request(cmd.Context(), func(_ context.Context, c *client.Client) error { return use(cmd.Context(), s.app.Registry(c)) })
}

// withSubject is with for a command about one subject, which is empty for none. If that is the name of a
// topic, it says which subject serializers use, and passes that note on.
func (s commands) withSubject(cmd *cobra.Command, subject string, use func(_ context.Context, _ schemaclient.Client, notes []string) error) error {
	return s.app.Request(cmd.Context(), func(limited context.Context, c *client.Client) error {
		var notes []string
		if isMistakenTopic(limited, c, subject) {
			note := fmt.Sprintf("%q is a topic, and its serializers look for the subjects %q and %q", subject, schemas.Value.Subject(subject), schemas.Key.Subject(subject))
			s.app.Notef("%s", note)
			notes = append(notes, note)
		}
		return use(cmd.Context(), s.app.Registry(c), notes)
	})
}

// isMistakenTopic reports whether a subject has the name of a topic, without -value or -key. The note
// is only advice, so a failure counts as no.
func isMistakenTopic(ctx context.Context, c *client.Client, subject string) bool {
	if subject == "" || schemas.TopicOf(subject) != subject {
		return false
	}

	exists, _ := ops.HasTopic(ctx, c.Kgo(), subject)
	return exists
}

// noteUnchecked names the parts of a schema that no record is checked against.
func (s commands) noteUnchecked(v schemas.Version) {
	if v.Unchecked == nil {
		s.app.Notef("this registry does not say which parts of the schema it does not check")
	}
	for _, part := range v.Unchecked {
		s.app.Notef("%s", part)
	}
}

func (s commands) completeSubjects(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
	return app.Offer(s.app.AskCluster(cmd, func(ctx context.Context, c *client.Client) []string {
		names, _ := schemaclient.Get[[]string](ctx, schemaclient.OverKafka(c.Kgo()), "/subjects")
		return names
	}), nil, typed)
}

// subjectFirst also checks the first argument, since an empty one would mean the whole registry.
func subjectFirst(count cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := count(cmd, args); err != nil || len(args) == 0 {
			return err
		} else if err := schemas.CheckSubject(args[0]); err != nil {
			return app.Usagef("%v", err)
		}
		return nil
	}
}

func parseVersion(text string) (int32, error) {
	if n, ok := schemas.ParseVersion(text); ok {
		return n, nil
	}
	return 0, app.Usagef("--version %q is no number from 1, and not latest", text)
}

func (s commands) listCmd() *cobra.Command {
	var deleted bool
	c := &cobra.Command{
		Use:     "list [PREFIX] [--deleted]",
		Short:   "List subjects",
		Long:    "List the subjects that you may describe, with the type and the id of their latest versions.",
		Example: "  millrace schema list\n  millrace schema list orders --deleted",
		Args:    app.AtMostOne("prefix"),
	}
	c.Flags().BoolVar(&deleted, "deleted", false, "also the subjects whose versions are all soft-deleted")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		return s.with(cmd, func(ctx context.Context, registry schemaclient.Client) error {
			all, err := registry.Subjects(ctx, strings.Join(args, ""))
			if err != nil {
				return err
			}
			all = slices.DeleteFunc(all, func(s schemaclient.Subject) bool { return len(s.Versions) == 0 && !deleted })
			table := app.NewTable("SUBJECT", "TYPE", "VERSIONS", "DELETED", "ID", "COMPATIBILITY", "MODE")
			for _, s := range all {
				table.Add(s.Name, s.Type, ranges(s.Versions), ranges(s.Deleted), s.ID, s.Compatibility, s.Mode)
			}
			return s.app.Print(map[string]any{"subjects": all}, table.Write)
		})
	}
	return c
}

// ranges writes sorted numbers as in 1-3,5.
func ranges(numbers []int32) (text string) {
	for i, n := range numbers {
		if i == 0 || numbers[i-1] != n-1 {
			text += fmt.Sprint(",", n)
		} else if i == len(numbers)-1 || numbers[i+1] != n+1 {
			text += fmt.Sprint("-", n)
		}
	}
	return cmp.Or(strings.TrimPrefix(text, ","), "-")
}

func (s commands) getCmd() *cobra.Command {
	var version string
	var id int32
	c := &cobra.Command{
		Use:               "get {SUBJECT [--version V] | --id N}",
		Short:             "Print a schema",
		Long:              "Print the text of a schema. With --format json it comes with its id, version, references and\nwhat is not checked.",
		Example:           "  millrace schema get orders-value --version 1\n  millrace schema get --id 7 --format json",
		Args:              subjectFirst(app.AtMostOne("subject")),
		ValidArgsFunction: app.ByPosition(s.completeSubjects),
	}
	c.Flags().StringVar(&version, "version", "latest", "the version's number")
	c.Flags().Int32Var(&id, "id", 0, "the schema's id, as records have it")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		number, err := parseVersion(version)
		if err != nil {
			return err
		} else if byID := id != 0; byID == (len(args) == 1) || byID && number != schemas.Latest {
			return app.Usagef("name a subject and perhaps its --version, or an --id from 1")
		}

		subject := strings.Join(args, "")
		return s.withSubject(cmd, subject, func(ctx context.Context, registry schemaclient.Client, _ []string) (err error) {
			var v schemas.Version
			if id != 0 {
				v, err = registry.WithUnchecked().Named(ctx, schemas.Name{ID: id}, "")
			} else {
				v, err = registry.WithUnchecked().Version(ctx, subject, number)
			}
			if err != nil {
				return err
			}
			return s.printSchema(v)
		})
	}
	return c
}

func (s commands) printSchema(v schemas.Version) error {
	if v.Deleted {
		s.app.Notef("%s is soft-deleted", v)
	}
	s.noteUnchecked(v)

	if s.app.Format == "json" || s.app.Format == "yaml" {
		return s.app.Print(v, nil)
	}
	return s.writeText(v.Readable())
}

// writeText keeps every byte, unless it goes to a terminal.
func (s commands) writeText(text string) error {
	if s.app.OutTerminal {
		text = app.EscapeExcept(text, "\n\t")
	}
	if _, err := io.WriteString(s.app.Out, text); err != nil {
		return app.OutputFailed(err)
	}
	return nil
}
