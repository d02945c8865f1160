package progress

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// TestProgress: a line a second, with an estimate once there is one, and none between. What
// stands still has no estimate.
func TestProgress(t *testing.T) {
	var err strings.Builder
	now := time.Unix(1000, 0)
	a := &app.App{Environment: app.Environment{Err: &err, Now: func() time.Time { return now }}, Format: "text"}
	p := New(a, "drain broker 2", "left")
	for _, left := range []int{100, 100, 100, 80, 80, 60} {
		p.Left(left)
		now = now.Add(500 * time.Millisecond)
	}
	want := "drain broker 2: 100 partitions left\ndrain broker 2: 80 partitions left, about 8s more\n"
	if err.String() != want {
		t.Errorf("%q, want %q", err.String(), want)
	}
	for range 21 {
		p.Left(60)
		now = now.Add(500 * time.Millisecond)
	}
	want += "drain broker 2: 60 partitions left, about 5s more\ndrain broker 2: 60 partitions left, the same for 10s\n"
	if err.String() != want {
		t.Errorf("%q, want %q", err.String(), want)
	}
	a.Format = "json"
	now = now.Add(time.Minute)
	p.Left(1)
	if err.String() != want {
		t.Errorf("where errors are JSON: %q", err.String())
	}
}
