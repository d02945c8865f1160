package dispatch

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"
)

// rig is a dispatcher on virtual time that notes what it does.
type rig struct {
	*Dispatcher
	next map[int32]int64

	mu      sync.Mutex
	started [][]int64 // the offsets of each task
	paused  map[int32]bool
}

func newRig(t *testing.T, config Config, handle func(*Task) Result) *rig {
	r := &rig{next: map[int32]int64{}, paused: map[int32]bool{}}
	pause := func(paused bool) func(Partition) {
		return func(p Partition) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.paused[p.ID] = paused
		}
	}
	config.Pause, config.Resume = pause(true), pause(false)
	if config.MaxBytes == 0 {
		config.MaxBytes = 1 << 30
	}
	config.Handle = func(task *Task) Result {
		var offsets []int64
		for _, record := range task.Records {
			offsets = append(offsets, record.Offset)
		}
		r.mu.Lock()
		r.started = append(r.started, offsets)
		r.mu.Unlock()
		return handle(task)
	}
	r.Dispatcher = New(t.Context(), config)
	t.Cleanup(func() { r.Remove(partitions(0, 1, 2), context.Canceled) })
	return r
}

func partitions(ids ...int32) map[string][]int32 { return map[string][]int32{"t": ids} }

// add adds a record for each letter, with that as its key; "-" is the null key.
func (r *rig) add(partition int32, keys string) {
	var records []*kgo.Record
	for _, key := range []byte(keys) {
		record := &kgo.Record{Topic: "t", Partition: partition, Offset: r.next[partition]}
		if r.next[partition]++; key != '-' {
			record.Key = []byte{key}
		}
		records = append(records, record)
	}
	r.Add(records)
}

func (r *rig) isPaused(partition int32) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.paused[partition]
}

// want lets the workers come to rest, and checks the tasks since the last call and the offset to
// commit of partition 0.
func (r *rig) want(t *testing.T, started string, offset int64) {
	t.Helper()
	synctest.Wait()
	r.mu.Lock()
	got := fmt.Sprint(r.started)
	r.started = nil
	r.mu.Unlock()
	if at := r.Offsets()["t"][0].Offset; got != started || at != offset {
		t.Fatalf("started %s with offset %d to commit, want %s and %d", got, at, started, offset)
	}
}

func sleep(ctx context.Context, d time.Duration) Result {
	select {
	case <-time.After(d):
		return Result{}
	case <-ctx.Done():
		return Result{Again: true, Wait: Never}
	}
}

func TestRetryOccupiesNoWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Config{Workers: 1, ByKey: true}, func(task *Task) Result {
			if task.Records[0].Offset == 1 && task.State == nil {
				return Result{Again: true, Wait: time.Minute, State: "once"}
			}
			return Result{}
		})
		r.add(0, "abbac")
		r.want(t, "[[0] [1] [3] [4]]", 1)
		time.Sleep(time.Minute)
		r.want(t, "[[1] [2]]", 5)
	})
}

func TestAwaitOccupiesNoWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		results := make(chan Result)
		r := newRig(t, Config{Workers: 1, ByKey: true}, func(task *Task) Result {
			if task.Records[0].Offset == 0 {
				return Result{Await: func() Result { return <-results }}
			}
			return Result{}
		})
		r.add(0, "aab")
		r.want(t, "[[0] [2]]", 0)
		results <- Result{Again: true}
		r.want(t, "[[0]]", 0)
		results <- Result{}
		r.want(t, "[[1]]", 3)
	})
}

func TestWorkersScale(t *testing.T) {
	for _, test := range []struct {
		keys  string
		byKey bool
		took  time.Duration
	}{{"abcdefgh", true, 2}, {"--------", true, 2}, {"aaaaabcd", true, 5}, {"abcdefgh", false, 8}} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, Config{Workers: 4, ByKey: test.byKey}, func(task *Task) Result { return sleep(task.Context, time.Second) })
			begin := time.Now()
			r.add(0, test.keys)
			if r.Finish(t.Context()); time.Since(begin) != test.took*time.Second {
				t.Errorf("%+v: took %s", test, time.Since(begin))
			}
		})
	}
}

func TestPartitionsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Config{Workers: 1}, func(task *Task) Result { return sleep(task.Context, time.Second) })
		r.add(0, "aaaaaaaa")
		r.add(1, "a")
		time.Sleep(2 * time.Second)
		if synctest.Wait(); r.Offsets()["t"][1].Offset != 1 {
			t.Errorf("partition 1 waits for the backlog of partition 0: %v", r.Offsets())
		}
	})
}

func TestStuckAmongQuickRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Config{Workers: 1}, func(task *Task) Result {
			if task.Records[0].Offset == 5 {
				return sleep(task.Context, time.Hour)
			}
			return Result{}
		})
		r.add(0, "aaaaaaaaaaaa")
		r.want(t, "[[0] [1] [2] [3] [4] [5]]", 5)
		if got, want := r.Unfinished(), []Unfinished{{Partition{"t", 0}, 5, time.Now()}}; !slices.Equal(got, want) {
			t.Errorf("unfinished are %v", got)
		}
	})
}

func TestBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Config{Workers: 1, BatchRecords: 3, BatchWait: time.Second}, func(task *Task) Result {
			switch first := task.Records[0].Offset; {
			case first == 4 && task.State == nil && len(task.Records) > 1:
				return Result{Again: true, Wait: time.Minute, State: "once"}
			case first == 4 && len(task.Records) > 1:
				return Result{Again: true, Split: true}
			}
			return Result{}
		})
		r.add(0, "aa")
		r.want(t, "[]", 0)
		r.add(0, "aa")
		r.want(t, "[[0 1 2]]", 3)
		time.Sleep(time.Second)
		r.want(t, "[[3]]", 4)
		r.add(0, "aa")
		time.Sleep(time.Second)
		r.want(t, "[[4 5]]", 4)
		r.add(0, "aaa") // a failed batch does not grow
		time.Sleep(time.Minute)
		r.want(t, "[[4 5] [4] [5] [6 7 8]]", 9)
		r.add(0, "a")
		begin := time.Now()
		if !r.Finish(t.Context()) || time.Since(begin) > 0 {
			t.Error("the last batch waited to fill")
		}
	})
}

func TestBatchLargerThanBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Config{Workers: 1, BatchRecords: 1 << 20, BatchWait: time.Hour, MaxBytes: 64 << 10}, func(task *Task) Result {
			return sleep(task.Context, time.Second)
		})
		for begin := time.Now(); r.next[0] < 2000; time.Sleep(100 * time.Millisecond) {
			if room := r.Room(t.Context(), 1); !r.isPaused(0) {
				r.add(0, string(make([]byte, room)))
			}
			if time.Since(begin) > time.Minute {
				t.Fatalf("after %d records, a batch waits for more than the buffer takes", r.next[0])
			}
		}
	})
}

// TestDrainClosesGaps: key a is behind key b. Its records before b's are handled; those after are
// left to the next member, so that none is handled twice.
func TestDrainClosesGaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Config{Workers: 2, ByKey: true}, func(task *Task) Result {
			if task.Records[0].Key[0] == 'a' {
				return sleep(task.Context, time.Second)
			}
			return Result{}
		})
		r.add(0, "aaabaa")
		synctest.Wait()
		r.started = nil
		if stuck := r.Drain(t.Context(), partitions(0), time.Minute); stuck != nil {
			t.Errorf("stuck: %v", stuck)
		}
		r.want(t, "[[1] [2]]", 4)
	})
}

func TestDrainDoesNotWaitForRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Config{Workers: 1, ByKey: true}, func(task *Task) Result {
			return Result{Again: task.Records[0].Offset == 1, Wait: time.Second}
		})
		r.add(0, "abc")
		r.want(t, "[[0] [1] [2]]", 1)
		begin := time.Now()
		if r.Drain(t.Context(), partitions(0), time.Minute); time.Since(begin) > 0 {
			t.Errorf("the drain took %s", time.Since(begin))
		}
		time.Sleep(time.Minute)
		r.want(t, "[]", 1)
	})
}

func TestDrainTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release, cause := make(chan struct{}), make(chan error, 1)
		r := newRig(t, Config{Workers: 3, ByKey: true}, func(task *Task) Result {
			switch string(task.Records[0].Key) {
			case "a":
				<-release
			case "b":
				<-task.Context.Done()
				cause <- context.Cause(task.Context)
				return Result{Again: true, Wait: Never}
			}
			return Result{}
		})
		r.add(0, "ab")
		synctest.Wait()
		begin := time.Now()
		stuck := r.Drain(t.Context(), partitions(0), time.Minute)
		if len(stuck) != 1 || stuck[0].Offset != 0 || time.Since(begin) != time.Minute+cancelGrace || !errors.Is(<-cause, context.DeadlineExceeded) {
			t.Errorf("stuck after %s: %v", time.Since(begin), stuck)
		}
		// The partition comes back. The call that ends late finishes nothing of the new assignment.
		r.Remove(partitions(0), context.Canceled)
		r.next[0], r.started = 0, nil
		if len(r.Unfinished()) != 1 || len(r.Abandoned()) != 1 {
			t.Error("the call is forgotten, although it keeps its worker")
		}
		r.add(0, "b")
		close(release)
		r.want(t, "[[0]]", 0)
		if left := r.Abandoned(); left != nil {
			t.Errorf("abandoned: %v", left)
		}
	})
}

func TestGoexit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		exited := func(*Task) Result { return Result{Again: true, Wait: Never} }
		r := newRig(t, Config{Workers: 1, ByKey: true, Exited: exited}, func(task *Task) Result {
			if task.Records[0].Offset == 1 {
				runtime.Goexit()
			}
			return Result{}
		})
		r.add(0, "abc")
		r.want(t, "[[0] [1] [2]]", 1)
	})
}

// TestStuckPartitionIsPaused polls like franz-go would, from partitions that never run out.
func TestStuckPartitionIsPaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 20
		release := make(chan struct{})
		r := newRig(t, Config{Workers: 3, MaxBytes: limit}, func(task *Task) Result {
			if task.Records[0].Partition < 2 {
				<-release
			}
			return Result{}
		})
		for poll := int32(0); r.next[2] < 50_000; poll++ {
			if room, p := r.Room(t.Context(), 3), poll%3; !r.isPaused(p) {
				r.add(p, string(make([]byte, room)))
			}
			if held := (r.next[0] + r.next[1]) * recordOverhead; held > limit {
				t.Fatalf("the stuck partitions hold %d bytes", held)
			}
		}
		if !r.isPaused(0) || !r.isPaused(1) {
			t.Fatalf("paused: %v", r.paused)
		}
		r.Remove(partitions(1), context.Canceled)
		if r.isPaused(1) {
			t.Error("a partition that is removed stays paused, also when it is assigned again")
		}
		close(release)
		if r.Finish(t.Context()); r.isPaused(0) {
			t.Error("partition 0 is not resumed")
		}
	})
}

func TestWaitingRecordReleasesItsBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		batch := []byte("a value among many")
		var got *kgo.Record
		r := newRig(t, Config{Workers: 1, ByKey: true, MaxBytes: 64 << 10}, func(task *Task) Result {
			if task.Records[0].Offset == 0 {
				got = task.Records[0]
				return Result{Again: task.State == nil, Wait: time.Minute, State: "once"}
			}
			return Result{}
		})
		r.Add([]*kgo.Record{{Topic: "t", Key: batch[:0], Value: batch[2:7], Headers: []kgo.RecordHeader{{Key: "null"}}}})
		for r.next[0] = 1; r.next[0] < 1000; synctest.Wait() {
			r.add(0, "bbbbbbbbbb")
		}
		r.Finish(t.Context())
		if string(got.Value) != "value" || unsafe.SliceData(got.Value) == &batch[2] || got.Key == nil || got.Headers[0].Value != nil {
			t.Errorf("the record shares its batch, or was changed: %+v", got)
		}
	})
}

// TestRandomWork checks the order of keys, the limit of workers, and that no offset to commit has
// an unfinished record before it.
func TestRandomWork(t *testing.T) {
	for seed := range uint64(40) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			config := Config{Workers: 1 + random.IntN(6), ByKey: seed%2 == 0, MaxBytes: 64 << 10}
			if seed%4 == 1 {
				config.BatchRecords, config.BatchWait = 7, time.Duration(random.IntN(3))*time.Millisecond
			}
			w := &randomWork{t: t, config: config, random: rand.New(rand.NewPCG(seed, 2)), last: map[string]int64{}, finished: map[[2]int64]bool{}}
			r := newRig(t, config, w.handle)
			for range 200 {
				keys := make([]byte, 1+random.IntN(r.Room(t.Context(), 3))%10)
				for i := range keys {
					keys[i] = "aaabcde"[random.IntN(7)]
				}
				r.add(random.Int32N(3), string(keys))
				time.Sleep(time.Duration(random.IntN(3)) * time.Millisecond)
				w.checkNoGap(r.Offsets())
			}
			r.Finish(t.Context())
			w.checkNoGap(r.Offsets())
			for p, offset := range r.Offsets()["t"] {
				if offset.Offset != r.next[p] {
					t.Errorf("seed %d: partition %d ends at %d of %d", seed, p, offset.Offset, r.next[p])
				}
			}
		})
	}
}

type randomWork struct {
	t      *testing.T
	config Config

	mu       sync.Mutex
	random   *rand.Rand
	running  int
	last     map[string]int64 // 1 + the last finished offset, by partition and key
	finished map[[2]int64]bool
	checked  [3]int64
}

func (w *randomWork) handle(task *Task) Result {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.running++; w.running > w.config.Workers {
		w.t.Errorf("%d calls at once", w.running)
	}
	pause := time.Duration(w.random.IntN(8)/6) * time.Millisecond
	w.mu.Unlock()
	time.Sleep(pause)
	w.mu.Lock()
	w.running--
	switch w.random.IntN(12) {
	case 0:
		return Result{Again: true, Wait: pause}
	case 1:
		return Result{Again: true, Split: true}
	case 2:
		return Result{Await: func() Result { return Result{Again: true} }}
	}
	for _, r := range task.Records {
		lane := fmt.Sprint(r.Partition)
		if w.config.ByKey {
			lane += string(r.Key)
		}
		if r.Offset < w.last[lane] {
			w.t.Errorf("%s: offset %d after %d", lane, r.Offset, w.last[lane]-1)
		}
		w.last[lane], w.finished[[2]int64{int64(r.Partition), r.Offset}] = r.Offset+1, true
		*r = kgo.Record{} // as a handler may
	}
	return Result{}
}

func (w *randomWork) checkNoGap(offsets Offsets) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for p, offset := range offsets["t"] {
		for ; w.checked[p] < offset.Offset; w.checked[p]++ {
			if !w.finished[[2]int64{int64(p), w.checked[p]}] {
				w.t.Fatalf("partition %d would be committed at %d, but %d is not finished", p, offset.Offset, w.checked[p])
			}
		}
	}
}
