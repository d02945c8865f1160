package postgres

import (
	"strings"
	"testing"
	"time"
)

func TestSilentStreamWarnsOnlyIfItIsBehind(t *testing.T) {
	now := time.Unix(1e9, 0)
	earlier := now.Add(-3 * time.Minute)

	for name, test := range map[string]struct {
		status status
		warns  bool
	}{
		"idle":               {status{awaitedAt: earlier, heardAt: earlier}, false},
		"just fallen behind": {status{awaited: 7, awaitedAt: now, heardAt: earlier}, false},
		"in a backlog":       {status{awaited: 7, awaitedAt: earlier, heardAt: now}, false},
		"frozen":             {status{awaited: 7, awaitedAt: earlier, heardAt: earlier}, true},
	} {
		c := capture{status: test.status}
		all, _ := c.warnings(now)
		warnings := strings.Join(all, "; ")

		if strings.Contains(warnings, "has sent nothing") != test.warns {
			t.Errorf("%s: the warnings are %q", name, warnings)
		}
	}
}
