package host_test

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/repair/offline"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

// block makes a file or directory, and all below it, unusable until unblock is called.
func block(disk *crashfs.FS, path string, cause error) (unblock func()) {
	var faults []*crashfs.Injected
	for _, op := range []crashfs.Op{crashfs.OpOpen, crashfs.OpList} {
		faults = append(faults, disk.Inject(crashfs.Fault{Op: op, PathEnds: path, Repeat: true, Err: cause}))
	}
	for _, op := range []crashfs.Op{crashfs.OpOpen, crashfs.OpList, crashfs.OpStat, crashfs.OpCreate, crashfs.OpRename, crashfs.OpRemove} {
		faults = append(faults, disk.Inject(crashfs.Fault{Op: op, PathContains: path + "/", Repeat: true, Err: cause}))
	}

	return func() {
		for _, fault := range faults {
			fault.Remove()
		}
	}
}

// pathsIn returns the files and directories below /data.
func pathsIn(t *testing.T, disk *crashfs.FS) []string {
	paths := map[string]bool{}
	for file := range hosttest.FilesIn(t, disk, "/data") {
		for path := file; path != "/data"; path = filepath.Dir(path) {
			paths[path] = true
		}
	}
	return slices.Sorted(maps.Keys(paths))
}

// blockedValues is how many values the topic of these tests has. They fill three segments.
const blockedValues = 120

// startBlocked starts a node on which path is blocked, and requires that it calls nothing corrupt.
// It returns whether the node still runs.
func startBlocked(n *hosttest.Node, path string, cause error) (runs bool) {
	c := n.Cluster
	stopped := make(chan error, 1)
	err := n.TryStart(func(config *host.Config) { config.Fatal = func(err error) { stopped <- err } })
	if err == nil {
		select {
		case err = <-stopped:
			n.Stop()
		case <-time.After(3 * time.Second): // The scrubber has made a pass by then.
		}
	}
	if err != nil {
		if !errors.Is(err, cause) || !strings.Contains(err.Error(), path) {
			c.Errorf("%s is blocked, and the node stops with: %v", path, err)
		}
		return false
	}

	if stats := n.Host.Repair.Stats(); stats.Found > 0 || len(n.Host.Repair.Unrepaired()) > 0 {
		c.Errorf("%s is blocked, and the node has found corruption", path)
	}
	return true
}

// requireNamed requires that a node's warnings name a path that it may not use, with the remedy.
func requireNamed(n *hosttest.Node, path string) {
	warnings := n.Host.Warnings()
	named := slices.ContainsFunc(warnings, func(w tags.Warning) bool {
		return strings.Contains(w.Message, path) && w.Remedy.Cause == tags.CausePermission && w.Remedy.Path == "/data"
	})
	if !named {
		n.Cluster.Errorf("%s is blocked, and the warnings are %+v", path, warnings)
	}
}

// Whichever file or directory a node cannot open, it gives nothing up. Once it can, all is as before.
func TestBlockedFileIsNotCorrupt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewSmallSegments(t, 3)
		c.Scrub = policies.Scrub{Interval: time.Second, Rate: 1 << 30}
		n, topic := c.Nodes[2], c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, blockedValues)
		c.AwaitEqualLogs(topic, 0, blockedValues, 1, 2, 3)
		disk, replica := n.Host.Node.Incarnation(), c.Incarnation(topic, n.ID)
		n.Stop()

		for _, path := range pathsIn(t, n.FS) {
			for _, cause := range []error{syscall.EACCES, syscall.ENOMEM} {
				blockAndUnblock(n, topic, path, cause)

				replaced := n.Host.Node.Incarnation() != disk || c.Incarnation(topic, n.ID) != replica
				if replaced || testutil.IsOnDisk(n.FS, "/data/quarantine") {
					t.Fatalf("%s has failed with %v, and something was replaced or set aside", path, cause)
				}
				n.Stop()
			}
		}
	})
}

// blockAndUnblock starts a node while path is blocked, and leaves it running as before.
func blockAndUnblock(n *hosttest.Node, topic *metadata.Topic, path string, cause error) {
	unblock := block(n.FS, path, cause)
	runs := startBlocked(n, path, cause)
	if runs && cause == syscall.EACCES && strings.HasPrefix(path, "/data/topics/") {
		requireNamed(n, path)
	}

	unblock()
	if !runs {
		n.Start()
	}
	awaitAsBefore(n, topic)
}

// awaitAsBefore waits until a node runs its replica with all values, and has no warning.
func awaitAsBefore(n *hosttest.Node, topic *metadata.Topic) {
	n.AwaitReplica(topic, 0)
	n.Cluster.AwaitRecords(topic, n.ID, blockedValues)
	testutil.Eventually(n.Cluster.T, "the warnings to end", func() bool { return len(n.Host.Warnings()) == 0 })
}

// The tools for stopped brokers call no blocked file corrupt, and plan no repair beside one.
func TestToolsBesideABlockedFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewSmallSegments(t, 1)
		n := c.Nodes[0]
		c.ProduceMany(c.Create("orders", 1), 0, blockedValues)
		n.Stop()

		for _, path := range pathsIn(t, n.FS) {
			if !strings.HasPrefix(path, "/data/topics") && path != "/data/votes.log" && path != "/data/node.json" {
				continue
			}
			for _, cause := range []error{syscall.EACCES, syscall.EMFILE} {
				unblock := block(n.FS, path, cause)
				checkTools(t, n.FS, path, cause)
				unblock()
			}
		}
	})
}

// checkTools verifies a data directory in which path is blocked, and tries to plan its repair.
func checkTools(t *testing.T, disk *crashfs.FS, path string, cause error) {
	found, err := offline.AuditFolder(context.Background(), disk, "/data", func(int) {})
	testutil.Must(t, err)
	for _, f := range found.Findings {
		// The metadata of these nodes is a model, which the tools cannot read.
		ofMetadata := strings.HasPrefix(f.File, "/data/metadata")
		if !ofMetadata && (f.Kind != segment.FindingUnreadable || !strings.HasPrefix(f.File, path)) {
			t.Errorf("%s fails with %v, and the audit finds %+v", path, cause, f)
		}
	}

	plan, err := offline.PlanFolderRepair(context.Background(), disk, "/data", nil, func(int) {})
	if err == nil {
		testutil.Must(t, plan.Close())
	}
	if !errors.Is(err, cause) {
		t.Errorf("%s fails with %v, and the plan of a repair with %v", path, cause, err)
	}
}
