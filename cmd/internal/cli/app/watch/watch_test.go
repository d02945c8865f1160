package watch

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

func TestAWatchFitsTheTerminal(t *testing.T) {
	w := AddFlags(&app.App{Command: "millrace look"}, &cobra.Command{})
	w.rounds = 1
	r := &round{}
	r.out.WriteString("a line that is wider than the terminal\n" + strings.Repeat("row\n", 10))
	r.err.WriteString("note: seen\n")
	got := strings.ReplaceAll(w.screen(r, 20, 9), "\x1b[2K", "|")
	want := "\x1b[H|00:00:00  every 2s:…\n|\n|a line that is wider\n| than the terminal\n|row\n|row\n|… and 8 more lines\n|note: seen\n\x1b[J"
	if got != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
