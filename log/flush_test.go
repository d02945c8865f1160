package log

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
)

// flushed runs a log whose appends are synced each second, on virtual time.
func flushed(t *testing.T, play func(t *testing.T, disk *crashfs.FS, l *Log, failed *error)) {
	synctest.Test(t, func(t *testing.T) {
		disk := crashfs.New(1)
		o := smallOptions(disk.Mount())
		o.SegmentBytes, o.CheckpointBytes = 1<<30, 1<<30
		o.FlushInterval, o.Flusher = time.Second, NewFlusher()
		l := create(t, o)
		stop, stopped := make(chan struct{}), make(chan struct{})
		var failed error
		go func() {
			defer close(stopped)
			o.Flusher.Run(stop, func(err error) { failed = err })
		}()
		play(t, disk, l, &failed)
		close(stop)
		<-stopped
		_ = l.Close()
	})
}

// syncs counts the syncs of frames while something happens.
func syncs(disk *crashfs.FS, during func()) int {
	trace := disk.Trace()
	during()
	trace.Stop()
	return trace.Count(crashfs.OpSync, ".log")
}

// TestFlusher: appends wait for no sync, are synced within the interval, all at once, and
// a log that nobody writes to costs nothing.
func TestFlusher(t *testing.T) {
	flushed(t, func(t *testing.T, disk *crashfs.FS, l *Log, _ *error) {
		if n := syncs(disk, func() {
			for i := range 50 {
				mustAppend(t, l, batchOfRecords(1, 1, 100, uint64(i), 0))
			}
		}); n != 0 {
			t.Errorf("%d syncs in 50 appends", n)
		}
		if n := syncs(disk, func() { time.Sleep(time.Second + time.Millisecond) }); n != 1 {
			t.Errorf("%d syncs in the second after them", n)
		}
		disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
		again := open(t, smallOptions(disk.Mount()))
		if again.LastIndex() != 50 || !again.Recovery().Lost {
			t.Errorf("%d entries of 50 after a power cut, recovery %+v", again.LastIndex(), again.Recovery())
		}
		must(t, again.Close())
	})
	flushed(t, func(t *testing.T, disk *crashfs.FS, l *Log, _ *error) {
		mustAppend(t, l, batchOfRecords(1, 1, 100, 1, 0))
		time.Sleep(5 * time.Second)
		if n := syncs(disk, func() { time.Sleep(time.Hour) }); n != 0 {
			t.Errorf("%d syncs of a log that nobody writes to", n)
		}
	})
}

// TestFlushOfEntriesThatMustSync: a configuration is on the disk when it is answered, and with
// it all before it.
func TestFlushOfEntriesThatMustSync(t *testing.T) {
	flushed(t, func(t *testing.T, disk *crashfs.FS, l *Log, _ *error) {
		mustAppend(t, l, batchOfRecords(1, 1, 100, 1, 0))
		mustAppend(t, l, internalFrame(1, segment.KindConfiguration, "c"))
		disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
		again := open(t, smallOptions(disk.Mount()))
		if again.LastIndex() != 2 {
			t.Errorf("%d entries of 2 after a power cut", again.LastIndex())
		}
		must(t, again.Close())
	})
}

// TestCheckpointOfUnsynced: what a checkpoint names is on the disk.
func TestCheckpointOfUnsynced(t *testing.T) {
	flushed(t, func(t *testing.T, disk *crashfs.FS, l *Log, _ *error) {
		mustAppend(t, l, batchOfRecords(1, 1, 100, 1, 0), batchOfRecords(1, 1, 100, 2, 0))
		_, err := l.Apply(2)
		must(t, err)
		must(t, l.WriteCheckpoint())
		disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
		again := open(t, smallOptions(disk.Mount()))
		if again.LastIndex() != 2 || again.Checkpoint().Index != 2 {
			t.Errorf("%d entries after a power cut, and a checkpoint at %d", again.LastIndex(), again.Checkpoint().Index)
		}
		must(t, again.Close())
	})
}

// TestFailedFlush: a sync that fails beside the appends ends the log like any other.
func TestFailedFlush(t *testing.T) {
	flushed(t, func(t *testing.T, disk *crashfs.FS, l *Log, failed *error) {
		mustAppend(t, l, batchOfRecords(1, 1, 100, 1, 0))
		disk.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: ".log"})
		time.Sleep(2 * time.Second)
		synctest.Wait() // for what the flusher's goroutine says
		var fatal *FatalError
		if !errors.As(*failed, &fatal) {
			t.Errorf("the process was told: %v", *failed)
		}
		if _, err := appendTo(l, batchOfRecords(1, 1, 100, 2, 0)); !errors.As(err, &fatal) {
			t.Errorf("an append after it: %v", err)
		}
		// What was acknowledged may be in the page cache alone, or not even there any more.
		_ = l.Close()
		o := smallOptions(disk.Mount())
		for _, o.SameBoot = range []bool{true, false} {
			again := open(t, o)
			if !again.Recovery().Lost {
				t.Errorf("the next start takes the end for whole, same boot %t", o.SameBoot)
			}
			disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
			_ = again.Close()
			o.FS = disk.Mount()
		}
	})
}

// TestAppendBesideAFailedFlush: an append that is under way when a sync fails is not
// acknowledged any more.
func TestAppendBesideAFailedFlush(t *testing.T) {
	flushed(t, func(t *testing.T, disk *crashfs.FS, l *Log, _ *error) {
		mustAppend(t, l, batchOfRecords(1, 1, 100, 1, 0))
		disk.Inject(crashfs.Fault{Op: crashfs.OpWrite, PathContains: ".log", Do: func() {
			disk.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: ".log"})
			if err := l.flush(); err == nil {
				t.Error("the sync has not failed")
			}
		}})
		if _, err := appendTo(l, batchOfRecords(1, 1, 100, 2, 0)); !errors.As(err, new(*FatalError)) {
			t.Errorf("the append: %v", err)
		}
	})
}

// TestFlushBesideARoll: a flush does not see a segment that an append has just begun, so
// another one must follow.
func TestFlushBesideARoll(t *testing.T) {
	o := smallOptions(crashfs.New(1).Mount())
	o.FlushInterval, o.Flusher = time.Hour, NewFlusher()
	l := create(t, o)
	mustAppend(t, l, batchOfRecords(1, 1, int(o.SegmentBytes)-1000, 1, 0))
	a := l.Begin()
	_, err := stage(a, []draft{batchOfRecords(1, 1, 2000, 2, 0)})
	must(t, err)
	must(t, a.write())
	must(t, l.flush())
	a.publish()
	a.end()
	if len(l.segments) != 2 || l.async.due.Load() == nil {
		t.Errorf("%d segments, the next flush at %v", len(l.segments), l.async.due.Load())
	}
	must(t, l.Close())
}

// TestCutAfterFlushing: a log that syncs each append again, and goes back into a segment of
// the time before, expects all of it on the disk.
func TestCutAfterFlushing(t *testing.T) {
	disk := crashfs.New(1)
	o := smallOptions(disk.Mount())
	o.FlushInterval, o.Flusher = time.Hour, NewFlusher()
	l := create(t, o)
	for i := range 3 {
		mustAppend(t, l, batchOfRecords(1, 1, int(o.SegmentBytes)/2, uint64(i), 0))
	}
	l.SetFlushInterval(0)
	must(t, l.flush())
	must(t, l.TruncateSuffix(2))
	mustAppend(t, l, batchOfRecords(2, 1, 100, 9, 0))
	disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	_ = l.Close()
	again := open(t, smallOptions(disk.Mount()))
	if again.LastIndex() != 2 || again.Recovery().Lost {
		t.Errorf("%d entries of 2, recovery %+v", again.LastIndex(), again.Recovery())
	}
	must(t, again.Close())
}

// TestFlushBesideACut: the segment to be synced is taken away by a cut in this moment. The next
// flush finds what is there now, and appends wait for no disk.
func TestFlushBesideACut(t *testing.T) {
	flushed(t, func(t *testing.T, disk *crashfs.FS, l *Log, _ *error) {
		mustAppend(t, l, batchOfRecords(1, 1, 100, 0, 0))
		p := l.end.seg
		was := p.handle
		hold := func(h *handle) {
			l.files.mu.Lock()
			defer l.files.mu.Unlock()
			p.handle = h
		}
		hold(nil) // as a cut leaves it until it has opened what is to be written next
		if n := syncs(disk, func() { time.Sleep(time.Second + time.Millisecond) }); n != 0 {
			t.Error("the segment is synced: the test shows nothing")
		}
		hold(was)
		time.Sleep(10 * time.Second)
		if n := syncs(disk, func() {
			for i := range 50 {
				mustAppend(t, l, batchOfRecords(1, 1, 100, uint64(i), 0))
			}
		}); n != 0 {
			t.Errorf("%d syncs in 50 appends", n)
		}
	})
}

// TestFlushThatHangs: appends go on for a moment, and then wait for the disk, too.
func TestFlushThatHangs(t *testing.T) {
	flushed(t, func(t *testing.T, disk *crashfs.FS, l *Log, _ *error) {
		mustAppend(t, l, batchOfRecords(1, 1, 100, 1, 0))
		resume := make(chan struct{})
		disk.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: ".log", Stall: resume})
		time.Sleep(time.Second + time.Millisecond)
		mustAppend(t, l, batchOfRecords(1, 1, 100, 2, 0))
		time.Sleep(maxFlushDelay)
		done := make(chan struct{})
		go func() {
			defer close(done)
			mustAppend(t, l, batchOfRecords(1, 1, 100, 3, 0))
		}()
		time.Sleep(time.Minute)
		select {
		case <-done:
			t.Error("an append went on although the disk has hung for a minute")
		default:
		}
		close(resume)
		<-done
	})
}

// TestEndOfFlushing: once a log syncs each append again, what it holds is on the disk,
// also where nothing is appended, and the next start expects it there.
func TestEndOfFlushing(t *testing.T) {
	for _, more := range []bool{false, true} {
		flushed(t, func(t *testing.T, disk *crashfs.FS, l *Log, _ *error) {
			all := mustAppend(t, l, batchOfRecords(1, 1, 100, 1, 0), batchOfRecords(1, 1, 100, 2, 0))
			l.SetFlushInterval(0)
			if more {
				all = append(all, mustAppend(t, l, batchOfRecords(1, 1, 100, 3, 0))...)
			} else {
				time.Sleep(time.Millisecond)
			}
			disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
			again := open(t, smallOptions(disk.Mount()))
			content, err := contents(again)
			must(t, err)
			if len(content) != len(all) || !isPrefix(content, all) || !more && again.Recovery().Lost {
				t.Errorf("%d entries of %d after a power cut, recovery %+v", len(content), len(all), again.Recovery())
			}
			must(t, again.Close())
		})
	}
}

// TestLostStays: that the end is lost is known until it is settled, whatever happens to
// the process or the machine before that.
func TestLostStays(t *testing.T) {
	disk := crashfs.New(1)
	o := smallOptions(disk.Mount())
	o.FlushInterval, o.Flusher = time.Hour, NewFlusher()
	l := create(t, o)
	mustAppend(t, l, batchOfRecords(1, 1, 100, 1, 0))
	disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	_ = l.Close()
	for _, then := range []string{"", "clean stop", "killed", "machine down"} {
		o.FS, o.CleanStop, o.SameBoot = disk.Mount(), then == "clean stop", then == "killed"
		l = open(t, o)
		if !l.Recovery().Lost {
			t.Errorf("forgotten after: %q", then)
		}
		if then != "" {
			continue
		}
		must(t, l.Close())
	}
	must(t, l.SettleEnd())
	must(t, l.Close())
	o.CleanStop = false
	l = open(t, o)
	if l.Recovery().Lost || slices.Contains(names(t, disk, ""), lostName) {
		t.Error("lost after it was settled")
	}
	must(t, l.Close())
}
