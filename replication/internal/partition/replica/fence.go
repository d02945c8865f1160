package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// ErrFenced means that the batch was not appended, since its topic is being deleted. A retry succeeds
// if the deletion is given up.
var ErrFenced = errors.New("the topic is being deleted, and takes no records")

// errFencedInFlight replaces the acknowledgement of a batch that is committed behind the fence. The
// archive may have read the log's end before that commit.
var errFencedInFlight = fmt.Errorf("%w: the deletion of the topic has begun", ErrUnknownOutcome)

// fencedOut reports whether a deletion keeps a batch from being acknowledged. Markers pass, since the
// archive waits for open transactions to end.
func (p *Replica) fencedOut(h segment.Header) bool {
	return !h.Attributes.Control() && p.writesEnded()
}

// writesEnded reports whether this node knows that the topic is fenced or deleted.
func (p *Replica) writesEnded() bool {
	if p.config.WritesEnded == nil || planted.NoDeletionFence {
		return false
	}
	return p.config.WritesEnded(p.config.Group.Topic)
}

// admitLeader returns once this replica may take the entries of a new leader: at once without a fence,
// and otherwise when that leader has the fence too, or the fence is lifted. A leader that is cut off
// from the metadata would acknowledge records behind the archive's last point.
func (p *Replica) admitLeader(ctx context.Context, leader metadata.NodeID) error {
	for p.writesEnded() {
		if p.sharesView(ctx, leader) {
			return nil
		}
		if !timeutil.Sleep(ctx, timing.Step) {
			return ctx.Err()
		}
	}
	return nil
}

// sharesView asks a node once whether it has all of this node's metadata.
func (p *Replica) sharesView(ctx context.Context, node metadata.NodeID) bool {
	ctx, cancel := context.WithTimeout(ctx, timing.PeerCall)
	defer cancel()
	return p.config.SharesView(ctx, node)
}
