package groups

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// start runs a client of KIP-848 that subscribes to t.
func (w *world) start(name string) *groupClient {
	m := &groupClient{w: w, name: name, topics: []string{"t"}}
	w.running.Go(m.runNew)
	return m
}

// shares returns the number of partitions that each member consumes, without those that have none.
func (w *world) shares() map[*groupClient]int {
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	shares := map[*groupClient]int{}
	for _, m := range w.owners {
		shares[m]++
	}
	return shares
}

func TestJoiningAHundredMembersTakesLessThanASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, newCatalog(404, "t"))
		defer w.close()
		for i := range 100 {
			w.start(fmt.Sprint("m", i))
			<-time.After(7 * time.Millisecond)
		}
		<-time.After(3 * time.Second)
		if state := w.state(); state != (kind{"consumer", "Stable"}) {
			t.Fatalf("the group is %v", state)
		}
		m := w.start("new")
		<-time.After(650 * time.Millisecond) // an interval of the others, and one of its own
		if got := w.shares()[m]; got != 4 {
			t.Errorf("the new member has %d partitions, want 4", got)
		}
	})
}

func TestMembersThatJoinTogetherShareTargets(t *testing.T) {
	const members = 2000
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, newCatalog(members, "t"))
		defer w.close()
		for i := range members {
			w.start(fmt.Sprint("m", i))
			<-time.After(500 * time.Microsecond)
		}
		<-time.After(5 * time.Second)
		if got, state := len(w.shares()), w.state(); got != members || state.state != "Stable" {
			t.Errorf("%d members have a partition, and the group is %v", got, state)
		}
		targets, records := w.c.Summaries()[0].Rebalances, len(w.store.log[0])
		if t.Logf("%d targets, %d records", targets, records); targets > 20 || records > 12*members {
			t.Error("that is too many")
		}
	})
}

// BenchmarkConsumerGroupMemory reports the heap that a coordinator takes for stable members with
// four partitions each, and what it charges for them against millrace.group.memory.bytes.
func BenchmarkConsumerGroupMemory(b *testing.B) {
	for _, size := range []struct{ groups, members int }{{1, 2000}, {10_000, 1}, {10_000, 4}} {
		b.Run(fmt.Sprintf("groups=%d/members=%d", size.groups, size.members), func(b *testing.B) {
			for b.Loop() {
				w := newWorld(b, newCatalog(int32(4*size.members), "t"))
				before := heapInUse()
				for group := range size.groups {
					w.fill(fmt.Sprint("group-", group), size.members)
				}
				w.store.mu.Lock()
				w.store.log[0] = nil
				w.store.mu.Unlock()
				members := float64(size.groups * size.members)
				heap := float64(heapInUse() - before)
				b.ReportMetric(heap/(1<<20), "MiB")
				b.ReportMetric(heap/members, "B/member")
				b.ReportMetric(float64(w.c.footprints.bytes.Load())/members, "charged-B/member")
				w.close()
			}
		})
	}
}

// fill joins members to a group, and returns when each has four partitions. They own nothing, so
// they join again instead of confirming revocations.
func (w *world) fill(group string, members int) {
	for done := false; !done; {
		results := make(chan bool)
		for i := range members {
			go func() {
				r := (&groupClient{w: w, name: fmt.Sprintf("%022d", i), topics: []string{"t"}}).heartbeat(true, true)
				r.Group = group
				a := w.c.Handle(w.ctx, r, ClientInfo{ID: "consumer-" + group, Host: "/10.0.0.1"}).(*kmsg.ConsumerGroupHeartbeatResponse).Assignment
				results <- a != nil && len(a.Topics) == 1 && len(a.Topics[0].Partitions) == 4
			}()
		}
		done = true
		for range members {
			done = <-results && done
		}
	}
}

func heapInUse() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestGroupThatSubscribesToTooMuchGetsNoTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		topics := newCatalog(1, "t")
		for i := range 20_000 {
			name := fmt.Sprint("t", i)
			topic := topics.Load().topics["t"]
			topic.Name = name
			copy(topic.ID[:], name)
			topics.Load().topics[name], topics.Load().created[name] = topic, 1
		}
		var hold sync.WaitGroup
		hold.Add(1)
		c, _, logged := startLogged(t, func(cfg *Config) {
			cfg.Consumer = topics.settings()
			cfg.CatchUp = func(context.Context) error { hold.Wait(); return nil } // so that one run has all members
		})
		for i := range 501 {
			go c.Handle(t.Context(), &kmsg.ConsumerGroupHeartbeatRequest{
				Group: "g", MemberID: fmt.Sprint(i), SubscribedTopicRegex: new("t.*"), Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
			}, ClientInfo{})
		}
		synctest.Wait()
		hold.Done()
		wantLogged(t, logged(), 1, "subscribe to too many topics", "limit=10000000")
		if targets := c.Summaries()[0].Rebalances; targets != 0 {
			t.Errorf("%d targets were computed", targets)
		}
	})
}
