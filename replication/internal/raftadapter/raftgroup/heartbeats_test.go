package raftgroup

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
)

// beating are groups that node 1 leads, with a replica each on node 2.
type beating struct {
	leaders, followers []*endpoint
	beats              *Heartbeats
	mu                 sync.Mutex
	sent               map[transport.Method]int
}

func newBeating(t *testing.T, groups int) *beating {
	return newBeatingEach(t, 50*time.Millisecond, groups)
}

// newBeatingEach has the heartbeats of a group go out once in a period.
func newBeatingEach(t *testing.T, period time.Duration, groups int) *beating {
	network := newFakeNetwork(t)
	b := &beating{sent: map[transport.Method]int{}}
	network.sent = func(_, _ metadata.NodeID, method transport.Method, _ []byte) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.sent[method]++
	}
	from, to := network.node(1), network.node(2)
	b.beats = NewHeartbeats(from, 5*time.Second, period)
	router := NewRouter(RouterConfig{Server: to})
	t.Cleanup(func() { router.Close() })
	t.Cleanup(b.beats.Close)
	for i := range int32(groups) {
		group := testGroup
		group.Partition = i
		make := func(node *fakeNode, beats *Heartbeats) *endpoint {
			f, err := NewTransport(Config{Group: group, LocalID: testID(node.id), Network: node, Heartbeats: beats, Logger: quiet})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { f.Close() })
			return &endpoint{Transport: f, node: node}
		}
		leader, follower := make(from, b.beats), make(to, nil)
		leader.Bind(leading(5, 3))
		if err := router.Register(follower.Transport); err != nil {
			t.Fatal(err)
		}
		b.leaders, b.followers = append(b.leaders, leader), append(b.followers, follower)
	}
	return b
}

// beat sends a heartbeat of each group, and returns how long each took.
func (b *beating) beat(t *testing.T) []time.Duration {
	took := make([]time.Duration, len(b.leaders))
	var work sync.WaitGroup
	for i, leader := range b.leaders {
		work.Go(func() {
			began := time.Now()
			resp, err := leader.appendTo(2, &raft.AppendEntriesRequest{Term: 5})
			if err != nil || !resp.Success || resp.Term != 5 || string(resp.ID) != string(testID(2)) {
				t.Errorf("group %d: %+v, %v", i, resp, err)
			}
			took[i] = time.Since(began)
		})
	}
	work.Wait()
	return took
}

// TestHeartbeatsTravelTogether: those of a tick are one message, and its answer another.
func TestHeartbeatsTravelTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBeating(t, 100)
		for _, f := range b.followers {
			f.answer(t, accepts)
		}
		synctest.Wait()
		<-time.After(7 * time.Millisecond)
		for i, took := range b.beat(t) {
			if took != 43*time.Millisecond {
				t.Errorf("group %d: after %v", i, took)
			}
		}
		if b.sent[transport.MethodHeartbeats] != 1 || len(b.sent) != 1 {
			t.Errorf("sent %v", b.sent)
		}
	})
}

// TestBusyGroupHoldsUpNoHeartbeats: a raft that waits for its disk answers its own when
// it is back, and one that takes the heartbeat and is slow then.
func TestBusyGroupHoldsUpNoHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBeating(t, 4)
		slow := true
		for i, f := range b.followers[:3] {
			f.answer(t, func(command any) any {
				if i == 2 && slow {
					<-time.After(300 * time.Millisecond)
					slow = false
				}
				return accepts(command)
			})
		}
		time.AfterFunc(200*time.Millisecond, func() { b.followers[3].answer(t, accepts) })
		synctest.Wait()
		took := b.beat(t)
		if took[0] > 60*time.Millisecond || took[1] > 60*time.Millisecond || took[2] < 300*time.Millisecond || took[3] < 200*time.Millisecond || took[3] > 210*time.Millisecond {
			t.Errorf("answers after %v", took)
		}
	})
}

// TestHeartbeatOfAnEndedTerm is not sent.
func TestHeartbeatOfAnEndedTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBeating(t, 1)
		b.followers[0].answer(t, accepts)
		time.AfterFunc(10*time.Millisecond, func() { b.leaders[0].Resign(5) })
		if _, err := b.leaders[0].appendTo(2, &raft.AppendEntriesRequest{Term: 5}); err == nil {
			t.Error("a leader that has resigned sent a heartbeat")
		}
		<-time.After(time.Second)
		if len(b.sent) != 0 {
			t.Errorf("sent %v", b.sent)
		}
	})
}

// TestHeartbeatsAreSpread: each group has its moment in a period, at which its heartbeats go
// out, however soon raft would send the next.
func TestHeartbeatsAreSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBeatingEach(t, 2*time.Second, 60)
		for _, f := range b.followers {
			f.answer(t, accepts)
		}
		synctest.Wait()
		b.beat(t)
		if b.sent[transport.MethodHeartbeats] != 8 || len(b.sent) != 1 {
			t.Errorf("sent %v, want the groups in 8 messages", b.sent)
		}
		began := time.Now()
		for range 3 {
			<-time.After(700 * time.Millisecond)
			if _, err := b.leaders[0].appendTo(2, &raft.AppendEntriesRequest{Term: 5}); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(began); took <= 4*time.Second || took > 6*time.Second {
			t.Errorf("three periods took %v", took)
		}
	})
}

// TestLateTick: on a busy processor the timer is late. Groups whose moments have passed
// meanwhile do not wait for the next period: their leaders' leases might be over by then.
func TestLateTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBeatingEach(t, 2*time.Second, 10)
		for _, f := range b.followers {
			f.answer(t, accepts)
		}
		synctest.Wait()
		b.beats.started = true
		b.beats.work.Go(func() {
			<-time.After(1500 * time.Millisecond)
			b.beats.run(1)
		})
		took := b.beat(t)
		late := 0
		for _, d := range took {
			if d > 1510*time.Millisecond {
				late++
			}
		}
		if late > 5 {
			t.Errorf("heartbeats took %v", took)
		}
	})
}
