package erasure

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
)

func TestTheArchiveHasTheWorstStateOfAnyBroker(t *testing.T) {
	now := time.Date(2027, time.January, 10, 12, 0, 0, 0, time.UTC)
	clean := &tags.ErasureArchive{}
	pending := &tags.ErasureArchive{Pending: "it waits"}
	expiring := &tags.ErasureArchive{ExpiresBy: now.Add(90 * time.Second)}
	overdue := &tags.ErasureArchive{ExpiresBy: now.Add(-90 * time.Second)}

	type states = []*tags.ErasureArchive
	for _, c := range []struct {
		states   states
		progress Progress
		words    string
	}{
		{states{nil, clean}, Clean, "clean"},
		{states{clean, expiring, overdue}, Expiring, "new points are clean; older ones expire by 2027-01-10 12:02 UTC"},
		{states{overdue}, Expiring, "new points are clean; older ones should have expired by 2027-01-10 11:59 UTC; see: millrace archive status"},
		{states{expiring, pending, clean}, Pending, "not clean: it waits"},
	} {
		want := []Holder{{Name: "archive", Progress: c.progress, State: c.words}}
		if got := archiveHolders(c.states, now); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}

	if got := archiveHolders(states{nil, nil}, now); got != nil {
		t.Errorf("without an archive, got %v", got)
	}
}
