package log

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
)

// orderByKey returns an order for all records that the log has with a key.
func (b *table) orderByKey(number uint64, key string) Erasure {
	return Erasure{ID: number, End: b.HighWatermark(), Term: b.term, HasKey: func(k []byte) bool { return string(k) == key }}
}

func (b *table) erase(orders ...Erasure) error { return b.Erase(orders, b.with) }

// offsetsIn returns the offsets that have a record, and fails if one is not as it was written.
func (b *table) offsetsIn(l *Log) (offsets []segment.Offset, err error) {
	if err := applyAll(l); err != nil {
		return nil, err
	}

	records, err := consume(l, l.StartOffset(), 700)
	for _, r := range records {
		if !reflect.DeepEqual(r, b.history[r.Offset]) {
			return nil, fmt.Errorf("%+v was written as %+v", r, b.history[r.Offset])
		}
		offsets = append(offsets, r.Offset)
	}
	return offsets, err
}

func (b *table) wantOffsets(want ...segment.Offset) {
	b.t.Helper()
	got, err := b.offsetsIn(b.Log)
	if err != nil || !slices.Equal(got, want) {
		b.t.Fatalf("left are %v (%v), want %v", got, err, want)
	}
}

// filesWith returns the names of a log's files that have a text.
func filesWith(t *testing.T, l *Log, text string) (found []string) {
	for _, name := range names(t, l.options.FS, "") {
		if bytes.Contains(readFile(t, l.options.FS, name), []byte(text)) {
			found = append(found, name)
		}
	}
	return found
}

// erasingInTheMiddle returns a log of which only the second segment has the key secret, and the order for that key.
func erasingInTheMiddle(t *testing.T, disk *crashfs.FS) (*table, Erasure) {
	b := newTable(t, disk)
	b.seal("a=1 b=1")
	b.seal("a=2 secret=1 b=2", "secret=2")
	b.seal("c=1")
	return b, b.orderByKey(7, "secret")
}

func TestAnErasureRewritesOnlyTheSegmentsThatLoseARecord(t *testing.T) {
	b, order := erasingInTheMiddle(t, crashfs.New(1))
	if len(filesWith(t, b.Log, "secret")) == 0 {
		t.Fatal("no file has the key before the erasure")
	}

	must(t, errors.Join(b.erase(order), sound(t, b.Log)))
	b.restart()
	b.wantOffsets(0, 1, 2, 4, 6)

	if left := filesWith(t, b.Log, "secret"); len(left) > 0 {
		t.Errorf("%v still have the key", left)
	}
	if b.segments[0].compacted || b.segments[2].compacted {
		t.Error("a segment without the key was rewritten")
	}

	reads := b.disk.Count(crashfs.OpRead)
	must(t, b.erase(order))
	if b.Erased() != order.ID || b.disk.Count(crashfs.OpRead) != reads {
		t.Errorf("after a restart the log is at order %d, or has read its segments again", b.Erased())
	}
}

func TestTheEntriesBeforeAnErasedSegmentCannotBeReplayed(t *testing.T) {
	b, order := erasingInTheMiddle(t, crashfs.New(1))
	b.write(segment.BuildOptions{}, "d=1")
	must(t, b.erase(order))

	if _, _, err := b.find(b.segments[1].index); !errors.Is(err, ErrNotFound) {
		t.Errorf("an entry of the erased segment: %v", err)
	}
	if info, _, err := b.find(1); err == nil && info.Kind == segment.KindRecords {
		t.Error("a follower would get records that the next entries do not continue")
	}
}

func TestAnErasureSparesLaterRecords(t *testing.T) {
	b := newTable(t, crashfs.New(1))
	b.write(segment.BuildOptions{}, "secret=1 a=1")
	byKey := b.orderByKey(1, "secret")
	b.write(segment.BuildOptions{}, "secret=2")

	// A forced recovery has lost the offsets 3 to 9, and a later term uses them again.
	lost := Erasure{ID: 2, End: 10, Term: b.term, Offsets: []segment.Offset{1, 3, 9}}
	b.term++
	b.seal("b=1", "c=1")

	must(t, b.erase(byKey, lost))
	b.wantOffsets(2, 3, 4)
	if b.Erased() != lost.ID {
		t.Errorf("the log is at order %d, and waits for offsets that are lost", b.Erased())
	}
}

func TestAnErasureWaitsUntilItsSegmentsCanBeRewritten(t *testing.T) {
	b := newTable(t, crashfs.New(1))
	order := Erasure{ID: 1, End: 2, Term: b.term, Offsets: []segment.Offset{0}}
	wantWait := func(want ErasureWait) {
		t.Helper()
		must(t, b.erase(order, Erasure{ID: 2}))
		if got := b.ErasureWait(order); got != want || (b.Erased() > 0) != (want == AwaitsNothing) {
			t.Fatalf("the order has the wait %d and the log is at order %d, want the wait %d", got, b.Erased(), want)
		}
	}

	b.write(segment.BuildOptions{}, "a=1")
	wantWait(AwaitsRecords)
	b.write(segment.BuildOptions{}, "b=1")
	wantWait(AwaitsRoll)
	b.moveHorizon(segment.Horizon{Roll: true})
	wantWait(AwaitsHorizon)
	b.moveHorizon(segment.Horizon{Through: b.LastIndex()})
	wantWait(AwaitsNothing)
	b.wantOffsets(1)
}

func TestAnErasureKeepsTheOutcomeOfEachTransaction(t *testing.T) {
	p := newPartition(t, 1, 8<<10)
	l := p.replicas[0].Log
	p.write(1, "secret=1")
	p.end(1, true)
	p.write(2, "secret=2 aborted=1")
	p.catchUp(p.replicas[0])
	order := Erasure{ID: 1, End: l.NextOffset(), Term: l.LastTerm(), HasKey: func(k []byte) bool { return string(k) == "secret" }}

	p.moveHorizon(true)
	p.catchUp(p.replicas[0])
	if wait := l.ErasureWait(order); wait != AwaitsTransaction {
		t.Fatalf("with an open transaction, the order has the wait %d", wait)
	}

	p.end(2, false)
	p.write(0, "z=1")
	p.moveHorizon(true)
	p.catchUp(p.replicas[0])
	aborted := l.Aborted(0, l.HighWatermark())
	must(t, errors.Join(l.Erase([]Erasure{order}, Cleaning{Now: p.now}), sound(t, l)))

	if left := filesWith(t, l, "secret"); len(left) > 0 {
		t.Errorf("%v still have the key", left)
	}
	if got := l.Aborted(0, l.HighWatermark()); len(got) != 1 || !slices.Equal(got, aborted) {
		t.Errorf("the aborted transactions are %v, and were %v", got, aborted)
	}
}

func TestAnErasureIsNoCompaction(t *testing.T) {
	b := newTable(t, crashfs.New(1))
	b.seal("a=1 a secret=1 z=1")
	must(t, b.compact())
	b.policy.MinLag = 30 * time.Minute
	b.seal("b=1 secret=2 b=2")
	compactedTo := b.CompactionProgress().End

	b.wait(20 * time.Minute)
	must(t, errors.Join(b.erase(b.orderByKey(1, "secret")), b.compact()))
	b.wantOffsets(1, 3, 4, 6)
	if got := b.CompactionProgress().End; got != compactedTo {
		t.Errorf("the log counts as compacted up to %d, want %d", got, compactedTo)
	}

	// The tombstone's hour has not begun again.
	b.wait(41 * time.Minute)
	must(t, b.compact())
	b.wantOffsets(3, 6)
}

func TestASeededReplicaErasesByItself(t *testing.T) {
	for _, isSourceClean := range []bool{false, true} {
		b, order := erasingInTheMiddle(t, crashfs.New(1))
		if isSourceClean {
			must(t, b.erase(order))
		}

		o := replicaOptions(crashfs.New(2))
		must(t, copySeed(o, openSeed(t, b.Log, 0), 50))
		b.Log = open(t, o)
		if b.Erased() != 0 {
			t.Errorf("a seeded replica is at order %d", b.Erased())
		}

		b.moveHorizon(segment.Horizon{Through: b.LastIndex()})
		must(t, errors.Join(b.erase(order), sound(t, b.Log)))
		b.wantOffsets(0, 1, 2, 4, 6)
	}
}

func TestRepairAroundAnErasedSegment(t *testing.T) {
	for _, name := range []string{checkpointName, segment.IndexName(0), segment.IndexName(2), segment.HeaderName(0)} {
		b, order := erasingInTheMiddle(t, crashfs.New(1))
		must(t, errors.Join(b.erase(order), b.Close(), b.disk.FlipBit(filepath.Join(testDir, name), 8*20)))

		repair, err := PlanRepair(t.Context(), stoppedCleanly(b.disk), nil)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		must(t, repair.Do(keepNothing))

		b.Log = open(t, b.opening())
		b.wantOffsets(0, 1, 2, 4, 6)
	}
}

// erasureOf returns the operation that carries out some orders, after which no file has the key secret and some offsets are left.
func erasureOf(t *testing.T, b *table, orders []Erasure, left ...segment.Offset) *operation {
	last := orders[len(orders)-1].ID

	judge := func(l *Log, done bool) error {
		isClean := len(filesWith(t, l, "secret")) == 0
		if done && l.Erased() != last || l.Erased() == last && !isClean {
			return fmt.Errorf("it is at order %d, and clean: %v", l.Erased(), isClean)
		}

		if err := applyAll(l); err != nil {
			return err
		}
		if err := checkNoValueReturns(b, l); err != nil {
			return err
		}

		if err := errors.Join(l.Erase(orders, b.with), sound(t, l)); err != nil {
			return err
		}
		got, err := b.offsetsIn(l)
		if err != nil || !slices.Equal(got, left) {
			return fmt.Errorf("left are %v: %v", got, err)
		}
		return nil
	}
	return &operation{run: func() error { return b.erase(orders...) }, judge: judge}
}

// checkNoValueReturns fails if a log has lost a tombstone, and still has an earlier record of its key.
func checkNoValueReturns(b *table, l *Log) error {
	offsets, err := b.offsetsIn(l)
	for _, r := range b.history {
		isEarlier := func(offset segment.Offset) bool {
			return offset < r.Offset && bytes.Equal(b.history[offset].Key, r.Key)
		}
		if r.Value == nil && !slices.Contains(offsets, r.Offset) && slices.ContainsFunc(offsets, isEarlier) {
			return fmt.Errorf("the offsets %v lack the tombstone at %d, and have an older value", offsets, r.Offset)
		}
	}
	return err
}

func TestCrashInErasure(t *testing.T) {
	enumerate(t, "erasure", scenes{
		"a segment in the middle": func(t *testing.T, disk *crashfs.FS) *operation {
			b, order := erasingInTheMiddle(t, disk)
			return erasureOf(t, b, []Erasure{order}, 0, 1, 2, 4, 6)
		},
		"a segment that was erased from before": func(t *testing.T, disk *crashfs.FS) *operation {
			b, order := erasingInTheMiddle(t, disk)
			earlier := b.orderByKey(6, "a")
			must(t, b.erase(earlier))
			return erasureOf(t, b, []Erasure{earlier, order}, 1, 4, 6)
		},
		"a value and its tombstone": func(t *testing.T, disk *crashfs.FS) *operation {
			b := newTable(t, disk)
			b.seal("secret=1 a=1")
			values := b.orderByKey(1, "secret")
			b.seal("secret b=1")

			tombstone := Erasure{ID: 2, End: 3, Term: b.term, Offsets: []segment.Offset{2}}
			return erasureOf(t, b, []Erasure{values, tombstone}, 1, 3)
		},
		"offsets that a forced recovery has used again": func(t *testing.T, disk *crashfs.FS) *operation {
			b := newTable(t, disk)
			b.write(segment.BuildOptions{}, "secret=1 a=1")
			order := Erasure{ID: 1, End: 10, Term: b.term, Offsets: []segment.Offset{0, 2, 9}}

			b.term++
			b.seal("b=1", "c=1")
			return erasureOf(t, b, []Erasure{order}, 1, 2, 3)
		},
	})
}

// TestErasureModel: appends, truncations, trims and horizons, also in the pauses of an erasure, and power cuts in it.
func TestErasureModel(t *testing.T) {
	count := cases(t, "erasure, random history")
	for seed := range depth(6, 200) {
		random := rand.New(rand.NewPCG(uint64(seed), 1))
		b := newTable(t, crashfs.New(seed))

		var orders []Erasure
		for number := range uint64(8) {
			for range 20 {
				b.step(random)
			}

			order := b.orderByKey(number+1, fmt.Sprint("k", random.IntN(40)))
			if random.IntN(2) == 0 {
				order.HasKey = nil
				order.Offsets = []segment.Offset{segment.Offset(random.IntN(len(b.history) + 1))}
			}
			orders = append(orders, order)
			b.seal("later=1")

			b.eraseAmidFaults(random, orders)
			if err := b.agreesWithout(orders, random); err != nil {
				t.Fatalf("seed %d, order %d: %v", seed, order.ID, err)
			}
		}
		*count++
	}
}

// eraseAmidFaults carries out all orders, at first through a power cut or beside other changes.
func (b *table) eraseAmidFaults(random *rand.Rand, orders []Erasure) {
	if random.IntN(2) == 0 {
		crash := func() { b.disk.Crash(crashfs.CrashOptions{}) }
		fault := b.disk.Inject(crashfs.Fault{Op: crashfs.OpChange, Nth: 1 + random.IntN(60), Do: crash})
		_ = b.erase(orders...)
		fault.Remove()
		crash()

		b.Log = open(b.t, b.opening())
		must(b.t, applyAll(b.Log))
	}

	b.with.Pace = func(int) error { b.step(random); return nil }
	must(b.t, b.erase(orders...))
	b.with.Pace = nil
}

// agreesWithout fails unless the log has exactly the records that no order has chosen.
func (b *table) agreesWithout(orders []Erasure, random *rand.Rand) error {
	var want []segment.Record
	var wantOffsets []segment.Offset
	for _, r := range b.history[b.StartOffset():] {
		isChosen := func(e Erasure) bool {
			return r.Offset < e.End && (slices.Contains(e.Offsets, r.Offset) || e.HasKey != nil && e.HasKey(r.Key))
		}
		if !slices.ContainsFunc(orders, isChosen) {
			want = append(want, r)
			wantOffsets = append(wantOffsets, r.Offset)
		}
	}

	got, err := b.offsetsIn(b.Log)
	if err != nil || !slices.Equal(got, wantOffsets) || b.Erased() != orders[len(orders)-1].ID {
		return fmt.Errorf("at order %d, left are %v (%v), want %v", b.Erased(), got, err, wantOffsets)
	}

	b.checkLookups(random, want)
	return sound(b.t, b.Log)
}
