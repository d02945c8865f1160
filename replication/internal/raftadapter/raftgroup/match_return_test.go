package raftgroup

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A returningFollower was in sync with 100 entries, and has been away for much less than progress.InSyncLag.
type returningFollower struct {
	t        *testing.T
	leader   *Transport
	instance *fakeRaft
	replica  *follower
	notices  int // calls of OnInSync since it left
}

func newReturningFollower(t *testing.T) *returningFollower {
	f := &returningFollower{t: t, instance: leading(5, 100)}
	network := newFakeNetwork(t)
	leader := newEndpoint(t, network, 1, Config{OnInSync: func() { f.notices++ }})
	leader.Bind(f.instance)
	newEndpoint(t, network, 2, Config{}).answer(t, accepts)

	_, err := leader.appendTo(2, &raft.AppendEntriesRequest{Term: 5, PrevLogEntry: 100, PrevLogTerm: 5})
	if err != nil {
		t.Fatal(err)
	}
	f.leader = leader.Transport
	f.replica, err = leader.leadership.follower(testID(2))
	if err != nil {
		t.Fatal(err)
	}
	f.expectInSync(true, "before it left")

	f.replica.mark() // a request that gets no response
	f.leader.Disconnected(testID(2))
	f.notices = 0
	<-time.After(time.Second)
	return f
}

// growLeader extends the leader's log to an index.
func (f *returningFollower) growLeader(last uint64) {
	f.instance.change(func(r *fakeRaft) { r.last = last })
}

// respond has the follower say whether it has the log up to an index.
func (f *returningFollower) respond(index uint64, has bool) {
	request := &raft.AppendEntriesRequest{Term: 5, PrevLogEntry: index, PrevLogTerm: 5}
	f.replica.mark()
	f.replica.acknowledge(request, &raft.AppendEntriesResponse{Term: 5, Success: has})
}

// expectInSync checks both the follower's state and that the leader was notified of it.
func (f *returningFollower) expectInSync(want bool, when string) {
	f.t.Helper()
	got := f.leader.Matches(5)[testID(2)].InSyncForClients(time.Now())
	notified := f.notices > 0
	if got != want || notified != want {
		f.t.Fatalf("%s: in sync %v, notified %v, want %v", when, got, notified, want)
	}
}

// TestReturningFollower (docs/guarantees.md): however short its absence, a follower is in sync only
// once it has what was written meanwhile.
func TestReturningFollower(t *testing.T) {
	cases := map[string]func(*returningFollower){
		"has missed nothing": func(f *returningFollower) {
			f.respond(100, true)
			f.expectInSync(true, "at its first response")
		},
		"rejects the first request": func(f *returningFollower) {
			f.growLeader(200)
			f.respond(200, false)
			f.expectInSync(false, "after the rejection")

			f.respond(200, true)
			f.expectInSync(true, "with the whole log")
		},
		"catches up while the log grows": func(f *returningFollower) {
			f.growLeader(200)
			f.respond(120, true)
			f.expectInSync(false, "after the first part")

			f.respond(199, true)
			f.expectInSync(false, "without the last entry that it missed")

			f.growLeader(210)
			f.respond(200, true)
			f.expectInSync(true, "with all that it missed")
		},
	}

	for name, run := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { run(newReturningFollower(t)) })
		})
	}
}
