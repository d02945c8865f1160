package host_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/repair/offline"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// spoil corrupts or replaces a file of node 2.
func spoil(c hosttest.RealDiskCluster, pattern, how string) {
	path := hosttest.NewestOf(c.Dir(c.Nodes[1]), pattern)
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
		data, err = os.ReadFile(hosttest.NewestOf(c.Dir(c.Nodes[2]), pattern))
	default:
		data, err = os.ReadFile(hosttest.NewestOf(filepath.Join(c.Root, how), pattern))
	}
	testutil.Must(c, err, os.WriteFile(path, data, 0o644))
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
			if nth++; (nth-1)%hosttest.EveryNth(8) != 0 || nth > 24 && hosttest.EveryNth(8) > 1 {
				continue
			}
			ran++
			t.Run(filepath.Base(file.pattern)+" "+how, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := hosttest.NewOnRealDisk(t)
					spoil(c, file.pattern, how)
					if !strings.Contains(file.goesOn, how) {
						refusedUntilReset(c, filepath.Base(file.pattern))
					}
					testutil.Must(t, c.Start(c.Nodes[1]), c.Start(c.Nodes[2]))
					time.Sleep(3 * time.Second) // enough to elect the one that is behind
					testutil.Must(t, c.Start(c.Nodes[0]))
					c.AwaitReady()
					c.ProduceMany(c.Topic, 10, 12)
					c.AwaitEqualLogs(c.Topic, 0, 12, 1, 2, 3)
					c.AwaitAssignment(c.Topic, 1, 2, 3)
				})
			})
		}
	}
	t.Attr("cases", fmt.Sprint(ran, " own file, in a cluster"))
}

// refusedUntilReset requires that node 2 fails to start and names the remedy, and applies that.
func refusedUntilReset(c hosttest.RealDiskCluster, name string) {
	dir := c.Dir(c.Nodes[1])
	before := hosttest.FilesIn(c.T, vfs.OS(), dir)
	err := c.Start(c.Nodes[1])
	if err == nil || !strings.Contains(err.Error(), name) || !maps.Equal(before, hosttest.FilesIn(c.T, vfs.OS(), dir)) {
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
	testutil.Must(c, hosttest.ResetNode(vfs.OS(), dir, 2))
	hosttest.RequireKept(c.T, before, hosttest.FilesIn(c.T, vfs.OS(), dir))
}

// TestFlippedBitsInOwnFiles checks that the start fails, or the node knows all that it knew, or it
// knows that its replica must not vote. Package metadb has the same test for its files.
func TestFlippedBitsInOwnFiles(t *testing.T) {
	ran := 0
	synctest.Test(t, func(t *testing.T) {
		n, topic := hosttest.StoppedNode(t)
		group := datadir.Assignment{Topic: topic}.Group()
		knows := func(disk *crashfs.FS) (what string, doubt bool, err error) {
			node, err := datadir.OpenInBoot(disk, "/data", n.ID, "boot", (*datadir.Node).CheckVotes)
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
		want, _, err := knows(n.FS.Clone(1))
		testutil.Must(t, err)
		files := hosttest.FilesIn(t, n.FS, "/data")
		for _, name := range []string{"FORMAT", datadir.NodeFileName, datadir.VotesName, votes.WitnessName} {
			for bit, used := 0, len(strings.TrimRight(files["/data/"+name], "\x00")); bit < 8*used; bit += hosttest.EveryNth(101) {
				if name == datadir.VotesName && bit/8%4096 > 128 && bit%997 != 0 { // padding
					continue
				}
				ran++
				disk := n.FS.Clone(1)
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
			n, topic := hosttest.StoppedNode(t)
			dir := n.ReplicaDir(topic, 0)
			testutil.Must(t, vfs.WriteFile(n.FS, filepath.Join(dir, name), segment.Wrap(segment.NewestFormat+1, make([]byte, 16)))) // also the preamble of an index
			before, fatal := hosttest.FilesIn(t, n.FS, dir), make(chan error, 1)
			testutil.Must(t, n.TryStart(func(c *host.Config) { c.Fatal = func(err error) { fatal <- err } }))
			testutil.Eventually(t, "the broker to stop", func() bool { return len(fatal) > 0 })
			n.Stop()
			if err := <-fatal; !errors.Is(err, segment.ErrNewerFormat) || !maps.Equal(before, hosttest.FilesIn(t, n.FS, dir)) {
				t.Errorf("%s: %v, or the replica was changed", name, err)
			}
			testutil.Must(t, n.FS.Remove("/data/FORMAT"))
			before = hosttest.FilesIn(t, n.FS, "/data")
			if err := n.TryStart(); !errors.Is(err, segment.ErrNewerFormat) || !maps.Equal(before, hosttest.FilesIn(t, n.FS, "/data")) {
				t.Errorf("%s, without FORMAT: %v, or the folder was changed", name, err)
			}
		})
	}
}
