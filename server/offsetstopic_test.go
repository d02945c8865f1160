package server

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Why there are no groups stands in the log, and does not fill it.
func TestGroupsWithoutTopicAreLogged(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{"offsets.topic.replication.factor": "3"})
	var log bytes.Buffer
	n.logger = slog.New(slog.NewTextHandler(&log, nil))
	now := time.Unix(1_000_000, 0)
	n.now = func() time.Time { return now }
	ask := func() {
		t.Helper()
		if _, failure := coordinatorOf(t.Context(), n.node, unconnectedClient(), groupCoordinator, "g"); failure == nil || failure.code != kerr.CoordinatorNotAvailable.Code {
			t.Fatalf("%v", failure)
		}
	}
	for want := range 3 {
		for range 5 {
			ask()
		}
		got := strings.Count(log.String(), "level=WARN")
		if got != want+1 || !strings.Contains(log.String(), "replication factor of 3 cannot be reached") {
			t.Errorf("%d warnings, want %d:\n%s", got, want+1, log.String())
		}
		now = now.Add(offsetsWarning)
	}
	log.Reset()
	if n.creating.warn(n.node, fail(kerr.LeaderNotAvailable, "")); log.Len() > 0 {
		t.Errorf("another broker was faster, and that is warned of: %s", log.String())
	}
}
