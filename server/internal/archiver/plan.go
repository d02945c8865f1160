package archiver

import (
	"github.com/millrace/millrace/internal/archive"
)

// This file decides how a partition's new records get into the archive. Nothing in it does I/O.

// logFacts is what a leader's log says about its entry in the archive.
type logFacts struct {
	start, highWatermark int64
	// lastTerm is the log's term at the entry's last offset, if lastTermKnown.
	lastTerm      uint64
	lastTermKnown bool
	// recovery identifies the partition's last forced recovery, or is 0.
	recovery uint64
}

// diverges reports whether a leader's log may have other records than its entry.
func diverges(e archive.Partition, l logFacts) bool {
	switch {
	case e.End <= l.start:
		// They have no offset in common.
		return false
	case e.End > l.highWatermark:
		// The log has lost records that were archived.
		return true
	case e.Recovery != l.recovery:
		// A forced recovery has chosen a replica that may have lacked some.
		return true
	}

	// Another leader than the entry's may have written the record at its end.
	return l.lastTermKnown && e.Term > 0 && l.lastTerm != e.Term
}
