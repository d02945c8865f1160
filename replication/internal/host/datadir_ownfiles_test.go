package host

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/offline"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport/transporttest"
	"github.com/millrace/millrace/replication/votes"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// everyNth returns the sampling interval of cases: n, or 1 in an exhaustive run.
func everyNth(n int) int {
	if os.Getenv("MILLRACE_TORTURE") != "" {
		return 1
	}
	return n
}

// realHosts is a cluster on the machine's own file system, and so on raft-boltdb.
type realHosts struct {
	*hosts
	root  string
	topic *metadata.Topic
}

func (c realHosts) dir(n *hostNode) string { return filepath.Join(c.root, fmt.Sprint(n.id)) }

func (c realHosts) start(n *hostNode) error {
	return n.tryStart(func(config *Config) { config.FS, config.DataDir, config.MetaStores = nil, c.dir(n), nil })
}

func (c realHosts) snapshot(n *hostNode) {
	testutil.Must(c, n.host.Meta.Raft().Snapshot().Error())
}

// newRealHosts returns three stopped nodes. Nodes 1 and 2 have 10 values, node 3 the first 5. Node
// 2 has voted since the directory "older" was copied from it in the same process, and "oldest" in
// the one before.
func newRealHosts(t *testing.T) realHosts {
	c := realHosts{hosts: &hosts{T: t, network: transporttest.New(), timings: testutil.QuickTimings}, root: t.TempDir()}
	for id := range metadata.NodeID(3) {
		c.nodes = append(c.nodes, &hostNode{cluster: c.hosts, id: id + 1, fs: crashfs.New(1), logs: &testutil.LogBuffer{}})
	}
	for _, n := range c.nodes {
		testutil.Must(t, c.start(n))
		t.Cleanup(n.stop)
	}
	c.ready()
	c.topic = c.createOn("orders", 1, 2, 3)
	c.produceMany(c.topic, 0, 5)
	c.equal(c.topic, 0, 5, 1, 2, 3)
	c.snapshot(c.nodes[2])
	for i, name := range []string{"oldest", "older"} {
		c.snapshot(c.nodes[1])
		synctest.Wait()
		testutil.Must(t, os.CopyFS(filepath.Join(c.root, name), os.DirFS(c.dir(c.nodes[1]))))
		for _, n := range [][]*hostNode{{c.nodes[1]}, {c.nodes[2], c.nodes[0]}}[i] {
			n.stop()
		}
		time.Sleep(5 * time.Second) // the leader has stepped down
		testutil.Must(t, c.start(c.nodes[1-i]))
		c.ready()
	}
	c.produceMany(c.topic, 5, 10)
	testutil.Must(t, c.nodes[1].host.Meta.CaughtUp(t.Context()))
	c.snapshot(c.nodes[1])
	c.nodes[1].stop()
	c.nodes[0].stop()
	return c
}

// newestOf returns the file that matches a pattern; of snapshots, that of the highest index.
func newestOf(dir, pattern string) string {
	found, _ := filepath.Glob(filepath.Join(dir, pattern))
	index := func(path string) (index int) {
		_, _ = fmt.Sscanf(filepath.Base(filepath.Dir(path)), "%d-%d", new(int), &index)
		return index
	}
	return slices.MaxFunc(found, func(a, b string) int { return index(a) - index(b) })
}

// spoil corrupts or replaces a file of node 2.
func (c realHosts) spoil(pattern, how string) {
	path := newestOf(c.dir(c.nodes[1]), pattern)
	data, err := os.ReadFile(path)
	testutil.Must(c, err)
	used := len(bytes.TrimRight(data, "\x00"))
	switch how {
	case "missing":
		testutil.Must(c, os.Remove(path))
		return
	case "flipped":
		data[min(20, used/2)] ^= 4
	case "zeroed":
		clear(data)
	case "emptied":
		data = nil
	case "truncated":
		data = data[:used/2]
	case "swapped":
		data, err = os.ReadFile(newestOf(c.dir(c.nodes[2]), pattern))
	default:
		data, err = os.ReadFile(newestOf(filepath.Join(c.root, how), pattern))
	}
	testutil.Must(c, err, os.WriteFile(path, data, 0o644))
}

// filesIn returns the contents of all files below a directory.
func filesIn(t *testing.T, fsys vfs.FS, dir string) map[string]string {
	files := map[string]string{}
	names, err := fsys.List(dir)
	testutil.Must(t, err)
	for _, name := range names {
		path := filepath.Join(dir, name)
		if info, err := fsys.Stat(path); err == nil && info.IsDir() {
			maps.Copy(files, filesIn(t, fsys, path))
			continue
		}
		data, err := vfs.ReadFile(fsys, path, 1<<30)
		testutil.Must(t, err)
		files[path] = string(data)
	}
	return files
}

func resetNode(fsys vfs.FS, dir string, node metadata.NodeID) error {
	r, err := offline.PlanNodeReset(fsys, dir, node)
	if err != nil {
		return err
	}
	return errors.Join(r.Do(), r.Close())
}

// TestDamageToOwnFiles (D9, D13, D14) restarts a node with a corrupt file. It holds records that
// another node lacks, and meets that one first. Its start fails or it continues, and nothing is
// lost either way.
func TestDamageToOwnFiles(t *testing.T) {
	const unreadable = "missing flipped zeroed emptied truncated older oldest"
	nth, ran := 0, 0
	for _, file := range []struct{ pattern, goesOn string }{
		{"votes.log", "missing"},
		{"metadata/raft.db", ""},
		{"node.json", "older oldest"},
		{"metadata/snapshots/*/state.bin", ""},
		{"metadata/snapshots/*/meta.json", ""},
		{"FORMAT", "missing swapped older oldest"},
		{"last-vote", unreadable},
		{"last-metadata", unreadable + " swapped"},
	} {
		for _, how := range strings.Fields("older swapped missing flipped zeroed emptied truncated oldest") {
			if nth++; (nth-1)%everyNth(8) != 0 || nth > 24 && everyNth(8) > 1 {
				continue
			}
			ran++
			t.Run(filepath.Base(file.pattern)+" "+how, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newRealHosts(t)
					c.spoil(file.pattern, how)
					if !strings.Contains(file.goesOn, how) {
						c.refusedUntilReset(filepath.Base(file.pattern))
					}
					testutil.Must(t, c.start(c.nodes[1]), c.start(c.nodes[2]))
					time.Sleep(3 * time.Second) // enough to elect the one that is behind
					testutil.Must(t, c.start(c.nodes[0]))
					c.ready()
					c.produceMany(c.topic, 10, 12)
					c.equal(c.topic, 0, 12, 1, 2, 3)
					c.settledOn(c.topic, 1, 2, 3)
				})
			})
		}
	}
	t.Attr("cases", fmt.Sprint(ran, " own file, in a cluster"))
}

// refusedUntilReset requires that node 2 fails to start and names the remedy, and applies that.
func (c realHosts) refusedUntilReset(name string) {
	dir := c.dir(c.nodes[1])
	before := filesIn(c.T, vfs.OS(), dir)
	err := c.start(c.nodes[1])
	if err == nil || !strings.Contains(err.Error(), name) || !maps.Equal(before, filesIn(c.T, vfs.OS(), dir)) {
		c.Fatalf("the start must name the file and change nothing: %v", err)
	}
	if name == "FORMAT" && strings.Contains(err.Error(), "remove that file") {
		testutil.Must(c, os.Remove(filepath.Join(dir, name)))
		return
	}
	if !errors.Is(err, datadir.ErrOwnFile) || !strings.Contains(err.Error(), "reset-node "+dir) {
		c.Fatalf("no way out: %v", err)
	}
	if found, err := offline.AuditFolder(c.Context(), vfs.OS(), dir, func(int) {}); !strings.Contains(fmt.Sprint(found), name) {
		c.Errorf("an audit finds %v, %v", found, err)
	}
	testutil.Must(c, resetNode(vfs.OS(), dir, 2))
	requireKept(c.T, before, filesIn(c.T, vfs.OS(), dir))
}

// requireKept requires that each file is still somewhere.
func requireKept(t *testing.T, before, after map[string]string) {
	t.Helper()
	kept := slices.Collect(maps.Values(after))
	for path, content := range before {
		if !slices.Contains(kept, content) {
			t.Fatalf("%s was not kept", path)
		}
	}
}

// stoppedNode returns a stopped node of three that had the only replica of a topic, all of it
// durable.
func stoppedNode(t *testing.T) (n *hostNode, topic *metadata.Topic) {
	c := newHosts(t, 3)
	n, topic = c.nodes[1], c.createOn("orders", 2)
	c.produceMany(topic, 0, 5)
	n.stop()
	disk := crashfs.New(1)
	copyDisk(t, disk, n.fs, "/data")
	n.fs = disk
	return n, topic
}

// TestFlippedBitsInOwnFiles checks that the start fails, or the node knows all that it knew, or it
// knows that its replica must not vote. Package metadb has the same test for its files.
func TestFlippedBitsInOwnFiles(t *testing.T) {
	ran := 0
	synctest.Test(t, func(t *testing.T) {
		n, topic := stoppedNode(t)
		group := datadir.Assignment{Topic: topic}.Group()
		knows := func(disk *crashfs.FS) (what string, doubt bool, err error) {
			node, err := datadir.OpenInBoot(disk, "/data", n.id, "boot", (*datadir.Node).CheckVotes)
			if err != nil {
				return "", false, err
			}
			file, err := votes.Open(disk, "/data/votes.log")
			testutil.Must(t, err)
			defer file.Close()
			term, _ := file.Group(group).GetUint64(votes.KeyCurrentTerm)
			voted, _ := file.Group(group).GetUint64([]byte("LastVoteTerm"))
			candidate, _ := file.Group(group).Get([]byte("LastVoteCand"))
			return fmt.Sprint(node.State(), term, voted, candidate), file.InDoubt(group), nil
		}
		want, _, err := knows(n.fs.Clone(1))
		testutil.Must(t, err)
		files := filesIn(t, n.fs, "/data")
		for _, name := range []string{"FORMAT", datadir.NodeFileName, datadir.VotesName, votes.WitnessName} {
			for bit, used := 0, len(strings.TrimRight(files["/data/"+name], "\x00")); bit < 8*used; bit += everyNth(101) {
				if name == datadir.VotesName && bit/8%4096 > 128 && bit%997 != 0 { // padding
					continue
				}
				ran++
				disk := n.fs.Clone(1)
				testutil.Must(t, disk.FlipBit("/data/"+name, int64(bit)))
				got, doubt, err := knows(disk)
				refused := (errors.Is(err, datadir.ErrOwnFile) || errors.Is(err, datadir.ErrFormat)) && strings.Contains(err.Error(), name)
				if !refused && !doubt && got != want {
					t.Fatalf("bit %d of %s: %v: it knows %s, and knew %s", bit, name, err, got, want)
				}
			}
		}
	})
	t.Attr("cases", fmt.Sprint(ran, " flipped bit: own files"))
}

// TestNewerFileOfAReplica checks that such a file stops the start, and is neither repaired nor
// quarantined. If FORMAT is too old to have shown it, nothing at all is changed.
func TestNewerFileOfAReplica(t *testing.T) {
	for _, name := range []string{"manifest", "checkpoint", segment.HeaderName(0), segment.IndexName(0)} {
		synctest.Test(t, func(t *testing.T) {
			n, topic := stoppedNode(t)
			dir := n.folder(topic, 0)
			testutil.Must(t, vfs.WriteFile(n.fs, filepath.Join(dir, name), segment.Wrap(segment.NewestFormat+1, make([]byte, 16)))) // also the preamble of an index
			before, fatal := filesIn(t, n.fs, dir), make(chan error, 1)
			testutil.Must(t, n.tryStart(func(c *Config) { c.Fatal = func(err error) { fatal <- err } }))
			testutil.Eventually(t, "the broker to stop", func() bool { return len(fatal) > 0 })
			n.stop()
			if err := <-fatal; !errors.Is(err, segment.ErrNewerFormat) || !maps.Equal(before, filesIn(t, n.fs, dir)) {
				t.Errorf("%s: %v, or the replica was changed", name, err)
			}
			testutil.Must(t, n.fs.Remove("/data/FORMAT"))
			before = filesIn(t, n.fs, "/data")
			if err := n.tryStart(); !errors.Is(err, segment.ErrNewerFormat) || !maps.Equal(before, filesIn(t, n.fs, "/data")) {
				t.Errorf("%s, without FORMAT: %v, or the folder was changed", name, err)
			}
		})
	}
}
