package routing

import (
	"testing"
	"time"

	"github.com/millrace/millrace/segment"
)

// Only the first responses wait, for the time of an election. The wait starts again if the partition
// had a leader in between.
func TestLeaderlessPartitionIsNotAwaitedForLong(t *testing.T) {
	var v leaderWaiter
	s, begin := PartitionID{Partition: 3}, time.Now()
	for _, step := range []struct {
		after     time.Duration
		hasLeader bool
		last      segment.Term
		left      time.Duration
	}{
		{0, true, 4, 0},
		{time.Minute, false, 4, LeaderWait},
		{time.Minute + LeaderWait/4, false, 4, 3 * LeaderWait / 4},
		{2 * time.Minute, false, 4, 0},
		{3 * time.Minute, true, 4, 0}, // the same one can be reached again
		{3*time.Minute + 1, false, 4, LeaderWait},
		{4 * time.Minute, false, 4, 0},
		{5 * time.Minute, false, 5, LeaderWait}, // no request saw the leader in between
		{6 * time.Minute, false, 5, 0},
	} {
		if left := v.left(s, step.hasLeader, step.last, begin.Add(step.after)); left != step.left {
			t.Errorf("after %s: waits %s, not %s", step.after, left, step.left)
		}
	}
}
