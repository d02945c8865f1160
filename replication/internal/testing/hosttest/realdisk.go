package hosttest

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/repair/offline"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs"
)

// EveryNth returns the sampling interval of cases: n, or 1 in an exhaustive run.
func EveryNth(n int) int {
	if os.Getenv("MILLRACE_TORTURE") != "" {
		return 1
	}
	return n
}

// RealDiskCluster is a cluster on the machine's own file system, and so on raft-boltdb.
type RealDiskCluster struct {
	*Cluster
	Root  string
	Topic *metadata.Topic
}

func (c RealDiskCluster) Dir(n *Node) string { return filepath.Join(c.Root, fmt.Sprint(n.ID)) }

func (c RealDiskCluster) Start(n *Node) error {
	return n.TryStart(func(config *host.Config) { config.FS, config.DataDir, config.MetaStores = nil, c.Dir(n), nil })
}

func (c RealDiskCluster) snapshot(n *Node) {
	testutil.Must(c, n.Host.Meta.Raft().Snapshot().Error())
}

// NewOnRealDisk returns three stopped nodes. Nodes 1 and 2 have 10 values, node 3 the first 5. Node
// 2 has voted since the directory "older" was copied from it in the same process, and "oldest" in
// the one before.
func NewOnRealDisk(t *testing.T) RealDiskCluster {
	c := RealDiskCluster{Cluster: &Cluster{T: t, Network: transporttest.New(), timings: testutil.QuickTimings}, Root: t.TempDir()}
	for id := range metadata.NodeID(3) {
		c.Nodes = append(c.Nodes, &Node{Cluster: c.Cluster, ID: id + 1, FS: crashfs.New(1), Logs: &testutil.LogBuffer{}})
	}
	for _, n := range c.Nodes {
		testutil.Must(t, c.Start(n))
		t.Cleanup(n.Stop)
	}
	c.AwaitReady()
	c.Topic = c.CreateOn("orders", 1, 2, 3)
	c.ProduceMany(c.Topic, 0, 5)
	c.AwaitEqualLogs(c.Topic, 0, 5, 1, 2, 3)
	c.snapshot(c.Nodes[2])
	for i, name := range []string{"oldest", "older"} {
		c.snapshot(c.Nodes[1])
		synctest.Wait()
		testutil.Must(t, os.CopyFS(filepath.Join(c.Root, name), os.DirFS(c.Dir(c.Nodes[1]))))
		for _, n := range [][]*Node{{c.Nodes[1]}, {c.Nodes[2], c.Nodes[0]}}[i] {
			n.Stop()
		}
		time.Sleep(5 * time.Second) // the leader has stepped down
		testutil.Must(t, c.Start(c.Nodes[1-i]))
		c.AwaitReady()
	}
	c.ProduceMany(c.Topic, 5, 10)
	testutil.Must(t, c.Nodes[1].Host.Meta.CaughtUp(t.Context()))
	c.snapshot(c.Nodes[1])
	c.Nodes[1].Stop()
	c.Nodes[0].Stop()
	return c
}

// NewestOf returns the file that matches a pattern; of snapshots, that of the highest index.
func NewestOf(dir, pattern string) string {
	found, _ := filepath.Glob(filepath.Join(dir, pattern))
	index := func(path string) (index int) {
		_, _ = fmt.Sscanf(filepath.Base(filepath.Dir(path)), "%d-%d", new(int), &index)
		return index
	}
	return slices.MaxFunc(found, func(a, b string) int { return index(a) - index(b) })
}

// FilesIn returns the contents of all files below a directory.
func FilesIn(t *testing.T, fsys vfs.FS, dir string) map[string]string {
	files := map[string]string{}
	names, err := fsys.List(dir)
	testutil.Must(t, err)
	for _, name := range names {
		path := filepath.Join(dir, name)
		if info, err := fsys.Stat(path); err == nil && info.IsDir() {
			maps.Copy(files, FilesIn(t, fsys, path))
			continue
		}
		data, err := vfs.ReadFile(fsys, path, 1<<30)
		testutil.Must(t, err)
		files[path] = string(data)
	}
	return files
}

func ResetNode(fsys vfs.FS, dir string, node metadata.NodeID) error {
	r, err := offline.PlanNodeReset(fsys, dir, node)
	if err != nil {
		return err
	}
	return errors.Join(r.Do(), r.Close())
}

// RequireKept requires that each file is still somewhere.
func RequireKept(t *testing.T, before, after map[string]string) {
	t.Helper()
	kept := slices.Collect(maps.Values(after))
	for path, content := range before {
		if !slices.Contains(kept, content) {
			t.Fatalf("%s was not kept", path)
		}
	}
}

// StoppedNode returns a stopped node of three that had the only replica of a topic, all of it
// durable.
func StoppedNode(t *testing.T) (n *Node, topic *metadata.Topic) {
	c := New(t, 3)
	n, topic = c.Nodes[1], c.CreateOn("orders", 2)
	c.ProduceMany(topic, 0, 5)
	n.Stop()
	disk := crashfs.New(1)
	CopyDisk(t, disk, n.FS, "/data")
	n.FS = disk
	return n, topic
}
