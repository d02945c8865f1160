package raftgroup

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// heartbeatPatience is how long a heartbeat waits for a raft instance that is storing entries.
const heartbeatPatience = 200 * time.Millisecond

// deliverHeartbeat hands a heartbeat to raft, or accepts it in raft's place while raft stores entries.
// Raft does both on one goroutine, so its leader's lease would end during each slow write.
//
// The response is as true as raft's: raft raises its term before it votes in a later one, so a
// replica that is still in the heartbeat's term has helped elect no other leader.
func (in *receiver) deliverHeartbeat(ctx context.Context, args *raft.AppendEntriesRequest) (any, error) {
	for {
		attempt, cancel := context.WithTimeout(ctx, heartbeatPatience)
		answer, err := in.local.deliver(attempt, raft.RPC{Command: args})
		raftIsBusy := err != nil && attempt.Err() != nil && ctx.Err() == nil
		cancel()
		if !raftIsBusy {
			return answer, err
		}

		instance := in.local.instance()
		if instance != nil && in.local.config.Storing() && instance.State() == raft.Follower && instance.CurrentTerm() == args.Term {
			return &raft.AppendEntriesResponse{Term: args.Term, LastLog: instance.LastIndex(), Success: true}, nil
		}
	}
}

// deliverToRaft hands an AppendEntries to raft, and returns the response.
func (in *receiver) deliverToRaft(ctx context.Context, args *raft.AppendEntriesRequest) (any, error) {
	if in.local.config.Storing != nil && isHeartbeat(args) {
		return in.deliverHeartbeat(ctx, args)
	}
	return in.local.deliver(ctx, raft.RPC{Command: args})
}
