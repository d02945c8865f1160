package replicastore_test

import (
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/partition/replicastore"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs"
)

// sharedDisk is a volume on which another program's writes fail, or take long.
type sharedDisk struct {
	vfs.FS
	syncs atomic.Int32
	busy  time.Duration // how long a sync of the volume takes; with 0 it fails
}

type sharedVolume struct{ disk *sharedDisk }

func (d *sharedDisk) OpenVolume(string) (vfs.Volume, error) { return sharedVolume{d}, nil }
func (sharedVolume) Holds(string) bool                      { return true }
func (sharedVolume) Close() error                           { return nil }

func (v sharedVolume) Sync() error {
	v.disk.syncs.Add(1)
	if v.disk.busy == 0 {
		return syscall.EIO
	}

	time.Sleep(v.disk.busy)
	return nil
}

// The broker keeps running, and the replicas that the failed volume sync was to make durable
// survive a power cut.
func TestWriteErrorOfAnotherProgram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		n := c.Nodes[0]
		n.Stop()
		disk := &sharedDisk{FS: n.FS.Mount()}
		testutil.Must(t, n.TryStart(func(config *host.Config) {
			config.FS = disk
			config.Fatal = func(err error) { t.Errorf("the broker stops: %v", err) }
		}))
		c.AwaitReady()
		topic := c.Create("orders", replicastore.MinBatch)
		for p := range int32(replicastore.MinBatch) {
			c.Produce(topic, p, 1)
		}
		if disk.syncs.Load() == 0 {
			t.Fatal("no sync of the volume: nothing was tested")
		}
		n.FS.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
		n.Stop()
		n.Start()
		c.AwaitReady()
		for p := range int32(replicastore.MinBatch) {
			if offset := c.Produce(topic, p, 2); offset != 1 {
				t.Errorf("partition %d goes on at offset %d, want 1", p, offset)
			}
		}
	})
}

// New replicas do not wait for another program's dirty pages, and survive a power cut all the same.
func TestDirtyPagesOfAnotherProgram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		n := c.Nodes[0]
		n.Stop()
		disk := &sharedDisk{FS: n.FS.Mount(), busy: time.Minute}
		testutil.Must(t, n.TryStart(func(config *host.Config) { config.FS = disk }))
		c.AwaitReady()

		began := time.Now()
		topics := []*metadata.Topic{c.Create("orders", replicastore.MinBatch), c.Create("payments", replicastore.MinBatch)}
		for _, topic := range topics {
			c.Produce(topic, 0, 1)
		}
		if waited := time.Since(began); waited > 2*time.Second {
			t.Errorf("two topics took %v", waited)
		}
		if syncs := disk.syncs.Load(); syncs != 1 {
			t.Errorf("%d syncs of the volume, want no second one while the first is overdue", syncs)
		}

		n.FS.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
		n.Stop()
		n.Start()
		c.AwaitReady()
		for _, topic := range topics {
			if offset := c.Produce(topic, 0, 2); offset != 1 {
				t.Errorf("%s goes on at offset %d, want 1", topic.Name, offset)
			}
		}
	})
}
