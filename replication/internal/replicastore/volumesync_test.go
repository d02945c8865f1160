package replicastore_test

import (
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/hosttest"
	"github.com/millrace/millrace/replication/internal/replicastore"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// sharedDisk is a volume on which another program's writes fail.
type sharedDisk struct {
	vfs.FS
	syncs atomic.Int32
}

type sharedVolume struct{ disk *sharedDisk }

func (d *sharedDisk) OpenVolume(string) (vfs.Volume, error) { return sharedVolume{d}, nil }
func (sharedVolume) Holds(string) bool                      { return true }
func (sharedVolume) Close() error                           { return nil }

func (v sharedVolume) Sync() error {
	v.disk.syncs.Add(1)
	return syscall.EIO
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
