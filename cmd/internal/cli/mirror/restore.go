package mirror

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/erasurefile"
	"github.com/millrace/millrace/cmd/internal/cli/app/newtopic"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/tools/backup"
	"github.com/millrace/millrace/internal/tools/transfer"
	"github.com/millrace/millrace/replication/metadata"
)

type restoreOptions struct {
	location
	backup.RestoreOptions
	topic       newtopic.Flags
	since       string
	erasures    []string
	yes, dryRun bool
}

// restoreOutput is the JSON of restore.
type restoreOutput struct {
	DryRun bool `json:"dry_run"`
	*backup.Restore
}

// NewRestoreCmd returns millrace restore.
func NewRestoreCmd(a *app.App) *cobra.Command {
	o := &restoreOptions{location: location{sides: sides{app: a}}}
	c := o.withURL(&cobra.Command{
		Use:   "restore [URL] [--topics PATTERN,... [--as NAME]] [--since TIME] [-y] [--dry-run]",
		Short: "Restore a backup, or some of its topics, with the same offsets",
		Long: `Show the plan, ask, and copy a backup into a running cluster of any size. It overwrites no
topic, user, quota or setting. With --topics it restores only those and their groups' offsets.
The topics reject producers until all is restored. Repeat the command after an interruption,
and it goes on where it ended. From a continuous archive it takes the newest point, that of --at,
or the last one with a deleted topic that --topics names.
It leaves out erased records, as far as the newest point, the cluster or --erasures knows of them.`,
		Example: `  millrace restore /backups/monday
  millrace restore /backups/monday --topics orders --as orders-monday
  millrace restore --topics orders`,
	}, func(cmd *cobra.Command) error {
		if err := o.readFlags(cmd); err != nil {
			return err
		}
		return o.connectOne(cmd, o.run)
	})
	o.urlIsOptional(c)
	o.addTopicFlags(c)
	o.addPointFlags(c)
	c.Flags().StringVar(&o.As, "as", "", "restore the one topic under this name, without the groups' offsets")
	c.Flags().StringVar(&o.since, "since", "", "skip most records before this time, unless the topic is compacted")
	c.Flags().IntVarP(&o.topic.Replicas, "replicas", "r", 0, "replicas of each partition (default: as many as it had, if the cluster has the brokers)")
	c.Flags().VarP(&o.settings, "topic-config", "c", "a configuration for all new topics in place of the backup's, repeatable")
	c.Flags().StringArrayVar(&o.erasures, "erasures", nil, "a `FILE` from millrace erase export, whose records are left out too; repeatable")
	c.Flags().BoolVar(&o.AcceptLoss, "accept-data-loss", false, "leave gaps where the backup is corrupt, and list them")
	c.Flags().BoolVar(&o.AcceptUnfinished, "accept-unfinished", false, "restore the part that the backup has of a topic that was itself being restored")
	c.Flags().BoolVar(&o.SkipActiveGroups, "skip-active-groups", false, "leave out the offsets of groups that have members, instead of stopping")
	c.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not ask")
	c.Flags().BoolVar(&o.dryRun, "dry-run", false, "only show the plan")
	app.CommandLineOnly(c, "as", "since", "topic-config", "accept-data-loss", "accept-unfinished", "skip-active-groups")
	return a.Declare(app.Traits{Heading: app.OperateCluster, ChangesMetadata: true, UsesStore: true}, c)
}

// readFlags checks the flags, and fills in the RestoreOptions.
func (o *restoreOptions) readFlags(cmd *cobra.Command) (err error) {
	if o.app.Typed("as") && (o.As == "" || len(o.config.Topics) != 1) {
		return app.Usagef("--as needs a name, and one topic in --topics").WithHint("such as: --topics orders --as orders-monday")
	}
	if err := metadata.CheckTopicName(o.As); err != nil && o.As != "" {
		return app.Usagef("--as: %s", err)
	}
	if err := o.topic.Check(cmd); err != nil {
		return err
	}

	if err := o.readErasures(); err != nil {
		return err
	}

	o.Replicas = o.topic.Replicas
	o.Exact = o.app.Typed("at")
	o.Since, err = o.readTime("since", o.since)
	return err
}

// readErasures reads the files of --erasures.
func (o *restoreOptions) readErasures() error {
	for _, path := range o.erasures {
		list, err := erasurefile.Read(path)
		if err != nil {
			return app.Usagef("--erasures %s: %s", path, err).WithHint("give the file as this command writes it: millrace erase export FILE")
		}

		o.Erasures = append(o.Erasures, list.Orders...)
		o.HasErasures = true
	}
	return nil
}

func (o *restoreOptions) run(ctx context.Context, options backup.Options) error {
	s, err := o.openChosenPoint(ctx)
	if err != nil {
		return err
	}

	o.Settings = o.config.Settings
	r, err := backup.PlanRestore(ctx, options, s, o.RestoreOptions)
	if err != nil {
		return err
	}
	if o.app.Format == "text" {
		if err := o.app.Print(nil, func(w io.Writer) { o.writePlan(w, r) }); err != nil {
			return err
		}
	}
	if r.IsEmpty() {
		return transfer.Problemf("there is nothing to restore: the backup of %s has no topic, and nothing else that the target lacks", pointName(r.Point)).
			Advise("millrace archive list shows other clusters and deleted topics, for --cluster, --topics and --at")
	}

	if !o.dryRun {
		if err := o.carryOut(ctx, r); err != nil {
			return err
		}
	}
	return o.app.Print(restoreOutput{o.dryRun, r}, func(w io.Writer) { o.writeOutcome(w, r) })
}

// carryOut asks the user, and runs the restore.
func (o *restoreOptions) carryOut(ctx context.Context, r *backup.Restore) error {
	if err := o.app.Confirm(o.yes, "Restore "+app.Count(len(r.Topics), "topic")+"?"); err != nil {
		return err
	}

	var work transfer.Work
	stop := o.showWork(&work)
	err := r.Run(ctx, &work)
	stop()

	if err != nil && !errors.Is(err, backup.ErrTopicsDeleted) {
		o.tell("note: the restore is unfinished, and goes on when the command is repeated")
	}
	return err
}

func (o *restoreOptions) writeOutcome(w io.Writer, r *backup.Restore) {
	what := app.Count(len(r.Topics), "topic")
	if len(r.Gaps) > 0 {
		what += " with " + app.Count(len(r.Gaps), "gap")
	}
	app.WriteOutcome(w, o.dryRun, "restore", "restored", what)

	if !o.dryRun && o.As == "" {
		linef(w, "restart the clients; a transaction near the backup's time can be partial, and its work be done again")
	}
}

var restoreActions = map[backup.TopicState]string{backup.TopicNew: "create", backup.TopicBegun: "continue"}

func (o *restoreOptions) writePlan(w io.Writer, r *backup.Restore) {
	linef(w, "backup: %s (cluster %s at %s)", o.store, r.Point.Cluster, o.app.ShowInBothZones(r.Point.Time))
	if !o.Since.IsZero() {
		linef(w, "since:  %s", o.app.ShowInBothZones(o.Since.Truncate(time.Millisecond)))
	}
	linef(w, "target: %s (cluster %s)", app.Join(o.app.Brokers), r.TargetCluster)

	table := app.NewTable("TOPIC", "ACTION", ">PARTITIONS", ">REPLICAS", ">RECORDS", ">SIZE", "CLEANUP", "RETENTION")
	remarks := map[string][]string{}
	for _, t := range r.Topics {
		table.Add(t.Name, restoreActions[t.State], t.Partitions, t.Replicas, t.Records, app.ShowBytes(t.Bytes), t.Settings[protocol.CleanupPolicyKey], retention(t.Settings))
		for key, why := range t.Skipped {
			text := key + " is not restored: " + why
			remarks[text] = append(remarks[text], t.Name)
		}
	}
	writeTopics(w, table, remarks)

	if o.As == "" {
		writeCounts(w, len(r.Groups), len(r.Users), len(r.ACLs), len(r.Quotas))
	}
	writeMemberships(w, r.MemberOf, r.GroupsComplete)
	writeSchemas(w, r.Schemas)
	for _, key := range slices.Sorted(maps.Keys(r.Settings)) {
		linef(w, "set for the cluster: %s=%s", key, r.Settings[key])
	}
	for _, note := range r.Notes {
		linef(w, "%s", note)
	}
}
