package replication

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Partition is this node's replica of one partition. All methods may be called concurrently.
type Partition replica.Replica

func (p *Partition) inner() *replica.Replica { return (*replica.Replica)(p) }

// Confirm returns nil once a majority has confirmed, after the call began, that this replica leads
// in term; otherwise ErrNotLeader. Read first, then confirm, then respond.
func (p *Partition) Confirm(ctx context.Context, term segment.Term) error {
	return p.inner().Confirm(ctx, term)
}

// Copied returns the bytes that the snapshot transfer in progress has received.
func (p *Partition) Copied() int64 { return p.inner().SnapshotBytes() }

// Expedite is for the broker's own use. For the time d, this leader sends entries and commits to
// the follower on a node without delay. It returns about where that follower's log ends, or -1.
func (p *Partition) Expedite(node metadata.NodeID, d time.Duration) segment.Offset {
	return p.inner().Expedite(node, d)
}

// Failed returns why the replica is out of its group, nil while it takes part.
func (p *Partition) Failed() error { return p.inner().Failed() }

// ID identifies the partition in the cluster.
func (p *Partition) ID() GroupID { return p.inner().ID() }

// InSync counts the replicas in sync, zero unless this node leads.
func (p *Partition) InSync(up func(metadata.NodeID) bool) int { return p.inner().InSync(up) }

// Leadership returns this replica's role.
func (p *Partition) Leadership() Leadership { return p.inner().Leadership() }

// Log returns the partition's log. A snapshot transfer replaces it; reads of the old one then fail
// with log.ErrClosed. Only a ready leader's high watermark covers all that was acknowledged.
func (p *Partition) Log() *log.Log { return p.inner().Log() }

// Propose queues a batch for the log, in the order of the calls, and waits for room in the queue
// until ctx ends. The partition owns frame from then on; it must have passed segment.Check.
func (p *Partition) Propose(ctx context.Context, frame []byte, guard Guard) *Proposal {
	return p.inner().Propose(ctx, frame, guard)
}

// Readable reports whether the replica takes part in its group and is not on probation.
func (p *Partition) Readable() bool { return p.inner().Readable() }

// ProposeRoll has all replicas seal their active segment, if this one leads in term and its queue has
// room. It does not wait for the outcome.
func (p *Partition) ProposeRoll(term segment.Term) {
	p.inner().ProposeHorizon(term, segment.Horizon{Roll: true})
}

// Running reports whether [Host.Partition] still returns this replica, and it has not failed. It is
// much cheaper than that lookup.
func (p *Partition) Running() bool { return p.inner().Running() }

// Topic returns the name of the topic.
func (p *Partition) Topic() string { return p.inner().Topic() }

// Trim moves the log start to an offset at or below the high watermark, on all replicas, and
// returns the new log start. Its errors are those of a proposal.
func (p *Partition) Trim(ctx context.Context, start segment.Offset) (segment.Offset, error) {
	return p.inner().Trim(ctx, start)
}

// Leadership is a replica's role.
type Leadership = replica.Leadership

// Proposal is a batch on its way into the log. It resolves exactly once.
type Proposal = replica.Proposal

// Guard is what must still hold when a batch is appended.
type Guard = replica.Guard

// AppendCheck is the type of Guard.Check.
type AppendCheck = replica.AppendCheck

// Result says where an accepted batch went.
type Result = replica.Result

// VoidError is a definite rejection that was decided at the end of the log.
type VoidError = replica.VoidError

// Refusal identifies a rejected batch of an idempotent producer.
type Refusal = replica.Refusal

// RefusalOf returns the Refusal for a batch; false if its producer is not idempotent.
func RefusalOf(h segment.Header) (Refusal, bool) { return replica.RefusalOf(h) }

// TrimEffect is for the broker's own use. It says what a log start means for this replica's segments.
func (p *Partition) TrimEffect(start segment.Offset) tags.TrimEffect {
	return p.inner().TrimEffect(start)
}
