package sharestate

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"testing"
	"time"
)

var (
	epoch  = time.UnixMilli(1_800_000_000_000)
	policy = Policy{LockDuration: 30 * time.Second, DeliveryLimit: 3, MaxLocks: 100, MaxReturned: 1 << 20, DeadLetters: true}
)

// testLog has batches of ten offsets.
type testLog struct {
	gap  func(int64) bool
	room int // batches
	sent []int64
}

func (l *testLog) Batch(offset int64) (Batch, bool) {
	b := Batch{First: offset / 10 * 10, Last: offset/10*10 + 9}
	if l.gap != nil {
		b.Offsets = []int64{}
		for o := b.First; o <= b.Last; o++ {
			if !l.gap(o) {
				b.Offsets = append(b.Offsets, o)
			}
		}
	}
	return b, true
}

func (l *testLog) Send(r []Range) bool {
	if slices.Contains(l.sent, r[0].First/10) {
		panic("a batch is sent twice")
	}
	l.sent = append(l.sent, r[0].First/10)
	return l.room == 0 || len(l.sent) <= l.room
}

func newState(change func(*Policy)) *State {
	s := New(0)
	s.Policy = policy
	change(&s.Policy)
	return s
}

func wantAcquired(t *testing.T, s *State, after time.Duration, records int, want string) {
	t.Helper()
	if got := fmt.Sprint(s.Acquire(Demand{Member: "a", Records: records, End: 1000}, &testLog{}, epoch.Add(after))); got != want {
		t.Fatalf("after %v: acquired %s, want %s", after, got, want)
	}
}

func mustAck(t *testing.T, s *State, after time.Duration, acks ...Ack) {
	t.Helper()
	if _, _, err := s.Acknowledge("a", acks, epoch.Add(after)); err != nil {
		t.Fatal(err)
	}
}

func TestBackoffDoublesUpToItsLimit(t *testing.T) {
	s := newState(func(p *Policy) {
		p.Backoff, p.MaxBackoff, p.DeliveryLimit, p.MaxReturned = time.Second, 3*time.Second, 9, 1
	})
	wantAcquired(t, s, 0, 1, "[{0 0 1}]")
	var at time.Duration
	for i, seconds := range []time.Duration{1, 2, 3, 3} {
		mustAck(t, s, at, Ack{First: 0, Last: 0, Outcome: Release})
		at += seconds * time.Second
		wantAcquired(t, s, at-time.Millisecond, 1, "[]")
		wantAcquired(t, s, at, 1, fmt.Sprintf("[{0 0 %d}]", i+2))
	}
	mustAck(t, s, at, Ack{First: 0, Last: 0, Outcome: Release})
	s.Policy.Backoff = 0
	s.ClampDelays(epoch.Add(at))
	wantAcquired(t, s, at, 1, "[{0 0 6}]")
}

func TestAWorkersDelayOutlastsALoad(t *testing.T) {
	s := newState(func(p *Policy) { p.Backoff = time.Second })
	wantAcquired(t, s, 0, 1, "[{0 0 1}]")
	mustAck(t, s, 0, Ack{Outcome: Release, Delay: time.Hour})

	loaded, err := Load(s.Changes())
	if err != nil {
		t.Fatal(err)
	}
	loaded.Policy = s.Policy
	loaded.Policy.MaxReturned = 1 // so that no new record is delivered
	loaded.ClampLoadedDelays(epoch)

	wantAcquired(t, loaded, time.Hour-time.Millisecond, 1, "[]")
	wantAcquired(t, loaded, time.Hour, 1, "[{0 0 2}]")
}

func TestRenewalAndTheLastDeliveryAlone(t *testing.T) {
	s := newState(func(p *Policy) { p.DeliveryLimit = 2 })
	wantAcquired(t, s, 0, 3, "[{0 2 1}]")
	mustAck(t, s, 20*time.Second, Ack{First: 1, Last: 1, Outcome: Renew})
	s.Expire(epoch.Add(40 * time.Second))
	wantAcquired(t, s, 40*time.Second, 5, "[{0 0 2}]")
	wantAcquired(t, s, 40*time.Second, 5, "[{2 2 2}]")
	mustAck(t, s, 40*time.Second, Ack{First: 1, Last: 1, Outcome: Accept})
}

func TestWaitingLastDeliveriesHoldUpNoRetry(t *testing.T) {
	s := newState(func(p *Policy) { p.DeliveryLimit = 2 })
	wantAcquired(t, s, 0, 3, "[{0 2 1}]")
	mustAck(t, s, 0, Ack{First: 2, Last: 2, Outcome: Release})
	s.Abandon("a", epoch)
	if got := fmt.Sprint(s.Acquire(Demand{Member: "a", Records: 5, HoldsLast: true}, &testLog{}, epoch)); got != "[{2 2 2}]" {
		t.Error(got)
	}
	wantAcquired(t, s, 0, 5, "[{0 0 2}]")
}

func TestUnwrittenLettersStopThePartition(t *testing.T) {
	s := newState(func(*Policy) {})
	wantAcquired(t, s, 0, 500, "[{0 99 1}]")
	mustAck(t, s, 0, Ack{First: 0, Last: 99, Outcome: Reject})
	wantAcquired(t, s, 0, 500, "[]")
	s.Archived(3)
	wantAcquired(t, s, 0, 500, "[{100 102 1}]")
}

func wantStoredFigures(t *testing.T, stored Stored, now time.Time, logStart, end int64) {
	t.Helper()
	loaded, _ := Load(stored)
	loaded.Trim(logStart, now)
	if got, err := stored.Figures(now, logStart, end); err != nil || got != loaded.Figures(now, end) {
		t.Fatalf("got %+v, %v; want %+v", got, err, loaded.Figures(now, end))
	}
}

func TestCorruptStatesFailUntilAReset(t *testing.T) {
	for name, numbers := range map[string][2][]int64{
		"later version":       {{2, 9, 0}, {}},
		"cut off":             {{1, 9, 0, 1, 0}, {}},
		"locked beyond next":  {{1, 9, 0, 9, 1, 1}, {}},
		"locked twice":        {{1, 9, 0, 1, 2, 1, 0, 0, 1}, {}},
		"locked and returned": {{1, 9, 0, 1, 2, 1}, {2, 0, 1, 0}},
		"returned twice":      {{1, 9, 0}, {2, 0, 1, 3, 0, 0, 1, 3}},
		"never delivered":     {{1, 9, 0}, {9, 0, 1, 0}},
	} {
		stored := Stored{appendNumbers(nil, numbers[0]...), map[uint16][]byte{0: appendNumbers(nil, numbers[1]...)}}
		_, before := Load(stored)
		if _, after := Load(stored.Reset(5)); before != ErrCorrupt || after != nil {
			t.Errorf("%s: %v, and then %v", name, before, after)
		}
	}
}

func TestTrimAndTruncate(t *testing.T) {
	s := newState(func(*Policy) {})
	wantAcquired(t, s, 0, 30, "[{0 29 1}]")
	mustAck(t, s, 0, Ack{First: 0, Last: 0, Outcome: Reject}, Ack{First: 1, Last: 28, Outcome: Release}, Ack{First: 29, Last: 29, Outcome: Reject})
	if missed := s.Trim(10, epoch); missed != 9 || !s.Truncate(20) || len(s.Archiving(9)) != 1 {
		t.Fatal(missed, s.Archiving(9))
	}
	wantAcquired(t, s, 0, 12, "[{10 19 2} {20 21 1}]")
}

func TestDelayedRecordsDoNotGrowAWrite(t *testing.T) {
	s := newState(func(p *Policy) { p.Backoff = time.Hour })
	var size int
	for i := range int64(100_000) {
		s.Acquire(Demand{Member: "a", Records: 10, End: math.MaxInt64}, &testLog{}, epoch)
		mustAck(t, s, 0, Ack{First: 10 * i, Last: 10 * i, Outcome: Release}, Ack{First: 10*i + 1, Last: 10*i + 9, Outcome: Accept})
		if i >= 99_998 {
			c := s.Changes()
			size = len(c.Head) + len(bytes.Join(slices.Collect(maps.Values(c.Buckets)), nil))
		}
	}
	if f := s.Figures(epoch, 0); size > 1000 || f.Delayed != 100_000 {
		t.Errorf("a write of %d bytes at %+v", size, f)
	}
}

// Workers act at random, writes are lost, and the leader changes. No record is locked twice, returns
// after it was done, or is forgotten.
func TestRandomWorkers(t *testing.T) {
	const end = 2000
	gap := func(o int64) bool { return o%17 == 3 || o/10%9 == 4 }
	seeds := uint64(8)
	if os.Getenv("MILLRACE_TEST_LONG") != "" {
		seeds = 50
	}
	for seed := range seeds {
		random, s, now := rand.New(rand.NewPCG(seed, 1)), newState(func(p *Policy) { p.Backoff = time.Second }), epoch
		stored, holders, done := s.Changes(), map[int64]string{}, map[int64]bool{}
		for step := 0; s.Figures(now, end).Lag() > 0; step++ {
			member := fmt.Sprint(random.IntN(4))
			switch now = now.Add(time.Second / 8); random.IntN(12) {
			case 0, 1, 2:
				demand := Demand{member, 1 + random.IntN(30), random.IntN(40), end, s.HoldsLast(member)}
				for _, r := range s.Acquire(demand, &testLog{gap: gap, room: random.IntN(3)}, now) {
					for o := r.First; o <= r.Last; o++ {
						if holders[o] != "" || done[o] || gap(o) || r.Deliveries > policy.DeliveryLimit {
							t.Fatalf("seed %d: offset %d of %v is delivered", seed, o, r)
						}
						holders[o] = member
					}
				}
			case 3:
				s.Abandon(member, now)
				maps.DeleteFunc(holders, func(_ int64, m string) bool { return m == member })
			case 4:
				for _, r := range s.Archiving(20) {
					done[r.Offset] = true
					s.Archived(1)
				}
			case 5:
				s.Unconfirmed(s.Changes())
			case 6:
				c, p := s.Changes(), s.Policy
				stored.Head = c.Head
				maps.Copy(stored.Buckets, c.Buckets)
				var err error
				if s, err = Load(stored); err != nil {
					t.Fatal(seed, err)
				}
				wantStoredFigures(t, stored, now, random.Int64N(s.next+9), end)
				s.Policy, holders = p, map[int64]string{}
			default:
				for _, o := range slices.Sorted(maps.Keys(holders)) {
					a := Ack{First: o, Last: o + random.Int64N(2), Outcome: Accept + Outcome(random.IntN(5))}
					_, _, err := s.Acknowledge(member, []Ack{a}, now)
					if held := holders[a.First] == member && holders[a.Last] == member; held != (err == nil) {
						t.Fatalf("seed %d: %v: %v", seed, a, err)
					}
					for ; err == nil && a.Outcome != Renew && o <= a.Last; o++ {
						done[o] = a.Outcome == Accept
						delete(holders, o)
					}
				}
			}
			if step > 100_000 {
				t.Fatalf("seed %d: stuck at %+v", seed, s.Figures(now, end))
			}
		}
		for o := range int64(end) {
			if done[o] == gap(o) {
				t.Fatalf("seed %d: offset %d is lost", seed, o)
			}
		}
	}
}

func FuzzLoad(f *testing.F) {
	f.Add(appendNumbers(nil, 1, 60, 0, 11, 4, 1), appendNumbers(nil, 3, 0, 1, 0, 2, 0, 2, 3))
	f.Add(appendNumbers(nil, 1, math.MaxInt64, 0, 1, 1<<60, 1), []byte{})
	f.Fuzz(func(t *testing.T, head, bucket []byte) {
		s, err := Load(Stored{head, map[uint16][]byte{0: bucket}})
		if err != nil {
			return
		}
		wantStoredFigures(t, Stored{head, map[uint16][]byte{0: bucket}}, epoch, 4, 50)
		s.dirty[0] = true
		s.Policy = policy
		if again, err := Load(s.Changes()); err != nil || again.Figures(epoch, 0) != s.Figures(epoch, 0) {
			t.Fatal("the state changes when it is stored again:", err)
		}
	})
}

func BenchmarkDelayedMemory(b *testing.B) {
	const records = 100_000
	heapBytes := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc)
	}
	for b.Loop() {
		before, s := heapBytes(), newState(func(p *Policy) { p.Backoff = time.Hour })
		for i := range int64(records) {
			s.fail(Range{10 * i, 10 * i, 1}, Released, 0, epoch.Add(time.Duration(i)*time.Millisecond))
		}
		b.ReportMetric((heapBytes()-before)/records, "leader-B/record")
		b.ReportMetric(float64(len(slices.Concat(slices.Collect(maps.Values(s.Changes().Buckets))...)))/records, "stored-B/record")
	}
}

func TestMissedRecordsAreKnownForADay(t *testing.T) {
	s := New(10)
	s.Policy = policy
	s.Trim(60, epoch)
	for age, want := range map[time.Duration]int64{23 * time.Hour: 50, 24 * time.Hour: 0} {
		if f, err := s.Changes().Figures(epoch.Add(age), 60, 100); err != nil || f.Missed != want {
			t.Errorf("after %v: %+v, %v", age, f, err)
		}
		wantStoredFigures(t, s.Changes(), epoch.Add(age), 70, 100)
	}
}
