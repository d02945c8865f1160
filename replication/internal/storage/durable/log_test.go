package durable_test

import (
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/storage/durable"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// process returns the options of a new process, whose log rolls often.
func process(disk *crashfs.FS) log.Options {
	f := durable.Wrap(disk.Mount(), disk.Mount())
	identity := log.Identity{Cluster: "c", Topic: "t", TopicID: segment.TopicID{1}, Incarnation: 1}
	return log.Options{FS: f, Durable: f.Has, Dir: "/topics/t/0", Identity: identity, SegmentBytes: 1000}
}

// write appends and applies batches until one fails, and returns the last one that is durable.
func write(l *log.Log, count int) segment.Index {
	last := l.LastIndex()
	for range count {
		a := l.Begin()
		frame := hosttest.PaddedBatch(uint64(last), 200)
		segment.Stamp(frame, a.NextOffset(), 1)
		if a.Stage(log.Entry{Index: last + 1, Term: 1, Kind: segment.KindRecords, Frame: frame}) != nil || a.Commit() != nil {
			break
		}

		last++
		if _, err := l.Apply(last); err != nil {
			break
		}
	}
	return last
}

// A sync of the directory fails, the next process acknowledges more, and then the power is cut.
func TestFailedSyncAndPowerCutLoseNothing(t *testing.T) {
	for nth := 1; nth <= 9; nth++ {
		for seed := range int64(20) {
			disk := crashfs.New(seed)
			first, err := log.Create(process(disk))
			testutil.Must(t, err)
			disk.Inject(crashfs.Fault{Op: crashfs.OpSyncDir, Nth: nth})
			if write(first, 50) == 50 {
				t.Fatalf("sync %d has not failed", nth)
			}

			second, err := log.Open(process(disk))
			testutil.Must(t, err)
			acknowledged := write(second, 1)
			disk.Crash(crashfs.CrashOptions{})

			third, err := log.Open(process(disk))
			testutil.Must(t, err)
			if third.LastIndex() < acknowledged {
				t.Fatalf("sync %d, seed %d: the log ends at %d, not %d", nth, seed, third.LastIndex(), acknowledged)
			}
		}
	}
}

// syncedProcess is process after a sync of the whole volume.
func syncedProcess(t *testing.T, disk *crashfs.FS) log.Options {
	volume, err := disk.Mount().OpenVolume("/")
	testutil.Must(t, err)
	testutil.Must(t, volume.Sync(), vfs.WriteFile(disk, "/flush", nil))

	options := process(disk)
	options.Synced = true
	return options
}

// A process ends at a failed change, and the next one syncs only the volume.
func TestWhatASyncedOpenFindsSurvivesAPowerCut(t *testing.T) {
	for nth := 1; nth <= 60; nth++ {
		for seed := range int64(5) {
			disk := crashfs.New(seed)
			first, err := log.Create(process(disk))
			testutil.Must(t, err)
			disk.Inject(crashfs.Fault{Op: crashfs.OpChange, Nth: nth})
			acknowledged := write(first, 50)

			second, err := log.Open(syncedProcess(t, disk))
			testutil.Must(t, err)
			disk.Crash(crashfs.CrashOptions{})

			third, err := log.Open(process(disk))
			testutil.Must(t, err)
			if third.LastIndex() < max(acknowledged, second.LastIndex()) {
				t.Fatalf("change %d, seed %d: the log ends at %d, not %d", nth, seed, third.LastIndex(), second.LastIndex())
			}
		}
	}
}

func TestQuietLogOpensAndClosesWithoutAChange(t *testing.T) {
	disk := crashfs.New(1)
	first, err := log.Create(process(disk))
	testutil.Must(t, err)
	write(first, 10)
	testutil.Must(t, first.WriteCheckpoint())

	options := syncedProcess(t, disk)
	disk.Inject(crashfs.Fault{Op: crashfs.OpChange, Repeat: true})
	second, err := log.Open(options)
	testutil.Must(t, err)
	testutil.Must(t, second.Close())
}
