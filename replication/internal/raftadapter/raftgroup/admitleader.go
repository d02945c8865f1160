package raftgroup

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"
)

// admitLeader returns once this replica may take the entries of a request; see Config.AdmitLeader.
// The request is held instead of rejected, since raft would back off for up to ten seconds.
func (in *receiver) admitLeader(ctx context.Context, args *raft.AppendEntriesRequest) error {
	if in.local.config.AdmitLeader == nil || len(args.Entries) == 0 || in.admittedTerm.Load() == args.Term {
		return nil
	}

	node, _, err := ParseServerID(raft.ServerID(args.ID))
	if err != nil {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(in.local.ctx, cancel)()
	if err := in.local.config.AdmitLeader(ctx, node); err != nil {
		return err
	}

	in.admittedTerm.Store(args.Term)
	return nil
}
