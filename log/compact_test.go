package log

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
)

// leaves compacts, and compares the offsets that have a record.
func (b *table) leaves(want ...segment.Offset) {
	b.t.Helper()
	must(b.t, b.compact())
	records, err := b.agrees(b.Log)
	must(b.t, err)
	var got []segment.Offset
	for _, r := range records {
		got = append(got, r.Offset)
	}
	if !reflect.DeepEqual(got, want) {
		b.t.Fatalf("left are %v, must be %v", got, want)
	}
}

func (b *table) restart() {
	must(b.t, b.Close())
	b.Log = open(b.t, b.opening())
}

func TestCompactionKeepsRecordsWithoutAKey(t *testing.T) {
	b := newTable(t, crashfs.New(1))
	b.seal("=0 a=1 =2", "a=3 b=4")
	b.leaves(0, 2, 3, 4)

	// Neither time nor a later record replaces them.
	b.wait(100 * time.Hour)
	b.seal("a=5")
	b.restart()
	b.leaves(0, 2, 4, 5)

	b.policy.DropsKeyless = true
	b.seal("b=6")
	b.leaves(5, 6)
}

func TestCompactionWaitsForHorizonRatioAndLag(t *testing.T) {
	b := newTable(t, crashfs.New(1))
	b.policy.DirtyRatio, b.policy.MinLag, b.policy.MaxLag = 0.5, time.Minute, time.Hour
	proposes := func(through segment.Index, want bool) segment.Horizon {
		t.Helper()
		h, due := b.NextHorizon(b.policy, b.with.Now, through)
		if due != want {
			t.Fatalf("horizon %+v is due: %v", h, due)
		}
		return h
	}
	b.write(segment.BuildOptions{}, "a=0 a=1 a=2 b="+strings.Repeat("x", 999))
	proposes(1, false)
	b.wait(time.Hour)
	b.moveHorizon(proposes(0, true)) // it closes the idle segment, which a member lacks
	b.leaves(0, 1, 2, 3)
	proposes(0, false)
	b.moveHorizon(proposes(2, true))
	proposes(3, false)
	b.restart()
	b.leaves(2, 3)

	b.seal("a=3")
	b.wait(59 * time.Minute)
	b.leaves(2, 3, 4) // too little
	b.wait(time.Minute)
	b.leaves(3, 4)

	b.seal("b=" + strings.Repeat("y", 2000))
	b.leaves(3, 4, 5) // too young
	b.wait(2 * time.Minute)
	b.leaves(4, 5)
	calls := b.disk.Count(crashfs.OpRead)
	if must(t, b.compact()); b.disk.Count(crashfs.OpRead) != calls {
		t.Error("a clean log was read")
	}
}

// TestCompactionOfTombstones: their time begins with their first compaction, and outlasts
// merges, restarts and a clock of 1970.
func TestCompactionOfTombstones(t *testing.T) {
	b := newTable(t, crashfs.New(1))
	b.seal("a=1 b=1 a empty=")
	b.wait(100 * time.Hour)
	b.leaves(1, 2, 3)
	b.wait(40 * time.Minute)
	b.seal("b")
	now := b.with.Now
	b.with.Now = time.UnixMilli(1)
	b.leaves(2, 3, 4)
	b.with.Now = now.Add(21 * time.Minute)
	b.restart()
	b.seal("c d")
	b.leaves(3, 4, 5, 6)
	b.wait(61 * time.Minute)
	b.leaves(3, 6) // the last record stays
	b.write(segment.BuildOptions{}, "e=1")
	b.leaves(3, 7)
}

// TestCompactionKeepsTheMonotonicAge: a clock that is put right afterwards lets nothing expire.
func TestCompactionKeepsTheMonotonicAge(t *testing.T) {
	const month = 30 * 24 * time.Hour
	b := newTable(t, crashfs.New(1))
	b.options.Elapsed = func() int64 { return 0 }
	b.seal("a=1", "a=2")
	b.leaves(1)
	b.with.Now = b.with.Now.Add(month)
	if start, _ := b.Expired(Retention{month / 2, -1}, b.with.Now, b.Applied()); start != 0 {
		t.Errorf("all before offset %d has expired", start)
	}
}

func TestCompactionKeepsLastBatchOfProducer(t *testing.T) {
	b := newTable(t, crashfs.New(1))
	b.write(segment.BuildOptions{}, "z=1")
	for _, sequence := range []int32{0, 2} {
		b.write(segment.BuildOptions{Codec: segment.CodecZstd, Producer: &segment.Producer{ID: 7, Epoch: 3, Sequence: sequence}}, "a=1 b=1")
	}
	b.seal("a=2 b=2")
	b.leaves(0, 5, 6)
	frames := readFile(t, b.disk, segment.LogName(0))
	first, _ := segment.DecodeHeader(frames)
	h, _ := segment.DecodeHeader(frames[first.FrameSize():])
	if h.BaseOffset != 3 || h.LastSequence() != 3 || h.ProducerID != 7 || h.ProducerEpoch != 3 || h.Term() != 1 || h.FrameSize() != segment.HeaderSize {
		t.Errorf("the second batch is %+v", h)
	}
	b.restart()
	if got := b.Begin().CheckSequence(h); got != (Verdict{Duplicate, 3}) {
		t.Errorf("sent again it is %+v", got)
	}
	if s, err := b.Read(1, 3, 1, true); err != nil || s.Next != 3 || s.Length > 0 {
		t.Errorf("a read up to a limit in the gap leads to %d: %v", s.Next, err)
	}
	if s, err := b.Read(1, 7, 1, true); err != nil || s.First != 5 {
		t.Errorf("a read in the gap begins at %d: %v", s.First, err)
	}
}

func TestCompactedEntries(t *testing.T) {
	b := newTable(t, crashfs.New(1))
	b.seal("a=1", "a=2")
	b.write(segment.BuildOptions{}, "a=3")
	b.term = 2
	b.commit(internalFrame(2, segment.KindNoop, ""))
	b.seal()
	b.leaves(2)
	for range 2 {
		for i := segment.Index(1); i <= 6; i++ {
			info, err := b.Info(i)
			_, _, unread := b.ReadEntries(i, 1, 1)
			term, _ := b.TermOf(i)
			if (err == ErrNotFound) != (i < 5) || (unread == ErrNotFound) != (i < 6) || (term == 2) != (i >= 5) || i >= 5 && info.Term != 2 {
				t.Errorf("entry %d of term %d: %+v, %v, %v", i, term, info, err, unread)
			}
		}
		if b.ReplayBase() != 5 {
			t.Errorf("entries can be read behind %d", b.ReplayBase())
		}
		b.restart()
	}
}

// TestSeedAcrossCompaction stops a copy at each place, and goes on when the source has dropped
// a key and its tombstone.
func TestSeedAcrossCompaction(t *testing.T) {
	for stop, more := 0, true; more; stop++ {
		b := newTable(t, crashfs.New(1))
		b.policy.MergeBytes = int64(stop%2) << 20
		b.seal("a=1", "b=1", "c=1", "d=1")
		b.seal("a", "e=1")
		o, old := replicaOptions(crashfs.New(2)), openSeed(t, b.Log, 0)
		s, err := OpenStaging(o, *old.Seed())
		for n := 0; n < stop && err == nil; n++ {
			more, err = copyNext(s, old, 50)
		}
		must(t, errors.Join(err, s.Close(), b.compact()))
		b.wait(2 * time.Hour)
		b.leaves(1, 2, 3, 5)
		for file := range 4 {
			if _, err := old.ReadAt(file, make([]byte, 1), 0); !errors.Is(err, ErrSeedChanged) {
				t.Fatalf("file %d of the old seed: %v", file, err)
			}
		}
		must(t, copySeed(o, openSeed(t, b.Log, 0), 50))
		l := open(t, o)
		_, err = b.agrees(l)
		must(t, errors.Join(err, sound(t, l)))
	}
}

// TestReadsDuringCompaction: a reader that goes to the end has seen every key.
func TestReadsDuringCompaction(t *testing.T) {
	b := newTable(t, crashfs.New(1))
	b.seal("k0=0 k1=0 k2=0 k3=0 k4=0")
	var over atomic.Bool
	var others sync.WaitGroup
	for _, work := range []func() error{b.compact, func() error {
		got, err := consume(b.Log, 0, 100)
		if _, _, found, failed := b.OffsetForTime(0, 1<<62); err != nil || failed != nil || len(stateOf(got)) != 5 {
			return fmt.Errorf("%v, %v; by time %v, %v", stateOf(got), err, found, failed)
		}
		return nil
	}} {
		others.Go(func() {
			for !over.Load() {
				if err := work(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for n := range 400 {
		b.seal(fmt.Sprintf("k%d=%d", n%5, n))
	}
	over.Store(true)
	others.Wait()
	b.leaves(400, 401, 402, 403, 404)
	must(t, sound(t, b.Log))
}

// TestCompactionEndsWithClose: it does not touch a folder that may be another's by then.
func TestCompactionEndsWithClose(t *testing.T) {
	b, op := compacting(t, crashfs.New(1))
	var touched *crashfs.Injected
	b.with.Pace = func(bytes int) (err error) {
		if bytes > 0 {
			err = b.Close()
			touched = b.disk.Inject(crashfs.Fault{Op: crashfs.OpChange})
		}
		return err
	}
	if err := b.compact(); !errors.Is(err, ErrClosed) || touched.Fired() > 0 {
		t.Fatal(err, touched.Fired())
	}
	touched.Remove()
	b.with.Pace = nil
	must(t, op.judge(open(t, b.opening()), false))
}

func TestCompactionLeavesTheReserve(t *testing.T) {
	b, op := compacting(t, crashfs.New(1))
	b.disk.SetFree(100 << 10)
	if err := b.compact(); !errors.Is(err, ErrNoSpace) {
		t.Fatal(err)
	}
	b.disk.SetFree(10 << 20)
	must(t, errors.Join(op.run(), op.judge(b.Log, true)))
}

func TestCompactionAheadOfTheHorizon(t *testing.T) {
	b := newTable(t, crashfs.New(1))
	b.write(segment.BuildOptions{}, "a=1 b=1 a=2 b")
	b.moveHorizon(segment.Horizon{Roll: true})
	b.leaves(0, 1, 2, 3)

	b.AdvanceHorizon()
	b.leaves(2, 3)
	b.restart()
	b.leaves(2, 3)
}

func TestCompactionAsksForRoomForALargeBatch(t *testing.T) {
	const size = 1 << 20
	b := newTable(t, crashfs.New(1))
	b.seal("a=1 a=" + strings.Repeat("x", size))

	free := int64(size)
	b.with.Room = func(bytes int64) error {
		if bytes > free {
			return ErrNoSpace
		}
		return nil
	}
	if err := b.compact(); !errors.Is(err, ErrNoSpace) {
		t.Fatalf("without room for the batch: %v", err)
	}

	free = 2 * size
	b.leaves(1)
}

func TestCompactionKeyMap(t *testing.T) {
	m, n := newKeyMap(1<<30, 1<<20), segment.Offset(0)
	for m.put(fmt.Append(nil, n), n) {
		n++
	}
	if n != 34_952 || reflect.TypeFor[keySlot]().Size() != keySlotSize {
		t.Errorf("%d keys in a MiB", n)
	}
	if key := []byte("7"); !m.put(key, n) || !m.superseded(key, n-1) || m.superseded(key, n) || m.superseded([]byte("other"), 0) {
		t.Error("a full map is wrong")
	}
}

func goldenCompaction() (*manifest, *checkpoint) {
	m, c := goldenManifest(), goldenCheckpoint()
	m.swapping, c.horizon = &m.segments[1].base, 1400
	return m, c
}

func TestGoldenCompaction(t *testing.T) {
	m, c := goldenCompaction()
	if got, err := unwrapSwitch(golden(t, "manifest-swap", wrapSwitch(m))); !reflect.DeepEqual(got, m) {
		t.Error(got, err)
	}
	if got, err := decodeCheckpoint(golden(t, "checkpoint-horizon", c.encode())); !reflect.DeepEqual(got, c) {
		t.Error(got, err)
	}
}

func FuzzCompactionFormats(f *testing.F) {
	m, c := goldenCompaction()
	for _, file := range [][]byte{wrapSwitch(m), c.encode()} {
		f.Add(file[12 : len(file)-4])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		b := segment.Wrap(segment.FormatSwap1, body)
		if m, err := unwrapSwitch(b); err == nil && !bytes.Equal(wrapSwitch(m), b) {
			t.Errorf("%x is read as %+v", b, m)
		}
		b = segment.Wrap(segment.FormatCheckpoint2, body)
		if c, err := decodeCheckpoint(b); err == nil && !bytes.Equal(c.encode(), b) {
			t.Errorf("%x is read as %+v", b, c)
		}
	})
}

// BenchmarkCompact compacts 16 MiB in memory, in which each key comes twice.
func BenchmarkCompact(b *testing.B) {
	for b.Loop() {
		b.StopTimer()
		l := create(b, Options{FS: crashfs.New(1), Dir: testDir})
		for n := range 256 {
			records := make([]segment.Record, 64)
			for i := range records {
				records[i] = segment.Record{Key: fmt.Append(nil, n, i/2), Value: make([]byte, 1024)}
			}
			mustAppend(b, l, draft{term: 1, frame: segment.Build(records, segment.BuildOptions{})})
		}
		mustAppend(b, l, draft{1, segment.KindHorizon, segment.EncodeHorizon(0, segment.Horizon{Through: 256, Roll: true})})
		must(b, applyAll(l))
		b.SetBytes(l.Size())
		b.StartTimer()
		must(b, l.Compact(Compaction{}, Cleaning{MapBytes: 1 << 20}))
	}
}

// TestCompactedOffsetIsChecked: a flipped bit moves a batch within its gap, in the middle of a
// long read. No CRC covers that.
func TestCompactedOffsetIsChecked(t *testing.T) {
	b := newTable(t, crashfs.New(1))
	b.policy.MergeBytes = 1 << 20
	for n := range 20 {
		b.seal(fmt.Sprintf("k%02d=%s", n, strings.Repeat("x", 3000)), "gap=1")
	}
	must(t, b.compact())
	h, _ := segment.DecodeHeader(readFile(t, b.disk, segment.LogName(0)))
	must(t, b.disk.Corrupt(testDir+"/"+segment.LogName(0), int64(4*h.FrameSize()+7), []byte{9}))
	for _, maxBytes := range []int64{smallRead, 1 << 20} {
		if _, err := consume(b.Log, 0, maxBytes); !errors.As(err, new(*CorruptionError)) {
			t.Errorf("reads of %d bytes: %v", maxBytes, err)
		}
	}
}

// TestMergeKeepsAges: retention goes by one time a segment, so segments become one only if
// theirs are close, whichever way the clock has moved.
func TestMergeKeepsAges(t *testing.T) {
	for step, want := range map[time.Duration]int{time.Minute: 1, -time.Minute: 1, 40 * time.Minute: 2, 2 * time.Hour: 3, -9000 * time.Hour: 3} {
		b := newTable(t, crashfs.New(1))
		b.policy.MergeSpan = time.Hour
		for _, batch := range []string{"a=1", "b=1", "c=1"} {
			b.wait(step)
			b.seal(batch)
		}
		if b.leaves(0, 1, 2); len(b.segments)-1 != want {
			t.Errorf("three segments, %v apart, have become %d", step, len(b.segments)-1)
		}
	}
}
