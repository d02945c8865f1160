package log

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// The operations of the package comment, each with all its crash points. A new one needs a
// scene here, and its class a minimum in internal/testing/lab/torture.

// sized are drafts of one record each, of so many bytes.
func sized(term segment.Term, sizes ...int) (drafts []draft) {
	for i, size := range sizes {
		drafts = append(drafts, batchOfRecords(term, 1, size, uint64(term)<<16+uint64(i), 0))
	}
	return drafts
}

// filled is a log of n entries, four a segment, and an operation that must keep them.
func filled(t *testing.T, o Options, n int) (*Log, *operation) {
	l := create(t, o)
	all := mustAppend(t, l, sized(1, slices.Repeat([]int{1900}, n)...)...)
	return l, &operation{before: all, after: all, least: n, mayLoseBefore: o.FlushInterval > 0}
}

// deferring are options with which nothing is synced until the test flushes.
func deferring(disk *crashfs.FS) Options {
	o := smallOptions(disk.Mount())
	o.FlushInterval, o.Flusher = time.Hour, NewFlusher()
	return o
}

// appends makes the operation a commit behind the first entries, which cuts the others.
func (op *operation) appends(t *testing.T, l *Log, keep int, drafts ...draft) *operation {
	must(t, l.TruncateSuffix(segment.Index(keep+1)))
	a := l.Begin()
	list, err := stage(a, drafts)
	must(t, err)
	op.run, op.least, op.after = a.Commit, keep, append(op.before[:keep:keep], list...)
	return op
}

// committing is the scene of a commit to a log of n entries, of which some are kept.
func committing(n, keep int, sizes ...int) func(*testing.T, *crashfs.FS) *operation {
	return func(t *testing.T, disk *crashfs.FS) *operation {
		l, op := filled(t, smallOptions(disk.Mount()), n)
		must(t, l.tail.writer.Index().Sync()) // as the kernel may: entries that a cut must take back
		return op.appends(t, l, keep, sized(2, sizes...)...)
	}
}

// opens makes the operation a start, and something that follows it.
func (op *operation) opens(o Options, then func(*Log) error) *operation {
	op.run = func() error {
		l, err := Open(o)
		if err != nil || then == nil {
			return err
		}
		return then(l)
	}
	return op
}

func applyAll(l *Log) error {
	_, err := l.Apply(l.LastIndex())
	return err
}

func TestCrashInAppend(t *testing.T) {
	enumerate(t, "append", scenes{
		"the first":      committing(0, 0, 700),
		"several rounds": committing(1, 1, 600, 600, 600, 1500, 10, 1500),
		"a larger round": committing(1, 1, 5800),
	})
}

// The leader's entries count as stored once AwaitSync has returned.
func TestCrashInEarlyCommit(t *testing.T) {
	early := func(n int, sizes ...int) func(*testing.T, *crashfs.FS) *operation {
		return func(t *testing.T, disk *crashfs.FS) *operation {
			l, op := filled(t, smallOptions(disk.Mount()), n)
			a := l.Begin()
			list, err := stage(a, sized(2, sizes...))
			must(t, err)
			op.after = append(op.before[:n:n], list...)
			op.run = func() error {
				if err := a.CommitEarly(func(error) {}); err != nil {
					return err
				}
				return l.AwaitSync(t.Context(), l.LastIndex())
			}
			return op
		}
	}
	enumerate(t, "append", scenes{
		"the first":      early(0, 700),
		"several rounds": early(1, 600, 600, 600, 1500, 10, 1500),
		"with a roll":    early(3, 1000, 7000, 1500),
	})
}

func TestCrashInRoll(t *testing.T) {
	enumerate(t, "roll", scenes{
		"once":  committing(4, 4, 700),
		"twice": committing(3, 3, 1000, 7000, 1500),
	})
}

func TestCrashInCut(t *testing.T) {
	enumerate(t, "suffix cut", scenes{
		"within the segment": committing(4, 1, 1900, 700),
		"of everything":      committing(4, 0, 700),
		"across segments":    committing(9, 1, 1900),
		"and the same name":  committing(6, 3, 1900, 1900),
	})
}

func TestCrashInIndexWrite(t *testing.T) {
	without := func(base segment.Offset) func(*testing.T, *crashfs.FS) *operation {
		return func(t *testing.T, disk *crashfs.FS) *operation {
			o := smallOptions(disk.Mount())
			l, op := filled(t, o, 8)
			must(t, errors.Join(l.Close(), disk.Remove(testDir+"/"+segment.IndexName(base)), disk.SyncDir(testDir)))
			o.CleanStop = true
			return op.opens(o, nil)
		}
	}
	enumerate(t, "index write", scenes{
		"anew, of a sealed segment": without(0),
		"anew, of the last":         without(4),
		"into a second sector": func(t *testing.T, disk *crashfs.FS) *operation {
			o := smallOptions(disk.Mount())
			o.SegmentBytes = 1 << 20
			l, op := filled(t, o, 30)
			return op.appends(t, l, 30, sized(2, 1900, 1900, 1900, 1900)...)
		},
	})
}

// checkpointing is the scene of something that writes a checkpoint behind three entries.
func checkpointing(deferred bool, write func(*Log) error) func(*testing.T, *crashfs.FS) *operation {
	return func(t *testing.T, disk *crashfs.FS) *operation {
		o := smallOptions(disk.Mount())
		if deferred {
			o = deferring(disk)
		}
		o.CheckpointBytes = 1 << 30 // or Apply would write it
		l, op := filled(t, o, 3)
		must(t, applyAll(l))
		op.run = func() error { return write(l) }
		op.also = func(l *Log, done bool) error {
			if at := l.Checkpoint().Index; at != 3 && (done || at != 0) {
				return fmt.Errorf("the checkpoint is at %d", at)
			}
			return nil
		}
		return op
	}
}

func TestCrashInCheckpoint(t *testing.T) {
	enumerate(t, "checkpoint, close", scenes{
		"checkpoint":           checkpointing(false, (*Log).WriteCheckpoint),
		"checkpoint, deferred": checkpointing(true, (*Log).WriteCheckpoint),
		"close":                checkpointing(false, (*Log).Close),
		"close, deferred":      checkpointing(true, (*Log).Close),
	})
}

func TestCrashInDeferredFlush(t *testing.T) {
	flushing := func(interval time.Duration) func(*testing.T, *crashfs.FS) *operation {
		return func(t *testing.T, disk *crashfs.FS) *operation {
			l, op := filled(t, deferring(disk), 4)
			l.SetFlushInterval(interval)
			op.run = l.flush
			return op
		}
	}
	unsynced := func(n, keep int) func(*testing.T, *crashfs.FS) *operation {
		return func(t *testing.T, disk *crashfs.FS) *operation {
			l, op := filled(t, deferring(disk), n)
			op.mayLoseAfter = true
			return op.appends(t, l, keep, sized(2, 900, 900)...)
		}
	}
	enumerate(t, "deferred flush", scenes{
		"flush":            flushing(time.Hour),
		"the last flush":   flushing(0),
		"the first append": unsynced(0, 0),
		"roll":             unsynced(4, 4),
		"cut":              unsynced(5, 2),
		"a lasting entry": func(t *testing.T, disk *crashfs.FS) *operation {
			l, op := filled(t, deferring(disk), 2)
			return op.appends(t, l, 2, internalFrame(2, segment.KindConfiguration, "c"))
		},
	})
}

func TestCrashInRecovery(t *testing.T) {
	enumerate(t, "recovery", scenes{
		"of an append whose sync failed": func(t *testing.T, disk *crashfs.FS) *operation {
			op := committing(2, 2, 900, 900)(t, disk)
			disk.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: ".log"})
			if op.run() == nil {
				t.Fatal("no sync has failed")
			}
			return op.opens(op.options(wreck{disk: disk, killed: true}), nil)
		},
		"of a lost end": func(t *testing.T, disk *crashfs.FS) *operation {
			_, op := filled(t, deferring(disk), 2)
			disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
			op.after, op.least, op.booted = nil, 0, true
			op.also = func(l *Log, _ bool) error {
				if !l.Recovery().Lost {
					return errors.New("the loss is forgotten")
				}
				return nil
			}
			return op.opens(smallOptions(disk.Mount()), nil)
		},
		"of an uncertain end": uncertainEnd,
	})
}

// uncertainEnd is the scene of a start that cuts a frame which may have rotted, and keeps it.
func uncertainEnd(t *testing.T, disk *crashfs.FS) *operation {
	l, op := filled(t, smallOptions(disk.Mount()), 2)
	disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	must(t, disk.FlipBit(testDir+"/"+segment.LogName(0), (l.Size()-100)*8))
	op.after, op.least, op.booted = op.before[:1], 1, true
	op.also = func(l *Log, _ bool) error {
		torn := names(t, l.options.FS, segment.TornSuffix)
		if len(torn) != 1 || !l.Recovery().Uncertain {
			return fmt.Errorf("kept are %v, recovery %+v", torn, l.Recovery())
		}
		if !bytes.HasPrefix(readFile(t, l.options.FS, torn[0]), op.before[1].frame[:1800]) {
			return errors.New("what is kept is not what was cut")
		}
		return nil
	}
	return op.opens(smallOptions(disk.Mount()), nil)
}

// readFile is the content of a file of the replica.
func readFile(t *testing.T, fsys vfs.FS, name string) []byte {
	t.Helper()
	data, err := vfs.ReadFile(fsys, testDir+"/"+name, 1<<30)
	must(t, err)
	return data
}

// TestCreateCrash, TestTrimCrashes, TestSeedCrashes and TestAdopt see that the operations
// below can be gone on with, after a few draws at each point. Many more are needed to meet
// the one mixture of lost and kept names that a sync of a folder is there to rule out.

func TestCrashInCreate(t *testing.T) {
	enumerate(t, "create", scenes{
		"with its parents": func(t *testing.T, disk *crashfs.FS) *operation {
			must(t, makeDirs(disk, "/data/topics")) // the node's
			return &operation{creates: true, run: func() error {
				_, err := Create(smallOptions(disk.Mount()))
				return err
			}}
		},
	})
}

// trimming is a log of three segments whose last entry, not applied yet, trims the first.
func trimming(t *testing.T, o Options) (*Log, *operation) {
	l, op := filled(t, o, 9)
	op.after = append(op.after, mustAppend(t, l, trimDraft(1, 5, 9))...)
	op.least = len(op.after)
	op.also = func(l *Log, done bool) error {
		first, start := l.FirstIndex(), l.StartOffset()
		if first != 5 && (done || first != 1) || start != 5 && (l.Applied() >= 10 || first != 1 || start != 0) {
			return fmt.Errorf("first index %d, log start %d, applied %d", first, start, l.Applied())
		}
		if n := len(names(t, l.options.FS, ".log")); n != len(l.segments) {
			return fmt.Errorf("%d files of frames for %d segments", n, len(l.segments))
		}
		return nil
	}
	return l, op
}

func TestCrashInRetention(t *testing.T) {
	enumerate(t, "retention delete", scenes{
		"reclaim": func(t *testing.T, disk *crashfs.FS) *operation {
			l, op := trimming(t, smallOptions(disk.Mount()))
			op.run = func() error { return errors.Join(applyAll(l), l.Reclaim()) }
			trimmed := op.also
			op.also = func(l *Log, done bool) error {
				// Each name that is left costs the start three files, and there may be thousands.
				if m, err := readManifest(l.options.FS, testDir); err != nil || done && len(m.dropped) > 0 {
					return fmt.Errorf("the manifest has not forgotten what was removed: %v", err)
				}
				return trimmed(l, done)
			}
			return op
		},
		"ahead of the log": func(t *testing.T, disk *crashfs.FS) *operation {
			l, op := filled(t, deferring(disk), 10)
			op.run = func() error {
				return errors.Join(applyAll(l), l.TrimAhead(segment.Trim{Start: 99, Through: 99}), l.Reclaim())
			}
			op.also = func(l *Log, done bool) error {
				if l.StartOffset() > l.HighWatermark() || done && l.FirstIndex() != 9 {
					return fmt.Errorf("first index %d, offsets %d to %d", l.FirstIndex(), l.StartOffset(), l.HighWatermark())
				}
				return nil
			}
			return op
		},
		"after a manifest whose sync failed": func(t *testing.T, disk *crashfs.FS) *operation {
			l, op := trimming(t, smallOptions(disk.Mount()))
			must(t, errors.Join(applyAll(l), l.WriteCheckpoint()))
			disk.Inject(crashfs.Fault{Op: crashfs.OpSyncDir})
			if l.Reclaim() == nil {
				t.Fatal("no sync has failed")
			}
			return op.opens(op.options(wreck{disk: disk, killed: true}), nil)
		},
		"left to the next start": func(t *testing.T, disk *crashfs.FS) *operation {
			o := smallOptions(disk.Mount())
			l, op := trimming(t, o)
			must(t, applyAll(l))
			// Applying this one writes a manifest, which does not name the first segment any more.
			op.after = append(op.after, mustAppend(t, l, trimDraft(1, 5, 10))...)
			op.least++
			must(t, l.Close())
			o.CleanStop = true
			return op.opens(o, func(l *Log) error { return errors.Join(applyAll(l), l.WriteCheckpoint()) })
		},
	})
}

func TestCrashInSwitch(t *testing.T) {
	enumerate(t, "seed, switch", scenes{
		"over a log of its own": func(t *testing.T, disk *crashfs.FS) *operation {
			from := create(t, smallOptions(crashfs.New(2)))
			all := mustAppend(t, from, sized(2, 500, 500, 7500)...)
			must(t, applyAll(from))
			l, op := filled(t, replicaOptions(disk.Mount()), 5)
			must(t, l.Close())
			op.after, op.least = all[:2], 2
			op.run = func() error { return copySeed(replicaOptions(disk.Mount()), openSeed(t, from, 0), 3000) }
			op.also = func(l *Log, _ bool) error {
				if old := l.LastTerm() == 1; old && l.LastIndex() != 5 || !old && l.Applied() != 2 {
					return fmt.Errorf("last index %d of term %d, applied %d", l.LastIndex(), l.LastTerm(), l.Applied())
				}
				return nil
			}
			return op
		},
	})
}

// TestSwitchThatHasReturnedIsOver: its mark must not come back, or a later start would put
// whatever is in the folder seed by then in the place of the log.
func TestSwitchThatHasReturnedIsOver(t *testing.T) {
	disk := crashfs.New(1)
	l, _ := filled(t, smallOptions(disk.Mount()), 2)
	must(t, errors.Join(l.Close(), Adopt(smallOptions(disk.Mount()), 0xbeef)))
	disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	if m, err := readManifest(disk, testDir); err != nil || m.switching {
		t.Errorf("the manifest is %+v: %v", m, err)
	}
}

func TestCrashInAdopt(t *testing.T) {
	enumerate(t, "adopt", scenes{
		"of one segment": func(t *testing.T, disk *crashfs.FS) *operation {
			l, op := filled(t, smallOptions(disk.Mount()), 2)
			must(t, l.Close())
			op.run = func() error { return Adopt(smallOptions(disk.Mount()), 0xbeef) }
			op.also = func(l *Log, done bool) error {
				if done && l.Identity().Incarnation != 0xbeef {
					return errors.New("the log is not the heir's")
				}
				return nil
			}
			return op
		},
	})
}
