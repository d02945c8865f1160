package replica

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/segment"
)

// An Inspector exposes a replica's internals to tests of whole nodes. The product does not use it.
type Inspector struct{ p *Replica }

// Inspect returns the inspector of a replica.
func Inspect(p *Replica) Inspector { return Inspector{p} }

// Raft returns the raft instance, nil between two. It is never suspended afterwards.
func (i Inspector) Raft() *raft.Raft {
	in := i.p.current()
	if in == nil {
		return nil
	}
	running, err := in.raft.Acquire(context.Background())
	if err != nil {
		return nil
	}
	return running
}

// Servers returns the latest configuration, nil between two instances.
func (i Inspector) Servers() []raft.Server {
	if in := i.p.current(); in != nil {
		return in.raft.GetConfiguration().Configuration().Servers
	}
	return nil
}

// Suspended reports whether the replica is an idle follower whose raft does not run.
func (i Inspector) Suspended() bool {
	in := i.p.current()
	return in != nil && in.raft.Suspended()
}

// Transport returns the transport of the running raft instance.
func (i Inspector) Transport() *raftgroup.Transport { return i.p.current().transport }

// OnProbation reports whether the end of the log is in doubt.
func (i Inspector) OnProbation() bool { return i.p.probation.doubtTerm() != 0 }

// WithholdsVotes reports whether the replica grants no votes.
func (i Inspector) WithholdsVotes() bool { return i.p.probation.withholds() }

// TrimProposed reports whether retention has ever proposed a trim.
func (i Inspector) TrimProposed() bool { return i.p.retention.lastTrim.Load() != nil }

// SnapshotIndex returns the last index of the latest snapshot transfer that succeeded, 0 for none.
func (i Inspector) SnapshotIndex() uint64 {
	p := i.p
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.snapshot.job == nil || !p.snapshot.job.finished || p.snapshot.job.err != nil {
		return 0
	}
	return uint64(p.snapshot.job.request.Index)
}

// Acknowledged returns the last entry that every member holds, and the member that holds least.
func (i Inspector) Acknowledged(term segment.Term) (segment.Index, raft.ServerID) {
	return i.p.acknowledged(term)
}

// Propose proposes an internal entry.
func (i Inspector) Propose(ctx context.Context, term segment.Term, frame []byte) *Proposal {
	return i.p.proposeInternal(ctx, term, frame)
}

// MarkStaging makes the replica believe that a snapshot transfer has left files.
func (i Inspector) MarkStaging() { i.p.snapshot.dirExists.Store(true) }

// Poisoned returns a function that reports whether an append has failed in the raft instance that
// runs now, and whether that instance then asked another replica to campaign.
func (i Inspector) Poisoned() func() (failed, handedOver bool) {
	in := i.p.current()
	return func() (bool, bool) {
		failed := in.failure.Load() != nil
		return failed, failed && in.electSuccessor != nil
	}
}
