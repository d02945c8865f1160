package replica

import (
	"slices"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// A trim leaves the segments that some member has not acknowledged, which spares that member a
// snapshot. Nothing else depends on them: their entries are committed, and no consumer can read
// them. So each broker keeps them only while its own volume has room, and needs no other's consent
// to delete them. That covers a member that is down or slow, and volumes of different sizes.

// KeepsTrimmed reports whether the log has segments below its start that are kept for a member.
func (p *Replica) KeepsTrimmed() bool {
	l := p.Log()
	return l.Trimmable(l.Applied())
}

// mustDeleteTrimmed reports whether the volume, as last measured, needs the space of such segments.
func (p *Replica) mustDeleteTrimmed() bool {
	if planted.SpaceHeldForAbsent {
		return false
	}
	return p.config.Space.Last().Short && p.KeepsTrimmed()
}

// Reclaim deletes the segments that trims have released. On a volume that is short of space it
// deletes all segments below the log start. Its errors are those of log.Log.Reclaim.
func (p *Replica) Reclaim() error {
	l := p.Log()
	if p.KeepsTrimmed() {
		p.config.Space.Refresh()
	}
	if !p.mustDeleteTrimmed() {
		return l.Reclaim()
	}

	trim := segment.Trim{Start: l.StartOffset(), Through: l.Applied()}
	if err := l.TrimAhead(trim); err != nil {
		return err
	}

	// The member now needs a snapshot from this leader, so the followers need not keep them either.
	if role := p.Leadership(); role.Ready {
		p.tryPropose(role.Term, segment.EncodeTrim(0, trim))
	}
	return l.Reclaim()
}

// Reclaimed reports whether Reclaim has nothing left to delete. It does not wait for the disk.
func (p *Replica) Reclaimed() bool { return !p.mustDeleteTrimmed() && p.Log().Reclaimed() }

// TrimEffect says what a log start means for this replica's segments.
func (p *Replica) TrimEffect(start segment.Offset) tags.TrimEffect {
	extent := p.Log().ExtentBelow(start)
	effect := tags.TrimEffect{
		Bytes: extent.Bytes, ActiveBytes: extent.ActiveBytes, SplitBytes: extent.SplitBytes, SplitEnd: int64(extent.SplitEnd),
		Short: p.config.Space.Last().Short,
	}
	if node, waits := p.lagsBehind(extent.LastIndex); waits {
		effect.WaitsFor = new(int32(node))
	}
	return effect
}

// lagsBehind returns a broker for which this leader would keep the entries up to an index. One that
// is in sync does not count, since Trim waits for its acknowledgement.
func (p *Replica) lagsBehind(index segment.Index) (metadata.NodeID, bool) {
	role := p.Leadership()
	if !role.Ready {
		return 0, false
	}
	through, slowest := p.acknowledged(role.Term)
	if through >= index {
		return 0, false
	}

	node, _, err := raftgroup.ParseServerID(slowest)
	if err != nil {
		// The leader is alone, and has not committed the last entries yet.
		return 0, false
	}
	return node, !slices.Contains(p.InSyncNodes(p.config.Up), node)
}

// AnyMemberLow reports whether the volume of some replica of the partition is down to its reserve.
func (p *Replica) AnyMemberLow() bool {
	return slices.ContainsFunc(p.Assignment(), func(r metadata.Replica) bool { return p.config.Space.Low(r.Node) })
}
