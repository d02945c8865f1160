package history

import (
	"slices"

	"github.com/millrace/millrace/internal/planted"
)

// Registration says which process has last registered a disk in the metadata.
type Registration struct {
	Disk
	Session uint64
}

// Roster is the registered brokers at one point of the metadata. Unlike a History, it is never
// learned from a peer.
type Roster []Registration

// has reports whether the roster lists a disk, with whichever process.
func (r Roster) has(disk Disk) bool {
	return slices.ContainsFunc(r, func(registered Registration) bool { return registered.Disk == disk })
}

// hasForgotten reports whether the sender of the report follows metadata from which the other's joining
// has been lost.
//
// A broker that merely lags does not know a newcomer either. But that newcomer has joined after the
// lagging process registered, and so knows it. If each has a registration that the other lacks, the two
// cannot have read the same log.
func (r Report) hasForgotten(other Report) bool {
	process := Registration{r.Disk, r.Session}
	if !slices.Contains(r.Roster, process) || !other.Roster.has(other.Disk) {
		return false
	}

	knowsEarlierProcess := other.Roster.has(r.Disk) && !slices.Contains(other.Roster, process)
	return knowsEarlierProcess && !r.Roster.has(other.Disk) && !planted.GrowthForgotten
}
