package localcluster

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/testing/testbinary"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment/vfs"
)

// lossyCluster is three brokers that lose parts of their disks, and what was acknowledged.
type lossyCluster struct {
	*testing.T
	*Cluster
	ctx      context.Context
	kafka    *client.Client
	produced int
}

const (
	robbedTopic     = "kept"
	lossyPartitions = 3
)

func newLossyCluster(t *testing.T) *lossyCluster {
	t.Helper()
	ports, err := FreePorts(3)
	if err != nil {
		t.Fatal(err)
	}
	c, err := New(Config{Binary: testbinary.Build(t), Dir: t.TempDir(), Ports: ports})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	t.Cleanup(cancel)
	t.Cleanup(func() { _ = c.Close(context.Background()) })
	r := &lossyCluster{T: t, Cluster: c, ctx: ctx}
	r.must(c.Start(ctx))
	r.kafka, err = client.Open(ctx, c.Addrs())
	r.must(err)
	t.Cleanup(func() { r.kafka.Close() })
	r.must(r.kafka.Admin().Create(ctx, client.TopicSpec{Name: robbedTopic, Partitions: lossyPartitions, Replicas: 3}))
	r.produce()
	r.awaitInSync() // two brokers can acknowledge all that before the third has its replicas
	return r
}

func (r *lossyCluster) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// produce adds 30 records, each acknowledged.
func (r *lossyCluster) produce() {
	r.Helper()
	for range 30 {
		r.must(r.kafka.Produce(r.ctx, &client.Record{Topic: robbedTopic, Key: fmt.Append(nil, r.produced), Value: fmt.Append(nil, r.produced)}))
		r.produced++
	}
}

func (r *lossyCluster) await(what string, done func() bool) {
	r.Helper()
	for !done() {
		select {
		case <-r.ctx.Done():
			r.Fatalf("timed out waiting for %s", what)
		case <-time.After(pollInterval):
		}
	}
}

// folder returns the directory of a node's replica, or "" if it has none.
func (r *lossyCluster) folder(node, partition int) string {
	r.Helper()
	found, err := filepath.Glob(filepath.Join(r.DataDir(node), "topics", robbedTopic, fmt.Sprintf("%d-*", partition), "manifest"))
	r.must(err)
	if len(found) == 0 {
		return ""
	}
	return filepath.Dir(found[0])
}

// incarnations returns those of a node's replicas, by partition; 0 where it has none.
func (r *lossyCluster) incarnations(node int) (all [lossyPartitions]uint64) {
	r.Helper()
	for p := range all {
		if identity, err := log.ReadIdentity(vfs.OS(), r.folder(node, p)); err == nil {
			all[p] = identity.Incarnation
		}
	}
	return all
}

// awaitReplaced waits until a node has new replicas of the first replaced partitions, and all three
// brokers are in sync. Another loss before that might take the last copy.
func (r *lossyCluster) awaitReplaced(node int, before [lossyPartitions]uint64, replaced int) {
	r.Helper()
	r.await(fmt.Sprintf("node %d to have %d new replicas", node, replaced), func() bool {
		if _, err := os.Stat(filepath.Join(r.DataDir(node), "votes.log")); err != nil {
			return false
		}
		for p, now := range r.incarnations(node) {
			if now == 0 || (now != before[p]) != (p < replaced) {
				return false
			}
		}
		return true
	})
	r.produce() // by then the leaders know the new replicas, and no longer count the lost ones
	r.awaitInSync()
}

// awaitInSync waits until all three brokers are in sync in each partition.
func (r *lossyCluster) awaitInSync() {
	r.Helper()
	r.await("three brokers to be in sync", func() bool {
		details, err := r.kafka.Admin().Kadm().ListTopics(r.ctx, robbedTopic)
		if err != nil || len(details[robbedTopic].Partitions) != lossyPartitions {
			return false
		}
		for _, p := range details[robbedTopic].Partitions {
			if len(p.ISR) != 3 {
				return false
			}
		}
		return true
	})
}

// equal stops the cluster and requires that all nodes have all records, in equal files.
func (r *lossyCluster) equal() {
	r.Helper()
	seen := map[string]bool{}
	sub, err := r.kafka.Subscribe(r.ctx, client.Topics(robbedTopic))
	r.must(err)
	for record, err := range sub.Records(r.ctx) {
		r.must(err)
		if seen[string(record.Value)] = true; len(seen) == r.produced {
			break
		}
	}
	r.must(sub.Close())
	r.must(r.Close(r.ctx))
	for p := range lossyPartitions {
		logs := make([][]byte, 3)
		for i := range logs {
			logs[i], err = os.ReadFile(filepath.Join(r.folder(i+1, p), "00000000000000000000.log"))
			r.must(err)
			logs[i] = bytes.TrimRight(logs[i], "\x00")
		}
		for _, other := range logs[1:] { // a node may have stopped before the last internal frame
			if n := min(len(logs[0]), len(other)); !bytes.Equal(logs[0][:n], other[:n]) || n == 0 {
				r.Errorf("the replicas of partition %d differ", p)
			}
		}
	}
}

// TestLostFolderAndVotes (M1, M6): a broker loses a partition's directory, its votes, or both,
// while it runs or is stopped, and each time one of the others is down. The replica is replaced and
// nothing is lost; in the end all three brokers hold the same.
func TestLostFolderAndVotes(t *testing.T) {
	t.Parallel()
	r := newLossyCluster(t)
	loser, away := 1, 2
	for _, loss := range []struct{ folder, votes, running bool }{
		{folder: true, running: true}, {votes: true, running: true}, {folder: true, votes: true, running: true},
		{folder: true}, {votes: true}, {folder: true, votes: true},
	} {
		if os.Getenv("MILLRACE_TEST_LONG") == "" && loss.folder != loss.votes {
			continue
		}
		before, replaced := r.incarnations(loser), 0
		r.must(r.Kill(away))
		r.produce() // on two
		if !loss.running {
			r.must(r.Kill(loser))
		}
		if loss.folder {
			r.must(os.RemoveAll(r.folder(loser, 0)))
			replaced = 1
		}
		if loss.votes {
			r.must(os.Remove(filepath.Join(r.DataDir(loser), "votes.log")))
		}
		if !loss.running {
			r.must(r.StartNode(loser))
			if loss.votes {
				replaced = lossyPartitions // a running broker writes them anew
			}
		}
		r.must(r.StartNode(away))
		r.produce()
		r.awaitReplaced(loser, before, replaced)
		loser, away = away, 6-loser-away
	}
	r.equal()
}

// TestReplacedDisks (D13, D14): a broker comes back with an empty disk, is killed while it gets its
// replicas back, and gets them; another one comes back with an older copy of its disk. A
// topic that was deleted meanwhile stays deleted.
func TestReplacedDisks(t *testing.T) {
	r := newLossyCluster(t)
	r.must(r.kafka.Admin().Create(r.ctx, client.TopicSpec{Name: "gone", Partitions: 2, Replicas: 3}))
	r.must(r.kafka.Produce(r.ctx, &client.Record{Topic: "gone", Value: []byte("x")}))

	r.must(r.Stop(r.ctx, 2))
	older := t.TempDir()
	r.must(os.CopyFS(older, os.DirFS(r.DataDir(2))))
	same := r.incarnations(2)
	r.must(r.StartNode(2))
	r.awaitReplaced(2, same, 0)

	before := r.incarnations(1)
	r.must(r.Kill(1))
	r.must(os.RemoveAll(r.DataDir(1)))
	r.must(r.StartNode(1))
	r.await("a new replica", func() bool { return r.folder(1, 0)+r.folder(1, 1)+r.folder(1, 2) != "" })
	r.must(r.Kill(1))
	r.produce()
	r.must(r.StartNode(1))
	r.awaitReplaced(1, before, lossyPartitions)

	r.must(r.Kill(2))
	r.must(r.kafka.Admin().Delete(r.ctx, "gone"))
	r.must(os.RemoveAll(r.DataDir(2)))
	r.must(os.CopyFS(r.DataDir(2), os.DirFS(older)))
	r.must(r.StartNode(2))
	r.awaitReplaced(2, same, lossyPartitions)
	for node := 1; node <= 3; node++ {
		r.await("the deleted topic's folders to go", func() bool {
			_, err := os.Stat(filepath.Join(r.DataDir(node), "topics", "gone"))
			return os.IsNotExist(err)
		})
	}
	r.equal()
}
