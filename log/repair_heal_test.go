package log

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

const testQuarantine = "/data/quarantine"

// ward is a log to be damaged, and a peer with the same entries in other segments.
type ward struct {
	*testing.T
	disk             *crashfs.FS
	log, peer        *Log
	all              []stored
	found            []Damage
	damaged, fetched int64
}

// wardOf gives a log its peer.
func wardOf(t *testing.T, disk *crashfs.FS, l *Log, all []stored) *ward {
	o := smallOptions(crashfs.New(2))
	o.SegmentBytes = 5000
	w := &ward{T: t, disk: disk, log: l, peer: create(t, o), all: all}
	for _, s := range all {
		mustAppend(t, w.peer, draft{s.term, s.kind, s.frame})
	}
	return w
}

// newWard has three segments, of several terms, producers and configurations. With cold nothing of
// them is in memory.
func newWard(t *testing.T, cold bool) *ward {
	disk := crashfs.New(1)
	l := create(t, smallOptions(disk))
	var all []stored
	for i := range 11 {
		term := segment.Term(2 + i)
		all = append(all, mustAppend(t, l, internalFrame(term, segment.KindConfiguration, fmt.Sprint(i)),
			producerBatch(term, int64(i%3), 0, int32(i/3), 1), batchOfRecords(term, 2, 850, uint64(i), 0))...)
	}
	must(t, applyAll(l))
	if cold {
		must(t, l.Close())
		l = open(t, smallOptions(disk))
	}
	return wardOf(t, disk, l, all)
}

func (w *ward) help() HealOptions {
	return HealOptions{Quarantine: testQuarantine,
		Found: func(d Damage) { w.found, w.damaged = append(w.found, d), w.damaged+d.Bytes },
		Sources: []segment.Source{func(want segment.Want) []byte {
			frames := w.peer.ReadForRepair(want)
			w.fetched += int64(len(frames))
			return frames
		}}}
}

func scrub(l *Log) error { return l.Scrub(0, func(segment.Offset, int64) error { return nil }) }

func (w *ward) heal() error { return errors.Join(scrub(w.log), w.log.Heal(w.Context(), w.help())) }

func (w *ward) flip(name string, at int64) { must(w, w.disk.FlipBit(testDir+"/"+name, at*8+at%8)) }

// refused reads from every entry on, as consumers and followers do, and is the size of the batches
// that a consumer cannot get.
func (w *ward) refused() (size int) {
	w.Helper()
	var entries, batches []byte // from this one on
	for i, s := range slices.Backward(w.all) {
		entries = slices.Concat(s.frame, entries)
		if got, _, _ := w.log.ReadEntries(segment.Index(i+1), 3, 1<<20); !bytes.HasPrefix(entries, got) {
			w.Fatalf("a follower gets bad bytes of entry %d", i+1)
		}
		if s.kind != segment.KindRecords {
			continue
		}
		batches = slices.Concat(s.frame, batches)
		slice, err := w.log.Read(s.base, w.log.HighWatermark(), 1<<20, true)
		if errors.As(err, new(*CorruptionError)) {
			size += len(s.frame)
			continue
		}
		must(w, err)
		if got, _ := sliceBytes(slice); len(got) == 0 || !bytes.HasPrefix(batches, got) {
			w.Fatalf("a consumer gets no or bad bytes at offset %d", s.base)
		}
	}
	return size
}

// sound requires a log in which nothing is found, and all is there.
func (w *ward) sound() {
	w.Helper()
	must(w, errors.Join(scrub(w.log), checkInvariants(w.log, w.all)))
	if h := w.log.Health(); h != (Health{}) {
		w.Fatalf("%+v after %+v", h, w.found)
	}
}

// isKept reports whether the quarantine has a file with this content.
func isKept(fsys vfs.FS, content []byte) bool {
	all, _ := fsys.List(testQuarantine)
	return slices.ContainsFunc(all, func(name string) bool {
		data, _ := vfs.ReadFile(fsys, testQuarantine+"/"+name, 1<<30)
		return !strings.HasSuffix(name, vfs.TempSuffix) && bytes.Equal(data, content)
	})
}

// TestEveryByteIsHealed (D7-D9): it costs a stretch at most, and comes back as it was.
func TestEveryByteIsHealed(t *testing.T) {
	count := cases(t, "damage: bit in an open log")
	for _, cold := range []bool{false, true} {
		w := newWard(t, cold)
		must(t, w.log.tail.writer.Settle())
		for _, name := range names(t, w.disk, "") {
			step, before := depth(37, 1), readFile(t, w.disk, name)
			if strings.HasSuffix(name, ".log") {
				step = depth(701, 11)
			}
			for at := int64(15) % step; at < int64(len(readFile(t, w.disk, name))); at += step {
				w.flip(name, at)
				bad := readFile(t, w.disk, name)
				refused := w.refused()
				w.found, w.damaged, w.fetched = nil, 0, 0
				must(t, w.heal())
				if len(w.found) != 1 || w.found[0].File != filepath.Join(testDir, name) || w.fetched > w.damaged || w.damaged > 4096 || int64(refused) > w.damaged {
					t.Fatalf("%s, byte %d: found %+v, refused %d, fetched %d", name, at, w.found, refused, w.fetched)
				}
				if !isKept(w.disk, bad) || !strings.HasSuffix(name, ".idx") && !bytes.Equal(readFile(t, w.disk, name), before) {
					t.Fatalf("%s, byte %d: not kept, or not as it was", name, at)
				}
				w.sound()
				must(t, w.disk.RemoveAll(testQuarantine))
				*count++
			}
		}
	}
}

// TestEveryByteOfAFrameHeader: searches believe these before anything is checked.
func TestEveryByteOfAFrameHeader(t *testing.T) {
	w := newWard(t, true)
	for at := range int64(segment.HeaderSize) {
		w.flip(segment.LogName(0), int64(len(w.all[0].frame))+at)
		w.refused()
		must(t, w.log.Heal(t.Context(), w.help())) // the readers have told
		w.sound()
	}
}

// TestFrameOfAnotherLog (D19, D20): CRC, offset, term and size are right. It is neither sent, nor
// taken from a peer.
func TestFrameOfAnotherLog(t *testing.T) {
	for _, size := range []int{100, 50_000} { // copied, and sent from the file
		disk := crashfs.New(1)
		l := create(t, smallOptions(disk))
		w := wardOf(t, disk, l, mustAppend(t, l, sized(1, size)...))
		must(t, applyAll(l))
		other := batchOfRecords(1, 1, size, 77, 0).frame
		segment.Stamp(other, 0, 1)
		must(t, disk.Corrupt(testDir+"/"+segment.LogName(0), 0, other))
		if w.refused() == 0 {
			t.Fatal("it was read")
		}
		help := w.help()
		help.Sources = slices.Insert(help.Sources, 0, func(segment.Want) []byte { return other })
		must(t, l.Heal(t.Context(), help))
		w.sound()
	}
}

// TestWhatNobodyHasStays (D11): the rest of its segment is healed, and it is told once.
func TestWhatNobodyHasStays(t *testing.T) {
	w := newWard(t, true)
	name, peer := segment.LogName(0), w.peer.options.FS.(*crashfs.FS)
	w.flip(name, 1000)
	w.flip(name, 7000)
	must(t, peer.FlipBit(testDir+"/"+name, 8000))
	for range 3 {
		if err := w.heal(); !errors.Is(err, ErrNoCopy) || w.refused() != len(w.all[2].frame) || len(w.found) != 1 || w.log.Health().Ranges != 1 {
			t.Fatalf("%v, found %+v, %+v", err, w.found, w.log.Health())
		}
	}
	must(t, peer.FlipBit(testDir+"/"+name, 8000))
	must(t, w.heal())
	w.sound()
	if w.fetched != w.damaged {
		t.Errorf("fetched %d bytes for %d", w.fetched, w.damaged)
	}
}

// TestUnreadableFileIsHealed (D12): one whose inode cannot be read, and one on bad sectors.
func TestUnreadableFileIsHealed(t *testing.T) {
	for op, cause := range map[crashfs.Op]error{crashfs.OpOpen: syscall.EIO, crashfs.OpRead: syscall.EIO} {
		w := newWard(t, true)
		name := segment.LogName(0)
		before := readFile(t, w.disk, name)
		fault := w.disk.Inject(crashfs.Fault{Op: op, PathContains: name, Repeat: true, Err: cause})
		if _, err := w.log.Read(0, 1, 100, true); err == nil {
			t.Fatal("it was read")
		}
		must(t, w.log.Heal(t.Context(), w.help()))
		fault.Remove()
		w.sound()
		w.disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
		if w.fetched != int64(len(before)) || op == crashfs.OpOpen && !isKept(w.disk, before) {
			t.Errorf("%v: fetched %d bytes of %d, or it is not kept", cause, w.fetched, len(before))
		}
	}
}

// TestHealBesideAppends: nothing is lost that is appended, cut and flushed while the segment is
// replaced.
func TestHealBesideAppends(t *testing.T) {
	disk := crashfs.New(1)
	o := deferring(disk)
	o.SegmentBytes = 1 << 30
	l, op := filled(t, o, 4)
	w := wardOf(t, disk, l, op.before)
	for round := range 20 {
		w.flip(segment.LogName(0), 500)
		var others sync.WaitGroup
		others.Go(func() {
			for i := range 10 {
				more, err := appendTo(l, sized(1, 300*i, 10)...)
				if w.all = append(w.all, more...); round%4 == 0 && i == 3 {
					w.all, err = w.all[:len(w.all)-1], errors.Join(err, l.TruncateSuffix(l.LastIndex()))
				}
				if err = errors.Join(err, applyAll(l), checkRead(l, nil, l.NextOffset()-1, true)); err != nil {
					t.Error(err)
				}
			}
		})
		others.Go(func() { _ = l.flush(); l.files.CloseIdle() })
		err := w.heal()
		others.Wait()
		if !errors.Is(err, ErrChanged) {
			must(t, err)
		}
		must(t, w.heal())
	}
	w.sound()
	must(t, l.flush())
	must(t, powerCut(t, disk, l, o, w.all))
}

// TestHealCatchesUp: more is appended during the fetch than is copied while appends wait.
func TestHealCatchesUp(t *testing.T) {
	disk := crashfs.New(1)
	o := smallOptions(disk.Mount())
	o.SegmentBytes = 1 << 30
	l, op := filled(t, o, 2)
	w := wardOf(t, disk, l, op.before)
	w.flip(segment.LogName(0), 500)
	help := w.help()
	help.Found = func(Damage) { w.all = append(w.all, mustAppend(t, l, sized(1, lockedCopy, 10)...)...) }
	must(t, errors.Join(scrub(l), l.Heal(t.Context(), help)))
	w.sound()
}

// TestCutMeetsDamage: that ends the replica, not the process, and a wrong term does not become
// part of the chain.
func TestCutMeetsDamage(t *testing.T) {
	for _, at := range []int64{7, 14} {
		disk := crashfs.New(1)
		l, op := filled(t, smallOptions(disk), 2)
		must(t, disk.FlipBit(testDir+"/"+segment.LogName(0), at*8))
		if err := op.appends(t, l, 1, sized(2, 10)...).run(); !errors.As(err, new(*CorruptionError)) || l.usable() != nil {
			t.Errorf("byte %d: %v", at, err)
		}
	}
}

// TestReopenMakesALostIndexAnew: a cut into a sealed segment whose index is gone.
func TestReopenMakesALostIndexAnew(t *testing.T) {
	disk := crashfs.New(1)
	l, op := filled(t, smallOptions(disk), 6)
	must(t, disk.Remove(testDir+"/"+segment.IndexName(0)))
	must(t, op.appends(t, l, 3, sized(2, 10)...).run())
	if n := l.tail.writer.Index().Len(); n != 1 {
		t.Errorf("%d index entries", n)
	}
}

// TestCompactedSegmentIsHealed from a peer that has the same batch. One that has not compacted yet
// has it with a key that was deleted since, and is of no help.
func TestCompactedSegmentIsHealed(t *testing.T) {
	own, peer := newTable(t, crashfs.New(1)), newTable(t, crashfs.New(2))
	for _, b := range []*table{own, peer} {
		b.seal("a=1", "b=untouched", "c=1 d=rewritten", "a c")
	}
	must(t, own.compact())
	w, name := &ward{T: t, disk: own.disk, log: own.Log, peer: peer.Log}, segment.LogName(0)
	before := readFile(t, own.disk, name)
	w.flip(name, int64(bytes.Index(before, []byte("untouched"))))
	must(t, w.heal())
	w.flip(name, int64(bytes.Index(before, []byte("rewritten"))))
	if err := w.heal(); !errors.Is(err, ErrNoCopy) {
		t.Fatalf("from a peer that has not compacted: %v", err)
	}
	must(t, errors.Join(peer.compact(), w.heal(), own.disk.Remove(testDir+"/"+name)))
	own.files.drop(own.segments[0])
	must(t, w.heal())
	if _, err := own.agrees(own.Log); err != nil || !bytes.Equal(readFile(t, own.disk, name), before) {
		t.Errorf("it is not as it was: %v", err)
	}
}

// healing is the scene of a file with a flipped bit that is healed. A crash leaves that file, or a
// sound one and that in the quarantine.
func healing(deferred bool, name string, at int64) func(*testing.T, *crashfs.FS) *operation {
	return func(t *testing.T, disk *crashfs.FS) *operation {
		o := smallOptions(disk.Mount())
		if deferred {
			o = deferring(disk)
		}
		l, op := filled(t, o, 5)
		must(t, applyAll(l))
		// It makes an index entry due, and zeros can be torn in few ways.
		zeros := segment.Build([]segment.Record{{Value: make([]byte, 4100)}}, segment.BuildOptions{})
		op.before = append(op.before, mustAppend(t, l, draft{term: 1, frame: zeros})...)
		op.after, op.least = op.before, len(op.before)
		w := wardOf(t, disk, l, op.before)
		w.flip(name, at)
		bad := readFile(t, disk, name)
		op.run = w.heal
		op.first = func(left wreck) error {
			if now := readFile(t, left.disk, name); int64(len(now)) > at && now[at] == bad[at] && !left.done {
				return left.disk.FlipBit(testDir+"/"+name, at*8+at%8)
			}
			if !isKept(left.disk, bad) {
				return errors.New("the damaged file is not kept")
			}
			found, err := Audit(t.Context(), op.options(left))
			if left.done && slices.ContainsFunc(found.Findings, func(f segment.Finding) bool { return f.Kind != segment.FindingUnfinished }) {
				return fmt.Errorf("not healed: %+v", found.Findings)
			}
			return err
		}
		return op
	}
}

// healingUnopened is the scene of a last segment that has lost its end, an entry behind its last
// index entry included.
func healingUnopened(t *testing.T, disk *crashfs.FS) *operation {
	o := smallOptions(disk.Mount())
	l, op := filled(t, o, 3)
	w := wardOf(t, disk, l, op.before)
	must(t, errors.Join(l.tail.writer.Index().Sync(), vfs.WriteFile(disk, testDir+"/"+segment.LogName(0), op.before[0].frame)))
	heal := func(fsys vfs.FS) error {
		o.FS = fsys
		u, err := NewUnopened(o, &CorruptionError{File: segment.LogName(0)})
		return errors.Join(err, u.Heal(t.Context(), w.help()))
	}
	op.after, op.least, op.run = op.before[:2], 2, func() error { return heal(disk.Mount()) }
	op.first = func(left wreck) error {
		if !left.done && bytes.Equal(readFile(t, left.disk, segment.LogName(0)), op.before[0].frame) {
			return heal(left.disk)
		}
		return nil
	}
	op.also = func(l *Log, _ bool) error {
		if !l.Recovery().Lost {
			return errors.New("the loss is forgotten")
		}
		return nil
	}
	return op
}

func TestCrashInHeal(t *testing.T) {
	enumerate(t, "heal", scenes{
		"sealed":            healing(false, segment.LogName(0), 500),
		"written":           healing(false, segment.LogName(4), 500),
		"written, deferred": healing(true, segment.LogName(4), 500),
		"index":             healing(false, segment.IndexName(0), 40),
		"header":            healing(false, segment.HeaderName(4), 20),
		"manifest":          healing(false, manifestName, 20),
		"checkpoint":        healing(false, checkpointName, 20),
		"unopened":          healingUnopened,
		"a lost end": func(t *testing.T, disk *crashfs.FS) *operation {
			l, op := filled(t, smallOptions(disk.Mount()), 1)
			op.run = l.LoseEnd
			op.also = func(l *Log, done bool) error {
				if done && !l.Recovery().Lost {
					return errors.New("the loss is forgotten")
				}
				return nil
			}
			return op
		},
	})
}
