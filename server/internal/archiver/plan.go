package archiver

import (
	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// diverges reports whether a leader's log may have other records than its archive, as after a forced
// recovery.
func diverges(entry archive.Partition, l *log.Log, p metadata.Partition) bool {
	end := segment.Offset(entry.End)
	if end <= l.StartOffset() {
		return false
	}
	term, known := l.TermAt(end - 1)
	return end > l.HighWatermark() || entry.Recovery != recoveryOf(p) || known && entry.Term > 0 && uint64(term) != entry.Term
}

func recoveryOf(p metadata.Partition) uint64 {
	if p.Recovery == nil {
		return 0
	}
	return p.Recovery.Ended
}
