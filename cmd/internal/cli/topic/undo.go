package topic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// undo says whether the archive can bring deleted topics back.
type undo struct {
	archive *tags.ArchiveStatus // nil unless it has some of the topics
	unknown bool                // the user may not ask, or no broker responds
	// in and out are the topics that are archived, and the others.
	in, out []string
	tiered  []string
}

// syncArchive brings the archive up to date if it has one of the topics. A user must be able to
// delete a topic while the store is down, as to free a disk, so a failure only changes the result.
func (o *topicDeleteOptions) syncArchive(ctx context.Context) (u undo) {
	left := o.app.Left // is for the deletion
	defer func() { o.app.Left = left }()
	o.app.Left = o.app.Timeout
	err := o.app.Request(ctx, func(ctx context.Context, c *client.Client) error {
		status, err := ops.ArchiveStatus(ctx, c.Kgo())
		for _, name := range o.names {
			var settings []client.Config
			if err == nil {
				settings, err = c.Admin().DescribeConfigs(ctx, client.TopicResource(name))
			}
			on := map[string]bool{}
			for _, s := range settings {
				on[s.Key] = s.Value == "true"
			}
			if on[protocol.TieredKey] {
				u.tiered = append(u.tiered, name)
			}
			if on[protocol.TieredKey] || on[protocol.BackupKey] {
				u.in, u.archive = append(u.in, name), status
			} else {
				u.out = append(u.out, name)
			}
		}
		if u.archive != nil && !o.dryRun {
			ctx, giveUp := context.WithCancel(ctx)
			defer giveUp()
			status, _ = ops.SyncArchive(ctx, c.Kgo(), func(s *tags.ArchiveStatus) {
				if len(s.Problems) > 0 {
					giveUp()
				}
			})
			u.archive = cmp.Or(status, u.archive)
		}
		return err
	})
	u.unknown = err != nil && !errors.Is(err, ops.ErrNoArchive)
	return u
}

// writeArchived tells how to undo the deletion of the archived topics.
func (u undo) writeArchived(w io.Writer, dryRun bool) {
	s := u.archive
	if s == nil {
		return
	}
	if !s.Synced && (!dryRun || s.Late()) {
		fmt.Fprintln(w, app.Escape(fmt.Sprintf("warning: the archive may lack the records of the last %.0f seconds: %s", math.Ceil(s.Age), s.Cause())))
	}
	if s.Point > 0 {
		until := time.Now().Add(time.Duration(s.Keep) * time.Second).UTC().Format(time.RFC3339)
		what, at := "this can be undone", " --at "+s.Time.Format(time.RFC3339Nano) // the name may be used again
		if dryRun {
			at = ""
		} else if !s.Synced {
			what = "what the archive has, if anything, comes back"
		}
		fmt.Fprintln(w, app.Escape(fmt.Sprintf("until %s %s with: millrace restore '%s' --cluster=%s%s --topics %s",
			until, what, cmp.Or(s.URL, "URL"), s.Cluster, at, strings.Join(u.in, ","))))
	}
}

func (u undo) write(w io.Writer, dryRun bool) {
	if u.writeArchived(w, dryRun); u.unknown {
		fmt.Fprintln(w, "only a backup or an archive can undo this, and the cluster does not tell this user whether it has one")
	} else if len(u.out) > 0 {
		fmt.Fprintln(w, "only a backup can undo this; to make one: millrace backup DIRECTORY --topics "+strings.Join(u.out, ","))
	}
}
