package raftgroup

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/time/rate"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/progress"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// trailing is a leader of three replicas on nodes 1 to 3, of which node 3 is in step and
// node 2 lacks as much as the test says.
type trailing struct {
	t       *testing.T
	network *fakeNetwork
	leader  *endpoint
	log     *memLog
	behind  atomic.Int64
	size    int64 // of the request

	mu      sync.Mutex
	classes []transport.Class // of the appends to node 2
}

// budgetOf is a budget that is used up: what it allows comes with time.
func budgetOf(bytesPerSecond int) *rate.Limiter {
	b := rate.NewLimiter(rate.Limit(bytesPerSecond), bytesPerSecond)
	b.AllowN(time.Now(), bytesPerSecond)
	return b
}

func newTrailing(t *testing.T, shared *Catchup) *trailing {
	x := &trailing{t: t, network: newFakeNetwork(t), log: filled(t, 1, 9)}
	for i := uint64(2); i <= 10; i++ {
		x.size += int64(len(x.log.frame(i)))
	}
	x.network.carried = func(to metadata.NodeID, class transport.Class, _ transport.Method) {
		x.mu.Lock()
		defer x.mu.Unlock()
		if to == 2 {
			x.classes = append(x.classes, class)
		}
	}
	x.leader = newEndpoint(t, x.network, 1, Config{Source: x.log, Catchup: shared, Behind: func(segment.Index) int64 { return x.behind.Load() }})
	instance := leading(1, 10)
	instance.commit = 10
	x.leader.Bind(instance)
	for node := metadata.NodeID(2); node <= 3; node++ {
		newEndpoint(t, x.network, node, Config{Source: x.log}).answer(t, accepts)
	}
	x.send(3)
	return x
}

// send sends the log to a node, and returns how long that took.
func (x *trailing) send(node metadata.NodeID) time.Duration {
	x.t.Helper()
	begun := time.Now()
	resp, err := x.leader.appendTo(node, &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 1, PrevLogTerm: 1, Entries: x.log.raftEntries(x.t, 2, 10)})
	if err != nil || !resp.Success {
		x.t.Fatalf("%+v, %v", resp, err)
	}
	return time.Since(begun)
}

// last is the connection of the last request to node 2.
func (x *trailing) last() transport.Class {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.classes[len(x.classes)-1]
}

// TestFarBehindHasItsOwnConnection, and leaves it only when it is close.
func TestFarBehindHasItsOwnConnection(t *testing.T) {
	x := newTrailing(t, NewCatchup(rate.NewLimiter(rate.Inf, 1)))
	for i, step := range []struct {
		behind int64
		want   transport.Class
	}{{progress.CloseBehind + 1, transport.Bulk}, {progress.FarBehind, transport.Bulk}, {progress.FarBehind + 1, transport.Seed}, {progress.FarBehind - 1, transport.Seed}, {progress.CloseBehind + 1, transport.Seed}, {progress.CloseBehind, transport.Bulk}, {progress.FarBehind, transport.Bulk}} {
		x.behind.Store(step.behind)
		x.send(2)
		if got := x.last(); got != step.want {
			t.Errorf("step %d: %d bytes behind on connection %v, want %v", i, step.behind, got, step.want)
		}
	}
}

// TestCatchupKeepsToItsBudget: a follower that is far behind waits for it; one that is in
// step does not, nor one that is close.
func TestCatchupKeepsToItsBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		size := int(newTrailing(t, nil).size)
		x := newTrailing(t, NewCatchup(budgetOf(size))) // a request a second
		x.behind.Store(progress.CloseBehind)
		if took := x.send(2) + x.send(3); took > 0 {
			t.Errorf("followers that are close waited %v", took)
		}
		for left := int64(progress.FarBehind + 1); left > progress.FarBehind-10*x.size; left -= x.size {
			x.behind.Store(left)
			if took := x.send(2); took.Round(time.Millisecond) != time.Second {
				t.Fatalf("%d bytes behind: a request took %v", left, took)
			}
			if took := x.send(3); took > 0 && x.behind.Load() <= progress.CloseBehind {
				t.Errorf("the writers' follower waited %v", took)
			}
		}
	})
}

func TestSmallLogOfANewReplicaKeepsToTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		size := newTrailing(t, nil).size
		x := newTrailing(t, NewCatchup(budgetOf(int(size))))
		x.leader.local.instance().(*fakeRaft).change(func(r *fakeRaft) { r.servers[1].Suffrage = raft.Nonvoter })

		x.behind.Store(size)
		if took := x.send(2); took.Round(time.Millisecond) != time.Second {
			t.Errorf("the copy took %v", took)
		}
	})
}

// TestCatchupIsFasterThanTheWriters: what was written since the last request costs nothing,
// so that the distance shrinks by the budget whatever the load.
func TestCatchupIsFasterThanTheWriters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		size := int(newTrailing(t, nil).size)
		x := newTrailing(t, NewCatchup(budgetOf(size)))
		x.behind.Store(progress.FarBehind + 1)
		x.send(2)
		for _, step := range []struct {
			written int64
			want    time.Duration
		}{
			{0, time.Second}, {x.size / 2, time.Second / 2}, {x.size, 0},
			{3 * x.size, 0}, {0, 0}, {0, 0}, // Those writes fill three requests.
			{0, time.Second},
		} {
			x.behind.Add(step.written - x.size)
			if took := x.send(2); (took - step.want).Abs() > 10*time.Millisecond {
				t.Errorf("%d bytes were written: a request took %v, want %v", step.written, took, step.want)
			}
		}
		if took := x.send(2); took > 0 {
			t.Errorf("the same request again took %v", took)
		}
	})
}

// TestWritersNeedNoBudget: a follower without which there is no majority is sent everything
// at once; also when that comes to be while it waits for the budget, or for its turn.
func TestWritersNeedNoBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newTrailing(t, NewCatchup(budgetOf(1))) // years
		x.behind.Store(progress.FarBehind + 1)
		x.network.setLink(1, 3, false)
		if took := x.send(2); took > 0 || x.last() != transport.Bulk {
			t.Errorf("took %v on connection %v", took, x.last())
		}
		for name, turn := range map[string]bool{"for the budget": false, "for its turn": true} {
			x.network.setLink(1, 3, true)
			window := x.leader.local.config.Catchup.windows[2]
			var first chan struct{}
			if turn {
				first = window.queue()
			}
			time.AfterFunc(time.Minute, func() {
				x.network.setLink(1, 3, false)
				x.leader.leadership.peersChanged()
			})
			if took := x.send(2); took < time.Minute || took > time.Minute+time.Second {
				t.Errorf("it waited %s %v", name, took)
			}
			if turn {
				window.leave(first)
			}
		}
		// The other voter is connected, and its disk hangs: it acknowledges nothing.
		x.network.setLink(1, 3, true)
		time.Sleep(2 * progress.AckTimeout)
		x.leader.local.instance().(*fakeRaft).change(func(r *fakeRaft) { r.last++ })
		x.behind.Add(-x.size) // else it would be the same request again
		if took := x.send(2); took > 0 {
			t.Errorf("with a silent voter it took %v", took)
		}
	})
}

// TestCatchupDoesNotPauseForTheNetwork: a slow response does not delay the next request.
func TestCatchupDoesNotPauseForTheNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newTrailing(t, NewCatchup(rate.NewLimiter(rate.Inf, 1)))
		x.network.deliveries = func(_, _ metadata.NodeID, _ transport.Method) []time.Duration { return []time.Duration{time.Second} }
		x.behind.Store(progress.FarBehind + 1)

		for i := range 3 {
			took := x.send(2)
			if took != time.Second {
				t.Errorf("request %d took %v, want the network's second", i, took)
			}
		}
	})
}

// TestCatchupIsFair: groups that share a budget get the same of it.
func TestCatchupIsFair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		size := int(newTrailing(t, nil).size)
		shared := NewCatchup(budgetOf(size))
		var groups [3]*trailing
		var sent [3]atomic.Int64
		var wait sync.WaitGroup
		for i := range groups {
			groups[i] = newTrailing(t, shared)
			groups[i].behind.Store(1 << 40)
		}
		for i, x := range groups {
			wait.Go(func() {
				for range 20 {
					x.send(2)
					sent[i].Add(1)
					x.behind.Add(-x.size)
				}
			})
		}
		for range 15 {
			time.Sleep(3 * time.Second)
			low, high := sent[0].Load(), sent[0].Load()
			for i := range sent {
				low, high = min(low, sent[i].Load()), max(high, sent[i].Load())
			}
			if high-low > 1 || high == 0 {
				t.Errorf("from %d to %d requests", low, high)
			}
		}
		wait.Wait()
	})
}
