package scrub_test

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// corruptCluster is a cluster whose files are corrupt, with one topic, which node 1 leads at first. No two
// nodes end their segments at the same places.
type corruptCluster struct {
	*hosttest.Cluster
	topic *metadata.Topic
	// acked are the values by offset.
	acked  map[segment.Offset][]byte
	random *rand.ChaCha8
}

// withCorruptCluster runs a test on so many nodes, in a time of its own.
func withCorruptCluster(t *testing.T, name string, count int, test func(*corruptCluster)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := &corruptCluster{Cluster: hosttest.NewWithTimings(t, count, raftutil.Timings{}), acked: map[segment.Offset][]byte{}, random: rand.NewChaCha8([32]byte{})}
			w.restart("stopped", func() {}, w.Nodes...)
			w.AwaitReady()
			w.topic = w.Create("orders", 1)
			w.MoveLeaderTo(w.topic, 1)
			test(w)
		})
	})
}

// restart does something while nodes are "stopped", "killed", or go on "running".
func (w *corruptCluster) restart(how string, meanwhile func(), nodes ...*hosttest.Node) {
	if how == "running" {
		nodes = nil
	}
	for _, n := range nodes {
		if how == "killed" {
			n.FS.Crash(crashfs.CrashOptions{Keep: crashfs.KeepEverything})
		} else {
			testutil.Must(w, n.Host.CloseClean())
		}
		n.Stop()
	}
	meanwhile()
	for _, n := range nodes {
		w.Policy = func(*metadata.Topic) policies.Topic { return policies.Topic{SegmentBytes: 16_000 + 1100*int64(n.ID)} }
		n.Start()
	}
}

// write has so many records of about 1 KB acknowledged.
func (w *corruptCluster) write(count int) {
	w.Helper()
	for range count {
		value := make([]byte, 930)
		_, _ = w.random.Read(value)
		testutil.Eventually(w.T, "an acknowledgement", func() bool {
			ctx, cancel := context.WithTimeout(w.Context(), time.Second)
			defer cancel()
			result, err := testutil.Await(ctx, w.Leader(w.topic, 0).Propose(ctx, segment.Build([]segment.Record{{Value: value}}, segment.BuildOptions{}), replica.Guard{}))
			if err == nil {
				w.acked[result.Base] = value
			}
			return err == nil
		})
	}
	time.Sleep(600 * time.Millisecond) // of the test's own time: a deferred follower hears of the commit
}

// log is nil while the node's replica does not run.
func (w *corruptCluster) log(n *hosttest.Node) *log.Log {
	if p, runs := n.Host.Partition(w.topic.ID, 0); runs {
		return p.Log()
	}
	return nil
}

// unreadable are the acknowledged offsets that a log does not give. What it gives must be right.
func (w *corruptCluster) unreadable(l *log.Log) (offsets []segment.Offset) {
	w.Helper()
	for offset, value := range w.acked {
		s, err := l.Read(offset, offset+1, 1, true)
		if err != nil || s.Length == 0 {
			offsets = append(offsets, offset)
			continue
		}
		records, err := segment.Records(s.Bytes, 1<<20)
		if err != nil || !segment.ChecksumOK(s.Bytes) || records[0].Offset != offset || !bytes.Equal(records[0].Value, value) {
			w.Fatalf("bad bytes at offset %d: %v", offset, err)
		}
	}
	slices.Sort(offsets)
	return offsets
}

// awaitRepaired reads and scrubs until all nodes have everything in intact files, and vote.
func (w *corruptCluster) awaitRepaired() {
	w.Helper()
	testutil.Eventually(w.T, "all replicas to be whole", func() bool {
		whole := true
		for _, n := range w.Nodes {
			l := w.log(n)
			whole = l != nil && l.Scrub(0, func(segment.Offset, int64) error { return nil }) == nil && len(w.unreadable(l)) == 0 &&
				l.Health().Files == 0 && n.Host.Repair.Stats().UnhealedRanges == 0 && whole
		}
		if !whole {
			time.Sleep(500 * time.Millisecond)
		}
		return whole
	})
	w.AwaitAssignment(w.topic, raftutil.NodesOf(w.topic.Partitions[0].Replicas)...)
	for _, n := range w.Nodes {
		if h := n.Host.Repair.Stats(); h.FetchedBytes > 2*h.DamagedBytes || n.Host.Failed() {
			w.Fatalf("node %d has fetched too much, or has ended: %+v", n.ID, h)
		}
	}
}

// files are the paths of a node's replica that match a pattern, in order.
func (w *corruptCluster) files(n *hosttest.Node, pattern string) (paths []string) {
	names, err := n.FS.List(n.ReplicaDir(w.topic, 0))
	testutil.Must(w, err)
	for _, name := range names {
		if match, _ := filepath.Match(pattern, name); match {
			paths = append(paths, filepath.Join(n.ReplicaDir(w.topic, 0), name))
		}
	}
	return paths
}

func (w *corruptCluster) read(disk *crashfs.FS, path string) []byte {
	w.Helper()
	data, err := vfs.ReadFile(disk, path, 1<<20)
	testutil.Must(w, err)
	return data
}

// overwrite changes a file in place.
func (w *corruptCluster) overwrite(n *hosttest.Node, path string, data []byte) {
	file, err := n.FS.Open(path)
	testutil.Must(w, err)
	_, err = file.WriteAt(data, 0)
	testutil.Must(w, err, file.Truncate(int64(len(data))), file.Sync(), file.Close())
}

// flipRecordBit flips a bit of a record, or with header one in the term of its batch.
func (w *corruptCluster) flipRecordBit(n *hosttest.Node, offset segment.Offset, header bool) {
	w.Helper()
	for _, path := range w.files(n, "*.log") {
		if at := bytes.Index(w.read(n.FS, path), w.acked[offset]); at >= 0 {
			if header {
				at -= segment.HeaderSize + 8 - 14
			}
			testutil.Must(w, n.FS.FlipBit(path, int64(at)*8))
			return
		}
	}
	testutil.Must(w, errors.New("the record is not there"))
}

// sameVoters requires that no replica was replaced.
func (w *corruptCluster) sameVoters() {
	w.Helper()
	for _, r := range w.topic.Partitions[0].Replicas {
		if w.Incarnation(w.topic, r.Node) != r.Incarnation {
			w.Errorf("the replica of node %d was replaced", r.Node)
		}
	}
}
