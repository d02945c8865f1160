package keyindex

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
)

// memoryLog has a batch for each commit. The test's goroutine drives both it and the index.
type memoryLog struct {
	batches    [][]byte
	start, end segment.Offset
	beforeRead func() error
	erased     uint64
}

func (l *memoryLog) Erased() uint64 { return l.erased }

func (l *memoryLog) OnErase(func(segment.Record)) func() { return func() {} }

func (l *memoryLog) HighWatermark() segment.Offset    { return l.end }
func (l *memoryLog) StartOffset() segment.Offset      { return l.start }
func (l *memoryLog) Subscribe(chan<- struct{}) func() { return func() {} }
func (l *memoryLog) Read(from, _ segment.Offset, _ int64, _ bool) (log.Slice, error) {
	if l.beforeRead != nil {
		if err := l.beforeRead(); err != nil {
			return log.Slice{}, err
		}
	}
	next := func(i int) segment.Offset { h, _ := segment.DecodeHeader(l.batches[i]); return h.NextOffset() }
	i := sort.Search(len(l.batches), func(i int) bool { return next(i) > from })
	return log.Slice{Bytes: l.batches[i], Length: int64(len(l.batches[i])), Next: next(i)}, nil
}

func (l *memoryLog) append(records ...segment.Record) {
	l.batches = append(l.batches, segment.Build(records, segment.BuildOptions{BaseOffset: l.end, Codec: segment.Codec(len(l.batches) % 5)}))
	l.end += segment.Offset(len(records))
}

type fixture struct {
	*Index
	t   testing.TB
	log *memoryLog
}

func newFixture(t testing.TB, settings configs.Topic) fixture {
	l := &memoryLog{}
	return fixture{newIndex(l, &settings, &budget{limit: func() int64 { return 1 << 30 }, slots: make(chan struct{}, 1)}), t, l}
}

func (f fixture) commit(records ...segment.Record) {
	f.log.append(records...)
	if err := f.follow(f.t.Context()); err != nil {
		f.t.Fatal(err)
	}
}

// admits proposes a record of key k for each expected version.
func (f fixture) admits(term segment.Term, base segment.Offset, want segment.VoidCode, expected ...segment.Offset) {
	f.t.Helper()
	c := Leader{Index: f.Index, Term: term}.NewCheck()
	for _, version := range expected {
		c.Add(new(record("k")), version)
	}
	if got := c.Admit(base); got != want {
		f.t.Fatalf("expecting %v at offset %d: %v (%v), want %v", expected, base, got, c.Failure, want)
	}
}

func (f fixture) offsets(key string, history bool, from segment.Offset) (all []segment.Offset) {
	frames, _, err := f.Read(f.t.Context(), tags.KeyRequest{Key: []byte(key), History: history}, from)
	err = cmp.Or(err, EachBatch(frames, func(_ segment.Header, frame []byte) error {
		if _, err := segment.Check(frame, segment.Limits{Imported: true}); err != nil {
			return err
		}
		return segment.Scan(frame, nil, func(r *segment.Record) bool { all = append(all, r.Offset); return string(r.Key) == key })
	}))
	if err != nil {
		f.t.Fatal(err)
	}
	return all
}

func record(key any) segment.Record {
	return segment.Record{Key: fmt.Append(nil, key), Value: []byte("v")}
}

func delayed(key any, millis int) segment.Record {
	r := record(key)
	r.Headers = []segment.RecordHeader{{Key: protocol.HeaderDeliverAfter, Value: fmt.Append(nil, millis)}}
	return r
}

func TestRivalsInOneRound(t *testing.T) {
	f := newFixture(t, configs.Topic{})
	f.commit(record("k"))
	f.admits(1, 1, 0, 0)
	f.admits(1, 2, segment.VoidRejected, 0)
	f.admits(1, 2, segment.VoidRejected, 1, 1) // the second record sees the first
	f.admits(1, 2, 0, 1, Unconditional, 3)
	f.admits(1, 5, segment.VoidRejected, 3)
	f.commit(record("k")) // indexing an older record leaves the newer ones in the overlay
	f.admits(1, 5, 0, 4)
}

func TestOverlayEndsWithTheTerm(t *testing.T) {
	f := newFixture(t, configs.Topic{})
	f.admits(1, 0, 0, absent) // and is truncated
	f.admits(3, 1, segment.VoidIndexBehind, 0)
	f.commit(record("other"))
	f.admits(3, 1, segment.VoidRejected, 0)
	f.admits(3, 1, 0, absent)
	f.admits(3, 5, segment.VoidIndexBehind, 1) // a batch without a Check came between
}

func TestCompactionBetweenLookUpAndRead(t *testing.T) {
	f := newFixture(t, configs.Topic{})
	f.commit(record("k"))
	f.log.beforeRead = func() error {
		f.log.beforeRead, f.log.batches = nil, nil
		f.commit(record("k"))
		return nil
	}
	if got := f.offsets("k", false, 0); !slices.Equal(got, []segment.Offset{1}) {
		t.Fatal(got)
	}
}

func TestCleanerStaysBelowTheIndex(t *testing.T) {
	f := newFixture(t, configs.Topic{})
	var limits []segment.Offset
	f.log.beforeRead = func() error { limits = append(limits, f.loadedEnd()); return nil }
	f.log.append(record("k"))
	f.commit(segment.Record{Key: []byte("k")})
	if f.commit(record("k")); !slices.Equal(limits, []segment.Offset{-1, -1, 2}) {
		t.Fatal(limits)
	}
}

func TestUnreadableBatchStopsTheIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, repaired := newFixture(t, configs.Topic{}), atomic.Bool{}
		f.log.append(record("k"))
		f.log.beforeRead = func() error { return map[bool]error{false: io.ErrUnexpectedEOF}[repaired.Load()] }
		var run sync.WaitGroup
		run.Go(func() { f.run(t.Context(), slog.New(slog.DiscardHandler)) })
		if _, _, err := f.Read(t.Context(), tags.KeyRequest{Key: []byte("k")}, 0); err == nil || !f.loading() {
			t.Error("the index guesses")
		}
		f.admits(1, 1, segment.VoidIndexBehind, absent)
		repaired.Store(true)
		if run.Wait(); f.budget.used.Load() != 0 {
			t.Error("an index that has ended counts memory")
		}
	})
}

func TestReadSeesWholeBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, configs.Topic{})
		f.log.append(slices.Repeat([]segment.Record{record("k")}, lockedEntries+1)...)
		if err := EachBatch(f.log.batches[0], f.addBatch); err != nil {
			t.Fatal(err)
		}
		go func() { synctest.Wait(); f.advance(f.log.end) }()
		if got, err := f.version(t.Context(), hashOf([]byte("k")), 0); got != lockedEntries {
			t.Error(got, err)
		}
	})
}

func TestHistoryMatchesAModel(t *testing.T) {
	f, random, model := newFixture(t, configs.Topic{}), rand.New(rand.NewPCG(1, 2)), map[string][]segment.Offset{}
	for round := range 40 {
		batch := make([]segment.Record, 1+random.IntN(600))
		for i := range batch {
			key := fmt.Sprint(max(random.IntN(400)-200, 0))
			batch[i], model[key] = record(key), append(model[key], f.log.end+segment.Offset(i))
			if key != "0" && random.IntN(5) == 0 {
				batch[i].Value, model[key] = nil, nil
			}
		}
		f.commit(batch...)
		for f.log.start = f.log.end / 4; round%2 == 0 && f.sweep(); {
		}
		for _, key := range []string{"0", fmt.Sprint(round)} {
			from := segment.Offset(random.IntN(int(f.log.end)))
			want := slices.DeleteFunc(slices.Clone(model[key]), func(o segment.Offset) bool { return o < max(from, f.log.start) })
			if got := f.offsets(key, true, from); !slices.Equal(got, want[:min(len(want), pageRecords)]) {
				t.Fatalf("key %s from %d: %v, want %v", key, from, got, want)
			}
		}
	}
	f.log.start = f.log.end
	f.commit(record("k"))
	f.log.start++
	f.admits(1, f.log.end, 0, absent)
	for f.sweep() {
	}
	if used := f.budget.used.Load(); used > chunkLen*recordBytes {
		t.Errorf("an empty log takes %d bytes", used)
	}
}

func TestDueOrderMatchesAModel(t *testing.T) {
	f, random, model := newFixture(t, configs.Topic{Schedule: true}), rand.New(rand.NewPCG(3, 4)), map[int]timer{}
	for range 30 {
		batch := make([]segment.Record, 300)
		for i := range batch {
			id, delay := random.IntN(1000), 1+random.IntN(200)
			batch[i], model[id] = delayed(id, delay), timer{offset: f.log.end + segment.Offset(i), due: int64(delay + 1)}
			if random.IntN(4) == 0 {
				batch[i].Value = nil
				delete(model, id)
			}
		}
		f.commit(batch...)
		want := minHeap[timer](slices.Collect(maps.Values(model)))
		sort.Sort(want)
		if s := f.Stats(); s.Keys != len(want) || s.NextDue != want[0].due || f.budget.used.Load() > int64(len(want))*(keyBytes+2*timerBytes) {
			t.Fatalf("%+v, want %d from %d", s, len(want), want[0].due)
		}
		want = slices.DeleteFunc(want, func(e timer) bool { return e.due > 100 })
		for _, maxBytes := range []int{1 << 20, 1000} {
			got, err := f.Soonest(t.Context(), 1000, 100, maxBytes)
			if maxBytes == 1000 {
				want = want[:max(len(got.Order), 1)]
			}
			if err != nil || len(got.Frames) > maxBytes+200 || !slices.EqualFunc(got.Order, want, func(o segment.Offset, e timer) bool { return o == e.offset }) {
				t.Fatalf("%v in %d bytes, %v; want %v", got.Order, len(got.Frames), err, want)
			}
		}
	}
}

// BenchmarkMemory reports the live heap for each key, with one record for each.
func BenchmarkMemory(b *testing.B) {
	live := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc)
	}
	for name, settings := range map[string]configs.Topic{"history": {}, "compacted": {Limits: segment.Limits{RequireKeys: true}}, "schedule": {Schedule: true}} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				before, t := live(), newTable(&settings)
				for n := 1; n <= 10e6; n++ {
					if t.add(&entry{timer: timer{key: hashOf(fmt.Append(nil, n)), offset: segment.Offset(n)}}); n == 1e6 || n%5e6 == 0 {
						b.ReportMetric((live()-before)/float64(n), fmt.Sprintf("B/key-%dM", n/1e6))
					}
				}
				runtime.KeepAlive(t)
			}
		})
	}
}

func TestSoonestWithMixedSizes(t *testing.T) {
	for _, largeDueFirst := range []bool{true, false} {
		f, reads := newFixture(t, configs.Topic{Schedule: true}), 0
		for _, delay := range []int{2, 1} {
			count, size := 1000, 1
			if largeDueFirst == (delay == 1) {
				count, size = 3, 60_000
			}
			batch := make([]segment.Record, count)
			for i := range batch {
				batch[i] = delayed(fmt.Sprint(delay, i), delay)
				batch[i].Value = make([]byte, size)
			}
			f.commit(batch...)
		}
		f.log.beforeRead = func() error { reads++; return nil }
		got, err := f.Soonest(t.Context(), 2000, 100, 100_000)
		if err != nil || reads > 24 || len(got.Order) == 0 || !largeDueFirst && len(got.Order) < 500 {
			t.Errorf("large ones due first %v: %d records after %d reads, %v", largeDueFirst, len(got.Order), reads, err)
		}
	}
}
