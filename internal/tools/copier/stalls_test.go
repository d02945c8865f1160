package copier

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestCopyResumesFromADifficultSource(t *testing.T) {
	for name, change := range map[string]func(*scene){
		"slow remote storage":      func(s *scene) { s.logs[0].remoteMillis = 1000 },
		"quota":                    func(s *scene) { s.quota = true },
		"broker without topic IDs": func(s *scene) { s.noIDs = true },
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t, logOf(plain(0, 3, "a"))).run()
			s.copied(0)
			s.stop()
			s.change(func() { change(s); s.logs[0].add(plain(3, 3, "b")) })
			s.run().copied(0)
			s.warned("")
		})
	}
}

func TestCopyResumesAfterCompactionOfTheLastBatch(t *testing.T) {
	s := newScene(t, logOf(plain(0, 3, "a"), plain(3, 1, "b"))).run()
	s.copied(0)
	s.stop()
	s.change(func() { s.logs[0].frames = s.logs[0].frames[:1] })
	s.run().until(0, func(p Progress) bool { return !p.CaughtUp.IsZero() && p.Waiting == nil })
	s.warned("no longer has offset 3")
}

func TestMissingRemoteSegmentIsNoTruncation(t *testing.T) {
	s := newScene(t, (&fakeLog{remoteLost: true}).add(plain(0, 3, "a"))).run()
	s.reports(0, 0, kerr.OffsetOutOfRange, "remote storage")
	s.change(func() { s.logs[0].remoteLost = false })
	s.copied(0)
}

func TestCaughtUpFollowsAnEndThatMoves(t *testing.T) {
	var p partition
	for i := range int64(20) { // transactions overlap, so the stable offset never reaches the end
		p.progress.End = i
		if p.saw(Page{Stable: i, End: i + 3}, time.Unix(i, 0)); i >= 3 {
			if age := i - p.progress.CaughtUp.Unix(); age < 3 || age > 5 {
				t.Fatalf("at %d the copy is %d seconds old", i, age)
			}
		}
	}
	// An unclean election removes only what the target lacks.
	if p.saw(Page{Stable: 19, End: 19}, time.Unix(20, 0)); p.progress.CaughtUp.Unix() != 20 {
		t.Error("the copy waits for offsets that the source has lost")
	}
}

func TestStuckPartitionNeitherStarvesOthersNorSpins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, damaged := New(Config{}), logOf(plain(1000, 1, strings.Repeat("v", minFetchBytes)))
		damaged.end = 1
		s := &fakeSource{logs: []*fakeLog{damaged, logOf(plain(0, 1, "a"))}}
		sound, began := &attempt{partition: &partition{Partition: Partition{Index: 1}}}, time.Now()
		members := []*attempt{{partition: new(partition)}, sound}
		for range 3 {
			c.read(t.Context(), requestor(s.respond), members, 1000, 0)
		}
		if sound.End != 1 || time.Since(began) == 0 {
			t.Errorf("the other partition is at %d after %v", sound.End, time.Since(began))
		}
	})
}

func TestIdleRoutesLeaveTheirShareToOneThatLags(t *testing.T) {
	l, text := logOf(), strings.Repeat("v", minFetchBytes)
	for range 20 {
		l.add(plain(l.end, 1, text))
	}
	s := newScene(t, logOf()).run()
	s.copier.serving.Add(1000)
	s.copied(0)
	s.change(func() { s.logs[0] = l })
	s.until(0, func(p Progress) bool { return p.End == l.end })
	s.change(func() {
		if s.largest < 19*len(l.frames[0]) {
			t.Errorf("the largest fetch took %d bytes", s.largest)
		}
	})
}

func TestLastingFailureStopsAskingForLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, none := New(Config{}), leader{err: kerr.TopicAuthorizationFailed}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		go c.follow(ctx, &partition{leaders: [2]leader{none, none}})
		for lookups := 0; ctx.Err() == nil; lookups++ {
			if pause(ctx, time.Hour, c.stale[source]); lookups > 10 {
				t.Fatal("each attempt has the leaders of all partitions looked up")
			}
		}
	})
}
