package mirror

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/tools/backup"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// NewBackupCmd returns millrace backup.
func NewBackupCmd(a *app.App) *cobra.Command {
	var noKey bool
	l := &location{sides: sides{app: a}}
	c := l.withURL(&cobra.Command{
		Use:   "backup URL [--topics PATTERN,...]",
		Short: "Back up a cluster, also Kafka, to a directory, S3 or Azure",
		Long: `Write the committed records with their offsets, the settings, the groups' offsets, and the
users, ACLs and quotas to an empty location. Clients go on meanwhile. With --topics the
backup has only those topics and their groups' offsets, and needs no superuser.`,
		Example: `  millrace backup /backups/monday
  millrace backup /backups/monday --key-file archive.key
  millrace backup 's3://backups/monday?region=eu-west-1' --topics 'shop.*'`,
	}, func(cmd *cobra.Command) error {
		if len(l.config.Groups) > 0 && len(l.config.Topics) == 0 {
			return app.Usagef("--groups needs --topics").WithHint("a backup of the whole cluster has all groups")
		}
		if noKey && l.keys.Given() {
			return app.Usagef("--no-key cannot be combined with --key-file")
		}

		return l.connectOne(cmd, func(ctx context.Context, options backup.Options) error {
			if !noKey && !l.keys.Given() && hasEncryptedArchive(ctx, a, options.Cluster) {
				return app.Usagef("the cluster encrypts its archive, and this backup would not be encrypted").
					WithHint("add --key-file FILE, or --no-key")
			}

			options.Groups = l.config.Groups
			options.Keys = l.keys

			var work transfer.Work
			stop := l.showWork(&work)
			s, err := backup.Take(ctx, options, l.store, &work)
			stop()
			if err != nil {
				return err
			}

			out := describePoint(s)
			return a.Print(out, func(w io.Writer) {
				out.write(w)
				linef(w, "written to %s", l.store)
			})
		})
	})
	l.addTopicFlags(c)
	c.Flags().StringSliceVar(&l.config.Groups, "groups", nil, "with --topics: only these groups; * and ? are wildcards (default: all)")
	c.Flags().BoolVar(&noKey, "no-key", false, "do not encrypt the backup, although the cluster's archive is encrypted")
	app.CommandLineOnly(c, "groups", "no-key")
	return a.Declare(app.Traits{Heading: app.OperateCluster, UsesStore: true}, c)
}

// hasEncryptedArchive is false for a cluster that does not tell, such as Kafka, or one that the user may not describe.
func hasEncryptedArchive(ctx context.Context, a *app.App, cluster *client.Client) bool {
	limited, done := a.Limit(ops.Optional(ctx))
	defer done()

	status, _, _ := ops.Status(limited, cluster.Kgo())
	return status != nil && status.Archive != nil && status.Archive.Encryption.Key != ""
}

// connectOne calls f with the options for a backup of the cluster of -b or -P, or a restore into it.
func (s *sides) connectOne(cmd *cobra.Command, f func(context.Context, backup.Options) error) error {
	if err := s.check(false); err != nil {
		return err
	}

	cluster, err := s.app.Open(cmd.Context(), client.WithClientID("millrace-"+cmd.Name()))
	if err != nil {
		return err
	}
	defer cluster.Close()

	return f(cmd.Context(), backup.Options{
		Cluster:   cluster,
		Topics:    s.config.Topics,
		Exclude:   s.config.Exclude,
		NoSchemas: s.config.NoSchemas,
		Timeout:   s.app.Timeout,
		Note:      func(text string) { s.tell("note: " + text) },
	})
}
