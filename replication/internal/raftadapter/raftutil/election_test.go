package raftutil

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/raftadapter/progress"
)

// TestLongestFirst: a successor that lacks an entry gets no vote from replicas that have it.
func TestLongestFirst(t *testing.T) {
	ids := []raft.ServerID{"unknown", "short", "long", "longer", "as long"}
	Rank(nil).LongestFirst(ids, map[raft.ServerID]progress.Match{"short": {Index: 5}, "long": {Index: 7}, "longer": {Index: 9}, "as long": {Index: 7}})
	if want := []raft.ServerID{"longer", "long", "as long", "short", "unknown"}; !slices.Equal(ids, want) {
		t.Errorf("asked in the order %v, want %v", ids, want)
	}
}
