package log

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// checkpointed is a log that only its Checkpointer has write checkpoints.
func checkpointed(t *testing.T, c *Checkpointer, fsys vfs.FS) *Log {
	l := create(t, Options{FS: fsys, Dir: testDir, Identity: testIdentity, Checkpointer: c})
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func appendApplied(t testing.TB, l *Log, drafts ...draft) {
	t.Helper()
	mustAppend(t, l, drafts...)
	_, err := l.Apply(l.LastIndex())
	must(t, err)
}

func TestCheckpointWithinThirtySeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disk, failures := NewCheckpointer(), crashfs.New(1), make(chan error, 100)
		go c.Run(t.Context().Done(), func(err error) { failures <- err })
		l := checkpointed(t, c, disk)
		expect := func(why string, after time.Duration, want segment.Index) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			if got := l.Checkpoint().Index; got != want {
				t.Fatalf("%s: checkpoint at %d, want %d", why, got, want)
			}
		}
		appendApplied(t, l, internalFrame(1, segment.KindNoop, ""))
		expect("an election", time.Hour, 0)
		appendApplied(t, l, batchOfRecords(1, 1, 10, 1, 0))
		expect("too early", 20*time.Second, 0)
		appendApplied(t, l, batchOfRecords(1, 1, 10, 1, 0))
		expect("the first record counts", 10*time.Second, 3)

		disk.Inject(crashfs.Fault{Op: crashfs.OpCreate, PathContains: checkpointName, Nth: 1, Err: vfs.ErrNoSpace})
		appendApplied(t, l, batchOfRecords(1, 1, 10, 1, 0))
		expect("no space", 30*time.Second, 3)
		expect("space again", 30*time.Second, 4)

		disk.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: checkpointName, Nth: 1, Err: syscall.EIO})
		appendApplied(t, l, batchOfRecords(1, 1, 10, 1, 0))
		expect("a failed sync", time.Hour, 4)
		if len(failures) != 1 {
			t.Errorf("%d failures were reported", len(failures))
		}
	})
}

// TestUncoveredBytesOfANode: with the Checkpointer at work and, as if its disk were too slow, without.
func TestUncoveredBytesOfANode(t *testing.T) {
	const limit, size = 200_000, 4000
	for running, most := range map[bool]int{true: limit / 2, false: limit} {
		synctest.Test(t, func(t *testing.T) {
			c := NewCheckpointer()
			if c.limit = limit; running {
				go c.Run(t.Context().Done(), func(err error) { t.Error(err) })
			}
			var logs []*Log
			for range 10 {
				logs = append(logs, checkpointed(t, c, crashfs.New(1)))
			}
			for i := range 200 {
				appendApplied(t, logs[i*i%len(logs)], batchOfRecords(1, 1, size, 1, 0))
				synctest.Wait()
				uncovered := 0
				for _, l := range logs {
					uncovered += size * int(l.Applied()-l.Checkpoint().Index)
				}
				if uncovered > most {
					t.Fatalf("running %v: %d bytes behind the checkpoints, at most %d", running, uncovered, most)
				}
			}
			for _, l := range logs {
				must(t, l.Close())
			}
			if c.bytes.Load() != 0 || len(c.due) != 0 {
				t.Errorf("closed logs count with %d bytes, %d are due", c.bytes.Load(), len(c.due))
			}
		})
	}
}

// TestStartReadsTheSameOfAnyLog: of frames and index, after a killed process.
func TestStartReadsTheSameOfAnyLog(t *testing.T) {
	read := func(batches int) (bytes int64) {
		disk := crashfs.New(1)
		o := Options{FS: disk, Dir: testDir, Identity: testIdentity}
		l := create(t, o)
		drafts := make([]draft, batches)
		for i := range drafts {
			drafts[i] = batchOfRecords(1, 1, 4100, 1, 0)
		}
		appendApplied(t, l, drafts...)
		mustAppend(t, l, batchOfRecords(1, 1, 4100, 1, 0), batchOfRecords(1, 1, 10, 1, 0))
		must(t, l.Close())
		o.SameBoot = true
		trace := disk.Trace()
		l = open(t, o)
		for _, e := range trace.Stop() {
			if e.Op == crashfs.OpRead && (strings.HasSuffix(e.Path, ".log") || strings.HasSuffix(e.Path, ".idx")) {
				bytes += e.Length
			}
		}
		must(t, l.Close())
		return bytes
	}
	if short, long := read(300), read(1500); short != long || short == 0 {
		t.Errorf("%d bytes of a short log, %d of a long one", short, long)
	}
}

func TestCheckpointsWaitForAStartButNotForLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, opened := NewCheckpointer(), make(chan struct{})
		c.Opened = opened
		go c.Run(t.Context().Done(), func(err error) { t.Error(err) })
		l := checkpointed(t, c, crashfs.New(1))
		expect := func(after time.Duration, want segment.Index) {
			t.Helper()
			time.Sleep(after)
			if got := l.Checkpoint().Index; got != want {
				t.Fatalf("checkpoint at %d, want %d", got, want)
			}
		}

		appendApplied(t, l, batchOfRecords(1, 1, 10, 1, 0))
		expect(80*time.Second, 0)
		expect(10*time.Second, 1)

		appendApplied(t, l, batchOfRecords(1, 1, 10, 1, 0))
		close(opened)
		expect(30*time.Second, 2)
	})
}
