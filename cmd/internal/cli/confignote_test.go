package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

func TestWhatIsInForceIsShown(t *testing.T) {
	run(t, "", "topic", "create", "in-force", "-c", "min.insync.replicas=2", "-c", "preallocate=true").
		expect(t, app.ExitOK, "min.insync.replicas=2 is stored, but 1 is in force", "preallocate=true is stored, but has no effect")
	defer must(t, "", "topic", "delete", "in-force", "-y")
	for line, patterns := range map[string][]string{
		"topic describe in-force":               {`min.insync.replicas +2 +topic +1 is in force\n`, `preallocate +true +topic +no effect\n`, `keys at their default`},
		"topic describe in-force --all":         {`segment.index.bytes +\d+ +no effect\n`},
		"topic describe in-force --format json": {`"min.insync.replicas": "2"`, `"in_force": {\s+"min.insync.replicas": "1"`, `segment.index.bytes`},
		"cluster config list --all":             {`ssl.protocol .* only the default\n`},
		"cluster config get log.preallocate":    {`log.preallocate .* no effect\n`},
	} {
		printed := must(t, "", strings.Fields(line)...)
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).MatchString(printed) {
				t.Errorf("%s: no %s in:\n%s", line, pattern, printed)
			}
		}
	}
	if printed := must(t, "", "cluster", "config", "list"); strings.Contains(printed, "ssl.protocol") || strings.Contains(printed, "log.preallocate") {
		t.Errorf("keys without effect are listed:\n%s", printed)
	}
}

func TestBrokerKeysFitATerminal(t *testing.T) {
	for line := range strings.Lines(must(t, "", "cluster", "config", "list")) {
		line = strings.TrimSuffix(line, "\n")
		if len(line) > 80 && strings.Contains(line, "   ") {
			t.Errorf("padded to %d columns: %s", len(line), line)
		}
	}
}
