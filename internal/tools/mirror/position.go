package mirror

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/erasure"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// A source's default retention keeps records and tombstones for its groups. So a mirror commits the ends of
// its copies to a group there. It never reads them back, and writes nothing to a source that would not wait.

// positionGroup returns the name of that group.
func (s *survey) positionGroup() string { return transfer.MirrorGroupPrefix + s.target.ID }

// commitPosition tells the source how far its topics are copied, and how far the copies have erased.
func (m *Mirror) commitPosition(ctx context.Context, s *survey, marks map[string]erasure.CopyMark) error {
	waits, err := m.source.WaitsForGroups(ctx)
	if err != nil || !waits {
		return err
	}

	ends, err := m.target.Offsets(ctx, ops.HighWatermark, partitionsOf(s.in(Copy), (*Topic).all)...)
	if err != nil || len(ends) == 0 {
		return err
	}

	var offsets kadm.Offsets
	for p, end := range ends {
		offsets.Add(kadm.Offset{Topic: p.Topic, Partition: p.Index, At: end, LeaderEpoch: -1, Metadata: marks[p.Topic].String()})
	}

	// One attempt is enough, since the next survey commits again. More would hold up the groups' offsets.
	ctx, cancel := context.WithTimeout(ctx, m.source.Timeout)
	defer cancel()
	err = kadm.NewClient(m.source.Kgo()).CommitAllOffsets(ctx, s.positionGroup(), offsets)
	return transfer.Rejection(err, "")
}

// syncPosition commits the position, and tells the user once if the source denies that.
func (r *Runner) syncPosition(ctx context.Context) {
	err := r.m.commitPosition(ctx, r.survey, r.marks)
	isDenied := errors.Is(err, client.ErrDenied)
	if err == nil || isDenied {
		r.committedMarks = r.marks
	}

	if isDenied && !r.positionDenied {
		r.m.notef("the source's default retention does not wait for this mirror, and its erasures do not name the copies: allow its user Read on the groups %s*", transfer.MirrorGroupPrefix)
	}
	r.positionDenied = r.positionDenied || isDenied
}

// deletePosition ends the source's wait for topics that are promoted.
func (m *Mirror) deletePosition(ctx context.Context, s *survey, promoted []*Topic) {
	if waits, _ := m.source.WaitsForGroups(ctx); waits {
		// After a failure the source waits as for any abandoned group, and its health says so.
		_ = m.source.DeleteCommits(ctx, s.positionGroup(), false, partitionsOf(promoted, (*Topic).all))
	}
}
