package host_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// kindsOfFiles are parts of their paths.
var kindsOfFiles = map[string]string{
	"data": "0.log", "index": ".idx", "header": ".hdr", "checkpoint": "/checkpoint", "manifest": "/manifest",
	"votes": "/votes.log", "node.json": "/node.json", "metadata": "/metadata/",
}

// TestEveryLackOfSpace: from each call on, in turn, a kind of file has no space for some seconds.
// The node goes on by itself afterwards, or has said why it does not start (D5).
func TestEveryLackOfSpace(t *testing.T) {
	for kind, path := range kindsOfFiles {
		failEach(t, "ENOSPC: "+kind, crashfs.Fault{PathContains: path, Err: vfs.ErrNoSpace, Short: true, Repeat: true},
			crashfs.OpCreate, crashfs.OpPreallocate, crashfs.OpWrite)
	}
}

// TestEveryIOError: each write and each sync, in turn, fails once. The node ends (D1, D2).
func TestEveryIOError(t *testing.T) {
	for kind, path := range kindsOfFiles {
		failEach(t, "EIO: "+kind, crashfs.Fault{PathContains: path, Err: syscall.EIO, Short: true}, crashfs.OpWrite, crashfs.OpSync)
	}
	failEach(t, "EIO: folder", crashfs.Fault{Err: syscall.EIO}, crashfs.OpSyncDir)
}

// failEach lives through a fault at each call of some kinds, or at a sample of them.
func failEach(t *testing.T, class string, fault crashfs.Fault, ops ...crashfs.Op) {
	step := 11
	if os.Getenv("MILLRACE_TORTURE") != "" {
		step = 1
	}
	t.Run(class, func(t *testing.T) {
		count := 0
		for _, fault.Op = range ops {
			for fault.Nth = 1; ; fault.Nth += step {
				fired := false
				synctest.Test(t, func(t *testing.T) { fired = liveThrough(t, fault) })
				if !fired {
					break
				}
				count++
			}
		}
		t.Attr("cases", fmt.Sprintf("%d %s", count, class))
	})
}

// liveThrough has a node work under a fault, start again in the same boot, and lose power. What
// it has acknowledged must be there.
func liveThrough(t *testing.T, fault crashfs.Fault) (fired bool) {
	defer func() {
		if t.Failed() {
			t.Logf("at %v %d", fault.Op, fault.Nth)
		}
	}()
	c := hosttest.NewOnVolumes(t, 16<<10, crashfs.New(int64(fault.Nth)))
	n := c.Nodes[0]
	n.Start()
	c.AwaitReady()
	topic := c.Create("events", 1)
	c.Leader(topic, 0)
	n.Stop()

	var injected *crashfs.Injected
	fault.Do = sync.OnceFunc(func() { time.AfterFunc(3*time.Second, injected.Remove) })
	injected = n.FS.Inject(fault)
	acknowledged := map[segment.Offset]uint64{}
	if err := n.TryStart(); err == nil {
		touchEveryFile(n, topic, acknowledged)
		if want := injected.Fired() > 0 && !diskerr.NoSpace(fault.Err); n.Host.Failed() != want {
			t.Errorf("the node should have ended: %v", want)
		}
	} else if diskerr.NoSpace(fault.Err) && !strings.Contains(err.Error(), "is full") {
		t.Errorf("it does not start: %v", err)
	}
	injected.Remove()
	n.Stop()
	n.Start()
	c.AwaitReady()
	acknowledged[c.Produce(topic, 0, 99)] = 99
	n.FS.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	n.Stop()
	n.Start()
	c.AwaitReady()
	found := testutil.Values(t, c.Leader(topic, 0).Log())
	for offset, value := range acknowledged {
		if offset >= trimmedRecords && found[offset] != value {
			t.Errorf("offset %d was acknowledged as %d: %v", offset, value, found)
		}
	}
	return injected.Fired() > 0
}

// trimmedRecords are a segment of touchEveryFile.
const trimmedRecords = 10

// touchEveryFile writes, rolls, trims, and makes and deletes a topic, unless the node ends.
func touchEveryFile(n *hosttest.Node, topic *metadata.Topic, acknowledged map[segment.Offset]uint64) {
	h, c := n.Host, n.Cluster
	until := func(what string, done func(context.Context) bool) {
		testutil.Eventually(c.T, what, func() bool {
			ctx, cancel := context.WithTimeout(c.Context(), 5*time.Second)
			defer cancel()
			return h.Failed() || done(ctx)
		})
	}
	until("the start", func(ctx context.Context) bool { return h.WaitReady(ctx) == nil })
	p, _ := h.Partition(topic.ID, 0)
	for value := uint64(1); value <= trimmedRecords+12; value++ {
		until("an acknowledgement", func(ctx context.Context) bool {
			result, err := testutil.Await(ctx, p.Propose(ctx, hosttest.PaddedBatch(value, 1500), replica.Guard{}))
			if err == nil {
				acknowledged[result.Base] = value
			}
			return err == nil
		})
	}
	until("a trim", func(ctx context.Context) bool {
		_, err := p.Trim(ctx, trimmedRecords)
		return err == nil
	})
	until("its space", func(context.Context) bool { return p.Log().FirstIndex() > 1 })
	other := &metadata.CreateTopic{Name: "other", ID: segment.NewTopicID(), Partitions: []metadata.Partition{{Replicas: topic.Partitions[0].Replicas}}}
	change := func(cmd metadata.Command) {
		until("a change", func(ctx context.Context) bool {
			_, _, err := h.Meta.Change(ctx, cmd)
			return err == nil
		})
	}
	change(other)
	until("a new replica", func(ctx context.Context) bool { _, led := h.Leaders.Leader(other.ID, 0); return led })
	change(&metadata.DeleteTopic{ID: other.ID})
	until("its removal", func(context.Context) bool { return !hosttest.IsBeingDeleted(h.Meta.View(), other.ID) })
	synctest.Wait()
}
