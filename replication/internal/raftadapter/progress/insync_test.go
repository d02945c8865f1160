package progress

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/segment"
)

// The leader of these tests has entries up to last, of which those up to commit are committed.
const commit, last segment.Index = 90, 100

var now = time.Unix(1_000_000, 0)

// usesInSync returns the uses for which a follower is in sync.
func usesInSync(p *Progress, commit, last segment.Index) (uses []string) {
	m := p.Match()
	for _, rule := range []struct {
		use    string
		inSync bool
	}{
		{"clients", m.InSyncForClients(now)},
		{"commits", m.InSyncForCommits(commit, last, now)},
		{"membership", m.InSyncForMembership(commit, now)},
		{"metadata", m.InSyncForMetadata(commit)},
		{"handover", m.InSyncForHandover(last)},
		{"idling", p.InSyncForIdling(commit, last)},
	} {
		if rule.inSync {
			uses = append(uses, rule.use)
		}
	}
	return uses
}

func TestInSync(t *testing.T) {
	cases := map[string]struct {
		state         State
		index, knows  segment.Index // what it holds, and the commit index that it has heard
		silent, lags  time.Duration // since it last responded, and since it was caught up
		wantInSyncFor []string
	}{
		"has and knows everything": {
			state: Replicating, index: last, knows: commit,
			wantInSyncFor: []string{"clients", "commits", "membership", "metadata", "handover", "idling"},
		},
		"has not heard the commit index": {
			state: Replicating, index: last, knows: commit - 1,
			wantInSyncFor: []string{"clients", "commits", "membership", "metadata", "handover"},
		},
		"has everything, and is long silent": {
			state: Replicating, index: last, knows: commit, silent: InSyncLag, lags: InSyncLag,
			wantInSyncFor: []string{"commits", "metadata", "handover", "idling"},
		},
		"had everything, and is away": {
			state: Away, index: last, knows: commit,
			wantInSyncFor: []string{"commits", "metadata", "handover"},
		},
		"lacks only uncommitted entries": {
			state: Replicating, index: commit, knows: commit, silent: AckTimeout - 1, lags: memberLag,
			wantInSyncFor: []string{"clients", "commits", "membership", "metadata"},
		},
		"lacks only uncommitted entries, and is slow to respond": {
			state: Replicating, index: last - 1, knows: commit, silent: AckTimeout, lags: AckTimeout,
			wantInSyncFor: []string{"clients", "membership", "metadata"},
		},
		"lacks a committed entry for a moment": {
			state: Replicating, index: commit - 1, lags: memberLag - 1,
			wantInSyncFor: []string{"clients", "membership"},
		},
		"lacks a committed entry for longer": {
			state: Replicating, index: commit - 1, lags: memberLag,
			wantInSyncFor: []string{"clients"},
		},
		"has lagged for almost too long": {
			state: Replicating, index: 1, lags: InSyncLag - 1,
			wantInSyncFor: []string{"clients"},
		},
		"has lagged for too long": {
			state: Replicating, index: 1, lags: InSyncLag,
		},
	}

	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			match := Match{State: c.state, Index: c.index, At: now.Add(-c.silent), CaughtUpAt: now.Add(-c.lags)}
			got := usesInSync(&Progress{match: match, commit: c.knows}, commit, last)
			if !slices.Equal(got, c.wantInSyncFor) {
				t.Errorf("in sync for %v, want %v", got, c.wantInSyncFor)
			}
		})
	}
}

// A leader's commit index is 0 after a start, which a follower without a match must not seem to reach.
func TestProbingFollowerIsInSyncForNothing(t *testing.T) {
	for _, commit := range []segment.Index{0, commit} {
		if got := usesInSync(&Progress{}, commit, last); got != nil {
			t.Errorf("at the commit index %d it is in sync for %v", commit, got)
		}
	}
}
