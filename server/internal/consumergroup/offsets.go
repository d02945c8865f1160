package consumergroup

import (
	"iter"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/server/internal/wire"
)

// Committer is the sender of an OffsetCommit or a TxnOffsetCommit that names a member.
type Committer struct {
	Member        string
	Epoch         int32
	Transactional bool
	// Old says that the request is an OffsetCommit below version 9, which has no member epochs.
	Old bool
}

// CheckCommit returns the error code for a commit of the partitions, which it takes as topic names
// and numbers. The member's epoch is good for any partition. An earlier epoch is good for those that
// the member has held since then (KIP-1251), or else a heartbeat that overtakes a commit would fail
// it, and abort its transaction.
func (g *Group) CheckCommit(who Committer, partitions iter.Seq2[string, int32]) int16 {
	m := g.members[who.Member]
	switch {
	case m == nil:
		return kerr.UnknownMemberID.Code
	case who.Old && m.classic == nil:
		return kerr.UnsupportedVersion.Code
	case who.Epoch == m.epoch, who.Epoch < m.epoch && g.heldSince(m, who.Epoch, partitions):
		return 0
	case who.Transactional:
		return kerr.IllegalGeneration.Code
	}
	return m.staleCode()
}

// heldSince reports whether a member holds all the partitions, and has since an epoch.
func (g *Group) heldSince(m *member, epoch int32, partitions iter.Seq2[string, int32]) bool {
	topics := g.cfg.Topics()
	for name, number := range partitions {
		t, _ := topics.Named(name)
		e, held := m.assigned.find(partition{t.ID, number})
		if !held {
			e, held = m.revoked.find(partition{t.ID, number})
		}
		if !held || epoch < e.epoch {
			return false
		}
	}
	return true
}

// CheckFetch returns the error code for an OffsetFetch. One without a member and an epoch is from an
// administrator or an older client, and passes.
func (g *Group) CheckFetch(member *string, epoch int32) int16 {
	if member == nil && epoch < 0 {
		return 0
	}
	switch m := g.members[wire.Text(member)]; {
	case m == nil:
		return kerr.UnknownMemberID.Code
	case epoch != m.epoch:
		return m.staleCode()
	}
	return 0
}

// staleCode returns the code for a wrong epoch that the member's protocol knows.
func (m *member) staleCode() int16 {
	if m.classic != nil {
		return kerr.IllegalGeneration.Code
	}
	return kerr.StaleMemberEpoch.Code
}
