package cleanup_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

const erasedKey = "customer-7"

// erasing is a cluster, in a bubble, with a partition on the first three nodes that has erasedKey among others.
type erasing struct {
	*hosttest.Cluster
	topic *metadata.Topic
}

func newErasing(t *testing.T, nodes int) *erasing {
	c := &erasing{Cluster: hosttest.NewWithTimings(t, nodes, raftutil.Timings{})}
	c.topic = c.CreateOn("orders", 1, 2, 3)
	c.write(c.topic, 0, "a", erasedKey, "b", erasedKey)
	time.Sleep(time.Second)
	return c
}

func (c *erasing) write(topic *metadata.Topic, partition int32, keys ...string) {
	for _, key := range keys {
		frame := segment.Build([]segment.Record{{Key: []byte(key), Value: []byte("v")}}, segment.BuildOptions{})
		_, err := testutil.Await(c.Context(), c.Leader(topic, partition).Propose(c.Context(), frame, replica.Guard{}))
		testutil.Must(c, err)
	}
}

// order erases erasedKey from the first partition, as a client does.
func (c *erasing) order() {
	leader := c.Leader(c.topic, 0)
	end := leader.Log().HighWatermark()
	term, err := leader.Roll(c.Context(), true)
	testutil.Must(c, err)

	salt := [16]byte{1}
	c.Change(&metadata.OrderErasure{
		ID: 99, Salt: salt, Keys: [][16]byte{tags.ErasureKeyHash(salt, []byte(erasedKey))},
		Topics: []metadata.ErasedTopic{{ID: c.topic.ID, Name: c.topic.Name, Partitions: []metadata.ErasedPartition{{End: end, Term: term}}}},
	})
}

// filesWithKey returns the files of a node that have erasedKey.
func (c *erasing) filesWithKey(node int) (found []string) {
	for name, content := range hosttest.FilesIn(c.T, c.Nodes[node-1].FS, "/data") {
		if strings.Contains(content, erasedKey) {
			found = append(found, name)
		}
	}
	return found
}

// isClean returns what a node says of itself, and fails if that is wrongly "clean".
func (c *erasing) isClean(node int) bool {
	synctest.Wait()
	host := c.Nodes[node-1].Host
	status, err := host.Eraser.Status(host.Meta.View(), 1)
	testutil.Must(c, err)

	isClean := status.Orders == 1 && !slices.ContainsFunc(status.Replicas, func(r tags.ErasureReplica) bool { return r.Pending != "" })
	if files := c.filesWithKey(node); isClean && len(files) > 0 {
		c.Fatalf("node %d says that it is clean, and has the key in %v", node, files)
	}
	return isClean
}

// awaitClean fails unless the nodes become clean within a time.
func (c *erasing) awaitClean(within time.Duration, nodes ...int) {
	c.Helper()
	deadline := time.Now().Add(within)
	for _, node := range nodes {
		for !c.isClean(node) {
			if time.Now().After(deadline) {
				c.Fatalf("node %d is not clean after %v", node, within)
			}
			time.Sleep(within / 100)
		}
	}
}

// wantKeys checks the keys that a node's replica has at their offsets. An offset without a record has "-".
func (c *erasing) wantKeys(node int, want string) {
	c.Helper()
	l := hosttest.PartitionOn(c.T, c.Nodes[node-1], c.topic).Log()
	got := slices.Repeat([]string{"-"}, int(l.HighWatermark()))

	for at := segment.Offset(0); at < l.HighWatermark(); {
		slice, err := l.Read(at, l.HighWatermark(), 1, true)
		testutil.Must(c, err)
		at = slice.Next

		header, err := segment.DecodeHeader(slice.Bytes)
		testutil.Must(c, err)
		records, err := segment.Records(slice.Bytes, 1<<20)
		testutil.Must(c, err)

		for _, r := range records {
			if !header.Attributes.Control() {
				got[r.Offset] = string(r.Key)
			}
		}
	}

	if strings.Join(got, " ") != want {
		c.Errorf("node %d has %q, want %q", node, got, want)
	}
}

func TestAllReplicasEraseWithinSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newErasing(t, 3)
		if len(c.filesWithKey(2)) == 0 {
			t.Fatal("a follower lacks the key before the erasure")
		}

		c.order()
		c.awaitClean(2*time.Second, 1, 2, 3)

		c.write(c.topic, 0, "c")
		time.Sleep(time.Second)
		for node := 1; node <= 3; node++ {
			c.wantKeys(node, "a - b - - c")
		}
	})
}

func TestEachRollCanAppendAMarker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newErasing(t, 3)
		for range 2 {
			_, err := c.Leader(c.topic, 0).Roll(c.Context(), true)
			testutil.Must(t, err)
		}

		time.Sleep(time.Second)
		c.wantKeys(1, "a customer-7 b customer-7 - -")
	})
}

func TestAnErasureWaitsFiveMinutesForAnAbsentReplica(t *testing.T) {
	for name, absence := range map[string]time.Duration{"short": time.Minute, "long": 6 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newErasing(t, 3)
				c.MoveLeaderTo(c.topic, 1)
				c.Nodes[2].Stop()
				c.write(c.topic, 0, erasedKey)
				c.order()

				time.Sleep(absence)
				if isClean := c.isClean(1); isClean != (absence > 5*time.Minute) {
					t.Fatalf("after %v, the leader is clean: %v", absence, isClean)
				}

				c.Nodes[2].Start()
				c.awaitClean(30*time.Second, 1, 2, 3)
				c.wantKeys(3, "a - b - - -")
			})
		})
	}
}

func TestAReplicaThatIsAddedLaterHasNoErasedRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newErasing(t, 4)
		c.order()
		c.Reassign(c.topic, 4, 2, 3)
		c.AwaitAssignment(c.topic, 4, 2, 3)

		c.awaitClean(time.Minute, 1, 2, 3, 4)
		c.wantKeys(4, "a - b - -")
	})
}

func TestAnErasureBlanksTheJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &erasing{Cluster: hosttest.New(t, 1)}
		c.topic = c.Create("orders", 1)
		c.writeThroughJournal(c.Create("busy", busyPartitions))

		c.order()
		c.awaitClean(2*time.Second, 1)
	})
}

func TestAnErasureBlanksTheJournalOfABrokerThatTheReplicaHasLeft(t *testing.T) {
	for name, asksStatus := range map[string]bool{"before a status": true, "by itself": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &erasing{Cluster: hosttest.New(t, 2)}
				c.topic = c.CreateOn("orders", 1)
				c.writeThroughJournal(c.Create("busy", 2*busyPartitions))

				c.Reassign(c.topic, 2)
				c.AwaitAssignment(c.topic, 2)
				time.Sleep(5 * time.Second)
				c.order()

				if asksStatus {
					c.awaitClean(2*time.Second, 1, 2)
				}
				time.Sleep(time.Second)
				if files := c.filesWithKey(1); len(files) > 0 {
					t.Errorf("%v still have the key", files)
				}
			})
		})
	}
}

// busyPartitions is enough partitions for a node to use its journal.
const busyPartitions = 8

// writeThroughJournal writes erasedKey while the first node is busy enough to use its journal.
func (c *erasing) writeThroughJournal(busy *metadata.Topic) {
	c.write(c.topic, 0, "a")
	for i := range 10 * len(busy.Partitions) {
		c.write(busy, int32(i%len(busy.Partitions)), "a")
	}

	c.write(c.topic, 0, erasedKey)
	if !slices.ContainsFunc(c.filesWithKey(1), func(name string) bool { return strings.HasSuffix(name, "journal") }) {
		c.Fatalf("the key is only in %v", c.filesWithKey(1))
	}
}

func TestAnInspectedAppendSeesEachEarlierBatchOfABusyLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newErasing(t, 3)
		leader := c.Leader(c.topic, 0)
		batchOf := func(key string) []byte {
			return segment.Build([]segment.Record{{Key: []byte(key)}}, segment.BuildOptions{})
		}

		// Whenever the log has been inspected, a producer tries to get ahead.
		var producers sync.WaitGroup
		var inspected segment.Offset
		inspect := func(frames []byte) error {
			for len(frames) > 0 {
				header, err := segment.DecodeHeader(frames)
				testutil.Must(t, err)
				inspected += segment.Offset(header.NumRecords)
				frames = frames[header.FrameSize():]
			}

			producers.Go(func() { leader.Propose(c.Context(), batchOf("other"), replica.Guard{}) })
			synctest.Wait()
			return nil
		}

		testutil.Must(t, leader.AppendInspected(c.BoundedContext(), batchOf("mine"), 0, inspect))
		producers.Wait()
		time.Sleep(time.Second)

		c.wantKeys(1, "a customer-7 b customer-7 other mine other")
		if inspected != 5 {
			t.Errorf("%d records were inspected, want the 5 before the batch", inspected)
		}
	})
}
