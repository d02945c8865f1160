package lag

import (
	"sync"

	"github.com/millrace/millrace/replication"
)

// Arrivals notices new records in the partitions in which a group has a member and no commit. Such a
// member may have begun at the end, and then has nothing to commit until a record arrives. Only from
// then on is its lag a reason for an alarm. It is safe for concurrent use.
type Arrivals struct {
	mu        sync.Mutex
	firstEnds map[groupPartition]int64 // where each log ended when it was first observed; guarded by mu
}

type groupPartition struct {
	group string
	replication.Position
}

// Observe takes the counted lags of all groups, and forgets the partitions that are not among them.
func (a *Arrivals) Observe(groups ...[]Lag) {
	a.mu.Lock()
	defer a.mu.Unlock()

	firstEnds := map[groupPartition]int64{}
	for l := range each(groups) {
		key := groupPartition{l.group, l.Position()}
		end, seenBefore := a.firstEnds[key]
		switch {
		case seenBefore:
			firstEnds[key] = end
		case l.Committed < 0 && l.Records >= 0:
			firstEnds[key] = l.end
		}
	}
	a.firstEnds = firstEnds
}

// IsCertain reports whether a partition has a commit, or has had a new record since it was first observed.
func (a *Arrivals) IsCertain(l Lag) bool {
	if l.Committed >= 0 {
		return true
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	end, seenBefore := a.firstEnds[groupPartition{l.group, l.Position()}]
	return seenBefore && l.end > end
}
