package priority

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment"
)

var userTopic, offsetsTopic = segment.TopicID{1}, segment.TopicID{2}

func newOrder() *Order { return NewOrder(func(id segment.TopicID) bool { return id == offsetsTopic }) }

func partitions(count int) (groups []transport.GroupID) {
	for i := range int32(count) {
		groups = append(groups, transport.GroupID{Topic: userTopic, Partition: i})
	}
	return groups
}

func never() bool { return false }

func TestOrderOfWork(t *testing.T) {
	o, groups := newOrder(), partitions(9)
	groups[8].Topic = offsetsTopic
	o.Await(groups[4])
	o.Written(groups[5])
	o.Written(groups[7])
	o.Request(groups[6], groups[7])

	var done []int
	Run(o, Work{Groups: groups, Workers: 1, Stopped: never, Do: func(i int) bool {
		done = append(done, i)
		if i == 0 {
			o.Request(groups[3], groups[5])
		}
		return false
	}})
	if want := []int{8, 7, 6, 5, 4, 0, 3, 1, 2}; !slices.Equal(done, want) {
		t.Errorf("the order was %v, want %v", done, want)
	}
}

func TestWorkGoesAsFastAsElectionsEnd(t *testing.T) {
	const election = 100*time.Millisecond - time.Microsecond
	for name, row := range map[string]struct {
		groups, stuckOfThree int
		least, most          time.Duration
	}{
		"few":            {WindowSize, 3, 0, 0},
		"many":           {30 * WindowSize, 0, 29 * election, 30 * election},
		"some are stuck": {30 * WindowSize, 1, 29 * election, 45 * election},
		"all are stuck":  {30 * WindowSize, 3, 4 * stallTimeout, 5 * stallTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, started := time.Now(), make([]time.Time, row.groups)
			work := Work{Groups: partitions(row.groups), Workers: 8, Stopped: never}
			work.Do = func(i int) bool {
				started[i] = time.Now()
				return true
			}
			work.Elected = func(g transport.GroupID) bool {
				return int(g.Partition)%3 >= row.stuckOfThree && time.Since(started[g.Partition]) >= election
			}

			Run(newOrder(), work)
			if took := time.Since(began); took < row.least || took > row.most || slices.ContainsFunc(started, time.Time.IsZero) {
				t.Errorf("%s: it took %v, want all in %v to %v", name, took, row.least, row.most)
			}
		})
	}
}

func TestStoppedWorkNamesWhatIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		left := Run(newOrder(), Work{
			Groups: partitions(WindowSize + 2), Workers: 8,
			Do:      func(int) bool { return true },
			Elected: func(transport.GroupID) bool { return false },
			Stopped: func() bool { return time.Since(began) > time.Second },
		})
		if want := []int{WindowSize, WindowSize + 1}; !slices.Equal(left, want) {
			t.Errorf("left are %v, want %v", left, want)
		}
	})
}

func TestHintHoldsWhatWasWrittenLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		groups := partitions(3)
		disk := crashfs.New(1)
		hint := Hint{Order: newOrder(), FS: disk, Path: "/" + HintName, Replicas: func() int { return 1000 }, Logger: testutil.Discard()}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { hint.Run(ctx) })

		hint.Order.Written(groups[0])
		hint.Order.Request(groups[2])
		for range 35 {
			hint.Order.Written(groups[1])
			time.Sleep(time.Second)
		}
		time.Sleep(time.Hour)
		cancel()
		running.Wait()
		if hint.Order.Urgent(groups[2]) {
			t.Error("a request counts for ever")
		}

		// The file system stores the name sooner or later, and the content must be there by then.
		if err := disk.SyncDir("/"); err != nil {
			t.Fatal(err)
		}
		disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})

		hint.Order = newOrder()
		hint.Load()
		if got := hint.Order.busy(); !slices.Equal(got, groups[1:2]) {
			t.Errorf("the next start finds %v busy, want %v", got, groups[1])
		}
	})
}

func TestDamagedLinesOfAHintAreSkipped(t *testing.T) {
	id := userTopic.String()
	text := id + "/0\r\n\x00\x00\n" + id + "/99999999999\n\n/\n" + id + "/1\n" + id[:7]
	if got := parseHint([]byte(text)); !slices.Equal(got, partitions(2)) {
		t.Errorf("it names %v", got)
	}
}

func TestSlowElectionsDoNotWidenTheWindowForGood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w Window
		for _, group := range partitions(WindowSize) {
			w.Add(group)
		}
		time.Sleep(stallTimeout)

		for i, want := range []int{2 * WindowSize, WindowSize} {
			w.Update(func(transport.GroupID) bool { return i > 0 })
			if w.Room() != want {
				t.Errorf("step %d: room for %d, want %d", i, w.Room(), want)
			}
		}
	})
}
