package host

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

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// ward is a cluster whose files are damaged, with one topic, which node 1 leads at first. No two
// nodes end their segments at the same places.
type ward struct {
	*hosts
	topic *metadata.Topic
	// acked are the values by offset.
	acked  map[segment.Offset][]byte
	random *rand.ChaCha8
}

// inWard runs a test on so many nodes, in a time of its own.
func inWard(t *testing.T, name string, count int, test func(*ward)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := &ward{hosts: newHostsWith(t, count, raftutil.Timings{}), acked: map[segment.Offset][]byte{}, random: rand.NewChaCha8([32]byte{})}
			w.restart("stopped", func() {}, w.nodes...)
			w.ready()
			w.topic = w.create("orders", 1)
			w.ledHere(w.topic, 1)
			test(w)
		})
	})
}

// restart does something while nodes are "stopped", "killed", or go on "running".
func (w *ward) restart(how string, meanwhile func(), nodes ...*hostNode) {
	if how == "running" {
		nodes = nil
	}
	for _, n := range nodes {
		if how == "killed" {
			n.fs.Crash(crashfs.CrashOptions{Keep: crashfs.KeepEverything})
		} else {
			testutil.Must(w, n.host.close(true))
		}
		n.stop()
	}
	meanwhile()
	for _, n := range nodes {
		w.policy = func(*metadata.Topic) replica.Policy { return replica.Policy{SegmentBytes: 16_000 + 1100*int64(n.id)} }
		n.start()
	}
}

// write has so many records of about 1 KB acknowledged.
func (w *ward) write(count int) {
	w.Helper()
	for range count {
		value := make([]byte, 930)
		_, _ = w.random.Read(value)
		testutil.Eventually(w.T, "an acknowledgement", func() bool {
			ctx, cancel := context.WithTimeout(w.Context(), time.Second)
			defer cancel()
			result, err := testutil.Await(ctx, w.leader(w.topic, 0).Propose(ctx, segment.Build([]segment.Record{{Value: value}}, segment.BuildOptions{}), replica.Guard{}))
			if err == nil {
				w.acked[result.Base] = value
			}
			return err == nil
		})
	}
	time.Sleep(50 * time.Millisecond) // of the test's own time: followers hear that it is committed
}

// log is nil while the node's replica does not run.
func (w *ward) log(n *hostNode) *log.Log {
	if p, runs := n.host.Partition(w.topic.ID, 0); runs {
		return p.Log()
	}
	return nil
}

// refused are the acknowledged offsets that a log does not give. What it gives must be right.
func (w *ward) refused(l *log.Log) (offsets []segment.Offset) {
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

// whole reads and scrubs until all nodes have everything in sound files, and vote.
func (w *ward) whole() {
	w.Helper()
	testutil.Eventually(w.T, "all replicas to be whole", func() bool {
		whole := true
		for _, n := range w.nodes {
			l := w.log(n)
			whole = l != nil && l.Scrub(0, func(segment.Offset, int64) error { return nil }) == nil && len(w.refused(l)) == 0 &&
				l.Health().Files == 0 && n.host.Repair.Stats().UnhealedRanges == 0 && whole
		}
		if !whole {
			time.Sleep(500 * time.Millisecond)
		}
		return whole
	})
	w.settledOn(w.topic, raftutil.NodesOf(w.topic.Partitions[0].Replicas)...)
	for _, n := range w.nodes {
		if h := n.host.Repair.Stats(); h.FetchedBytes > 2*h.DamagedBytes || n.host.Failed() {
			w.Fatalf("node %d has fetched too much, or has ended: %+v", n.id, h)
		}
	}
}

// files are the paths of a node's replica that match a pattern, in order.
func (w *ward) files(n *hostNode, pattern string) (paths []string) {
	names, err := n.fs.List(n.folder(w.topic, 0))
	testutil.Must(w, err)
	for _, name := range names {
		if match, _ := filepath.Match(pattern, name); match {
			paths = append(paths, filepath.Join(n.folder(w.topic, 0), name))
		}
	}
	return paths
}

func (w *ward) read(disk *crashfs.FS, path string) []byte {
	w.Helper()
	data, err := vfs.ReadFile(disk, path, 1<<20)
	testutil.Must(w, err)
	return data
}

// overwrite changes a file in place.
func (w *ward) overwrite(n *hostNode, path string, data []byte) {
	file, err := n.fs.Open(path)
	testutil.Must(w, err)
	_, err = file.WriteAt(data, 0)
	testutil.Must(w, err, file.Truncate(int64(len(data))), file.Sync(), file.Close())
}

// rot flips a bit of a record, or with header one in the term of its batch.
func (w *ward) rot(n *hostNode, offset segment.Offset, header bool) {
	w.Helper()
	for _, path := range w.files(n, "*.log") {
		if at := bytes.Index(w.read(n.fs, path), w.acked[offset]); at >= 0 {
			if header {
				at -= segment.HeaderSize + 8 - 14
			}
			testutil.Must(w, n.fs.FlipBit(path, int64(at)*8))
			return
		}
	}
	testutil.Must(w, errors.New("the record is not there"))
}

// sameVoters requires that no replica was replaced.
func (w *ward) sameVoters() {
	w.Helper()
	for _, r := range w.topic.Partitions[0].Replicas {
		if w.incarnation(w.topic, r.Node) != r.Incarnation {
			w.Errorf("the replica of node %d was replaced", r.Node)
		}
	}
}
