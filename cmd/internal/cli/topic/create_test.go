package topic

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/cmd/internal/cli/app"
)

func TestCreatingStopsWhenTimeIsOver(t *testing.T) {
	var stdout, stderr strings.Builder
	a := &app.App{Environment: app.Environment{Out: &stdout, Err: &stderr}, Brokers: millracetest.Start(t).Addrs(), Format: "json"}
	c, err := a.Open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	over, cancel := context.WithDeadline(t.Context(), time.Time{})
	defer cancel()
	o := topicCreateOptions{app: a}
	// No broker takes these names, so nothing is left behind if a request gets out all the same.
	code := a.Report(t.Context(), o.run(over, c.Admin(), []string{"late/1", "late/2", "late/3"}))
	if said := stderr.String(); code != app.ExitUnreachable || !strings.Contains(said, "2 more topics were not tried") || strings.Contains(said, "late/2") {
		t.Errorf("exit %d: %s", code, said)
	}
	var out struct{ Topics []topicCreateResult }
	if err := json.Unmarshal([]byte(stdout.String()), &out); err != nil || len(out.Topics) != 3 || out.Topics[2].Error == "" {
		t.Errorf("%v: %s", err, &stdout)
	}
}
