package history

import (
	"fmt"
	"math"

	"github.com/millrace/millrace/replication/metadata"
)

// Report is what a process tells another about itself and its past.
type Report struct {
	// Disk and Session name the process, and First is the counter's value at its start.
	Disk    Disk
	Session uint64
	First   uint64
	// Seen has the runs that the cluster has registered, as far as the process knows them.
	Seen History
	// Roster is of the latest metadata that has had this disk. It is empty until the disk has joined.
	Roster Roster
}

// claim returns the values that the process takes for its own: all from its start on.
func (r Report) claim() Run {
	return Run{Disk: r.Disk, Session: r.Session, First: r.First, Last: math.MaxUint64}
}

// Outcome is how the reports of two processes fit together.
type Outcome int

const (
	// Agree means that both can be true.
	Agree Outcome = iota
	// OwnIsOld means that the peer saw the own disk at a later point than it is at now.
	OwnIsOld
	// PeerIsOld is the reverse of OwnIsOld.
	PeerIsOld
	// Forked means that a disk and a copy of it have both been used, and that each side saw one.
	Forked
	// OwnIsForgotten means that the peer's metadata has gone on from before the own disk joined.
	OwnIsForgotten
	// PeerIsForgotten is the reverse of OwnIsForgotten.
	PeerIsForgotten
)

// Finding is the result of Compare.
type Finding struct {
	Outcome Outcome
	// Node has the disk that the two disagree about. It may be a third broker.
	Node metadata.NodeID
}

// Compare checks the report of a peer against the own one. The peer comes to the same result, with
// the sides exchanged.
func Compare(own, theirs Report) Finding {
	for _, run := range own.Seen {
		if theirs.Seen.Contradicts(run) {
			return Finding{Forked, run.Node}
		}
	}

	if theirs.Seen.Contradicts(own.claim()) {
		return Finding{OwnIsOld, own.Disk.Node}
	}
	if own.Seen.Contradicts(theirs.claim()) {
		return Finding{PeerIsOld, theirs.Disk.Node}
	}

	if theirs.hasForgotten(own) {
		return Finding{OwnIsForgotten, own.Disk.Node}
	}
	if own.hasForgotten(theirs) {
		return Finding{PeerIsForgotten, theirs.Disk.Node}
	}
	return Finding{Outcome: Agree}
}

// String describes the finding in words that hold on both sides.
func (f Finding) String() string {
	switch f.Outcome {
	case Agree:
		return "the histories agree"
	case Forked:
		return fmt.Sprintf("the two brokers have different histories: the disk of node %d and a copy of it have both been used", f.Node)
	case OwnIsForgotten, PeerIsForgotten:
		return fmt.Sprintf("the two brokers have different histories: the metadata was restored or recovered from before node %d joined", f.Node)
	}
	return fmt.Sprintf("the disk of node %d is an old copy", f.Node)
}
