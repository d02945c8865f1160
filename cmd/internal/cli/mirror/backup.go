package mirror

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/tools/mirror"
)

// NewBackupCmd returns millrace backup.
func NewBackupCmd(a *app.App) *cobra.Command {
	l := &location{sides: sides{app: a}}
	c := l.withURL(&cobra.Command{
		Use:   "backup URL [--topics PATTERN,...]",
		Short: "Back up a cluster, also Kafka, to a directory or to S3",
		Long: `Write the committed records with their offsets, the settings, the groups' offsets, and the
users, ACLs and quotas to an empty location. Clients go on meanwhile. With --topics the
backup has only those topics and their groups' offsets, and needs no superuser.`,
		Example: `  millrace backup /backups/monday
  millrace backup 's3://backups/monday?region=eu-west-1' --topics 'shop.*'`,
	}, func(cmd *cobra.Command) error {
		return l.connectOne(cmd, &l.config.Source, func(ctx context.Context, m *mirror.Mirror) error {
			var work mirror.Work
			stop := l.showWork(&work)
			s, err := m.Backup(ctx, l.store, &work)
			if stop(); err != nil {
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
	return a.Declare(app.Traits{Heading: app.OperateCluster, UsesStore: true}, c)
}

// connectOne calls f with a mirror whose one side is the cluster of -b or -P.
func (s *sides) connectOne(cmd *cobra.Command, side **client.Client, f func(context.Context, *mirror.Mirror) error) (err error) {
	if err := s.check(false); err != nil {
		return err
	}
	s.config.Timeout, s.config.Note = s.app.Timeout, func(text string) { s.tell("note: " + text) }
	if *side, err = s.app.Open(cmd.Context(), client.WithClientID("millrace-"+cmd.Name())); err != nil {
		return err
	}
	defer (*side).Close()
	m, err := mirror.New(s.config)
	if err != nil {
		return err
	}
	return f(cmd.Context(), m)
}
