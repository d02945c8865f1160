package erasure

import (
	"cmp"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// archiveHolders returns the archive in the worst state that any broker has given, or nothing if none knows of
// one. A broker without an archive has given nil.
func archiveHolders(states []*tags.ErasureArchive, now time.Time) []Holder {
	var worst *tags.ErasureArchive
	for _, state := range states {
		if state == nil {
			continue
		}

		worst = cmp.Or(worst, new(*state))
		worst.Pending = cmp.Or(worst.Pending, state.Pending)
		if state.ExpiresBy.After(worst.ExpiresBy) {
			worst.ExpiresBy = state.ExpiresBy
		}
	}
	if worst == nil {
		return nil
	}

	progress, state := describeArchive(*worst, now)
	return []Holder{{Name: "archive", Progress: progress, State: state}}
}

// describeArchive returns the archive's progress, and its state in words.
func describeArchive(archive tags.ErasureArchive, now time.Time) (Progress, string) {
	switch {
	case archive.Pending != "":
		return Pending, "not clean: " + archive.Pending
	case archive.ExpiresBy.IsZero():
		return Clean, "clean"
	}

	deadline := archive.ExpiresBy.Truncate(time.Minute).Add(time.Minute)
	date := deadline.UTC().Format("2006-01-02 15:04 UTC")
	if now.After(deadline) {
		return Expiring, "new points are clean; older ones should have expired by " + date + "; see: millrace archive status"
	}
	return Expiring, "new points are clean; older ones expire by " + date
}
