//go:build costs && linux

package costs

import (
	"os"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/testing/localcluster"
)

// mirror counts the reader on the target too, since only that knows when the copy is complete.
func (t *turn) mirror() {
	target := t.startBrokers(t.T, 1)
	await := func() { t.readBack(target, backlog, len(t.orders.values)) }

	t.measure(func() {
		t.service(await, at(target, "mirror", "run", "-y", "--topics", backlog, "--from", t.cluster.Addrs()[0])...)
	}, t.cluster, target)
	must(t.T, target.Kill(1))
}

// backUp leaves checking the records to restore, which runs the same command.
func (t *turn) backUp() {
	dir := filepath.Join(t.TempDir(), "backup")

	t.print(t.cluster, "backup", dir, "--topics", backlog)
	must(t.T, os.RemoveAll(dir))
}

func (t *turn) restore() {
	if t.backupDir == "" {
		t.backupDir = filepath.Join(t.owner.TempDir(), "backup")
		t.run(t.executable, at(t.cluster, "backup", t.backupDir, "--topics", backlog)...)
	}
	target := t.startBrokers(t.T, 1)

	t.print(target, "restore", t.backupDir, "-y")
	t.readBack(target, backlog, len(t.orders.values))
	must(t.T, target.Kill(1))
}

// consumeTiered reads through a broker that has just started, and so has nothing cached.
func (t *turn) consumeTiered() {
	if t.tiered == nil {
		t.tiered = t.startBrokers(t.owner, 1, "--archive", t.owner.TempDir(),
			"-c", "millrace.archive.interval.ms=1000", "-c", "log.retention.check.interval.ms=200")
		t.fill(t.T, t.tiered)
		t.offload(t.tiered)
		must(t.T, t.tiered.Stop(t.ctx, 1))
	}

	must(t.T, t.tiered.Start(t.ctx))
	admin := kadm.NewClient(connect(t.T, t.tiered))
	awaitLeaders(t.T, admin, backlog)
	admin.Close()

	t.consumeAll(t.tiered)
	must(t.T, t.tiered.Stop(t.ctx, 1))
}

// offload makes the backlog tiered, and waits until only the archive has its records.
func (t *turn) offload(cluster *localcluster.Cluster) {
	admin := kadm.NewClient(connect(t.T, cluster))
	defer admin.Close()

	altered, err := admin.AlterTopicConfigs(t.ctx, []kadm.AlterConfig{
		{Name: "remote.storage.enable", Value: new("true")},
		{Name: "local.retention.ms", Value: new("1")},
	}, backlog)
	must(t.T, err)
	must(t.T, altered[0].Err)

	until(t.T, "the records to leave the disk", func() bool {
		starts, err := admin.ListLocalLogStartOffsets(t.ctx, backlog)
		must(t.T, err)

		var removed int64
		starts.Each(func(start kadm.ListedOffset) { removed += start.Offset })
		return removed == int64(len(t.orders.values))
	})
}
