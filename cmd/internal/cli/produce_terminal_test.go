package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

func TestProduceSaysThatItWaitsForTheTerminal(t *testing.T) {
	t.Parallel()
	b := startOwnBroker(t, t.TempDir())
	b.want("", "topic create t --keyed", app.ExitOK)
	file := filepath.Join(t.TempDir(), "records")
	check(t, os.WriteFile(file, []byte("a\n"), 0o600))

	for _, c := range []struct {
		stdin    any
		line     string
		wantNote bool
	}{
		{terminal("a\n"), "produce t -k ann", true},
		{terminal("a\n"), "produce t -k bob --expect -1", true},
		{terminal(""), "produce t -k ann " + file, false},
		{"a\n", "produce t -k ann", false},
	} {
		o := b.run(c.stdin, c.line)
		wantOutcome(t, o, app.ExitOK, "produced 1 record")

		hasNote := strings.HasPrefix(o.err, `note: type the records for topic "t", and end with Ctrl-`)
		if hasNote != c.wantNote {
			t.Errorf("%s with a %T says:\n%s", c.line, c.stdin, o.err)
		}
	}
}
