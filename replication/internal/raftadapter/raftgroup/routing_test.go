package raftgroup

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
)

// TestConnectionsAreSeparate (docs/internals/transport.md): what elects and keeps a leader never
// stands behind entries, nor these behind the files of segments.
func TestConnectionsAreSeparate(t *testing.T) {
	network, log := newFakeNetwork(t), filled(t, 1, 3)
	leader := newEndpoint(t, network, 1, Config{Source: log})
	leader.Bind(leading(1, 4))
	follower := newEndpoint(t, network, 2, Config{Source: log, Seed: func(context.Context, SeedRequest) error { return nil }})
	follower.Bind(&fakeRaft{state: raft.Follower, term: 1, servers: testConfiguration(3).Servers})
	follower.answer(t, func(command any) any {
		switch command.(type) {
		case *raft.RequestVoteRequest:
			return &raft.RequestVoteResponse{Term: 1}
		case *raft.RequestPreVoteRequest:
			return &raft.RequestPreVoteResponse{Term: 1}
		case *raft.TimeoutNowRequest:
			return &raft.TimeoutNowResponse{}
		}
		return accepts(command)
	})
	appends := func(args raft.AppendEntriesRequest) func() error {
		return func() error { _, err := leader.appendTo(2, &args); return err }
	}
	id := testID(2)
	for what, request := range map[string]struct {
		send func() error
		want transport.Class
	}{
		"heartbeat":    {appends(raft.AppendEntriesRequest{Term: 1}), transport.Control},
		"commit index": {appends(raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 3, PrevLogTerm: 1, LeaderCommitIndex: 3}), transport.Control},
		"entries":      {appends(raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 1, PrevLogTerm: 1, Entries: log.raftEntries(t, 2, 4)}), transport.Bulk},
		"vote": {func() error {
			return leader.RequestVote(id, "", &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{})
		}, transport.Control},
		"pre-vote": {func() error {
			return leader.RequestPreVote(id, "", &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{})
		}, transport.Control},
		"hand over":     {func() error { return leader.RequestCampaign(t.Context(), id, 1) }, transport.Control},
		"still leading": {func() error { return leader.Confirm(t.Context(), 1) }, transport.Control},
		"seed": {func() error {
			args := &raft.InstallSnapshotRequest{SnapshotVersion: 1, Term: 1, LastLogIndex: 4, LastLogTerm: 1}
			return leader.InstallSnapshot(id, "", args, &raft.InstallSnapshotResponse{}, nil)
		}, transport.Seed},
	} {
		requests := 0
		network.mu.Lock()
		network.carried = func(to metadata.NodeID, class transport.Class, method transport.Method) {
			if to != 2 {
				return
			}
			if requests++; class != request.want {
				t.Errorf("%s: %s goes on the connection for %s, want %s", what, method, class, request.want)
			}
		}
		network.mu.Unlock()
		if err := request.send(); err != nil || requests == 0 {
			t.Errorf("%s: %d requests, %v", what, requests, err)
		}
	}
}

// TestHeartbeatsReachTheirTarget (docs/internals/repair.md#replica-identity): an answer to a
// heartbeat counts as a voter's word that it still follows. So none may come from another replica
// than the one that is asked, nor for a leader in whose name another node speaks; and what says
// more than that somebody leads does not come this way, past the checks of entries and commit
// indexes.
func TestHeartbeatsReachTheirTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBeating(t, 1)
		leader, follower := b.leaders[0], b.followers[0]
		failing := false
		follower.answer(t, func(command any) any {
			if failing {
				follower.Silence() // in raft's main goroutine, as a failing StoreLogs does
			}
			return accepts(command)
		})
		answered := func(e envelope, args raft.AppendEntriesRequest) bool {
			t.Helper()
			synctest.Wait() // raft waits for something to do
			body := encodeAppend(e, &args, formData, nil)
			reply, err := leader.node.Call(t.Context(), 2, transport.Control, transport.MethodHeartbeats, encodeHeartbeats([][]byte{body}))
			if err != nil {
				t.Fatal(err)
			}
			answers, err := decodeHeartbeats(reply)
			if err != nil || len(answers) != 1 {
				t.Fatalf("%d answers, %v", len(answers), err)
			}
			return len(answers[0]) > 0
		}
		beat, meant := raft.AppendEntriesRequest{Term: 5}, leader.local.envelope(testID(2))
		if !answered(meant, beat) {
			t.Fatal("no answer to an ordinary one: the test proves nothing")
		}
		lost, forged := meant, meant
		lost.target, forged.sender = ServerID(2, 0xbeef), testID(3)
		if answered(lost, beat) {
			t.Error("a replica answers for one that was lost")
		}
		if answered(forged, beat) {
			t.Error("a node speaks for another one's replica")
		}
		if answered(meant, raft.AppendEntriesRequest{Term: 5, PrevLogEntry: 3, PrevLogTerm: 4, LeaderCommitIndex: 9}) {
			t.Error("a commit index came as a heartbeat")
		}
		failing = true
		if answered(meant, beat) {
			t.Error("an instance answers whose last append has failed")
		}
	})
}
