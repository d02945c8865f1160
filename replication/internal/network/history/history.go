// Package history tells whether brokers remember the same past of their disks. It has no I/O.
//
// Each disk has a start counter, which rises at each start and while records are written. On one
// disk, each value of the counter belongs to one process. A copy of the disk counts on from where it
// was taken, and so gives the same values to another process. Brokers remember which process they
// saw at which values, and compare that whenever they meet:
//
//	seen = seen.With(history.Run{Disk: disk, Session: session, First: 7, Last: 7})
//	finding := history.Compare(own, theirs)
//
// A broker remembers only what has happened. So missing knowledge can hide a copy, but never makes
// an intact disk look like one.
package history

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/replication/metadata"
)

const (
	// MaxRuns bounds a History.
	MaxRuns = 1024
	// maxRunsPerDisk is how many of a disk's latest runs are remembered, unless MaxRuns allows fewer.
	maxRunsPerDisk = 32
)

// Disk names one incarnation of a broker. Copies of a disk have the same name.
type Disk struct {
	Node        metadata.NodeID
	Incarnation metadata.Incarnation
}

// Run says that one process, named by its session, held a disk's counter from First to Last.
type Run struct {
	Disk
	Session     uint64
	First, Last uint64
}

// contradicts reports whether two runs give the same value of a counter to different processes.
func (r Run) contradicts(other Run) bool {
	if r.Disk != other.Disk || r.Session == other.Session {
		return false
	}
	return r.First <= other.Last && other.First <= r.Last
}

// History is the runs that a broker has seen, ordered by disk and with the latest of each disk first.
// Its methods never change it.
type History []Run

// With returns the history with one more observation. A run of a known session extends that one.
func (h History) With(run Run) History {
	known := slices.IndexFunc(h, func(r Run) bool { return r.Disk == run.Disk && r.Session == run.Session })
	if known >= 0 {
		run.First = min(run.First, h[known].First)
		run.Last = max(run.Last, h[known].Last)
		if run == h[known] {
			return h
		}
	}

	next := slices.Clone(h)
	if known >= 0 {
		next[known] = run
	} else {
		next = append(next, run)
	}
	slices.SortFunc(next, compareRuns)

	for limit := maxRunsPerDisk; ; limit-- {
		next = next.latest(limit)
		if len(next) <= MaxRuns {
			return next
		}
	}
}

func compareRuns(a, b Run) int {
	return cmp.Or(
		cmp.Compare(a.Node, b.Node),
		cmp.Compare(a.Incarnation, b.Incarnation),
		cmp.Compare(b.Last, a.Last),
		cmp.Compare(a.Session, b.Session),
	)
}

// latest returns the history with at most limit runs of each disk.
func (h History) latest(limit int) History {
	var kept History
	count := map[Disk]int{}
	for _, run := range h {
		count[run.Disk]++
		if count[run.Disk] <= limit {
			kept = append(kept, run)
		}
	}
	return kept
}

// Without returns the history without the disks for which gone is true.
func (h History) Without(gone func(Disk) bool) History {
	isGone := func(r Run) bool { return gone(r.Disk) }
	if !slices.ContainsFunc(h, isGone) {
		return h
	}
	return slices.DeleteFunc(slices.Clone(h), isGone)
}

// Contradicts reports whether the history has another process at one of the run's values.
func (h History) Contradicts(run Run) bool {
	return slices.ContainsFunc(h, run.contradicts)
}
