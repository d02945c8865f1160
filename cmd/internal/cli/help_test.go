package cli

import (
	"bytes"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// TestHelpFits holds every command to the width of the terminal, and to losing no word on the way.
func TestHelpFits(t *testing.T) {
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	for _, width := range []int{80, 120} {
		a := &app.App{Environment: app.Environment{Columns: width}}
		for _, c := range app.AllCommands(newRootCmd(a)) {
			var out bytes.Buffer
			c.SetOut(&out)
			c.InitDefaultHelpFlag()
			c.HelpFunc()(c, nil)
			for line := range strings.SplitSeq(out.String(), "\n") {
				if utf8.RuneCountInString(line) > width || strings.HasSuffix(line, " ") {
					t.Errorf("%s at %d columns; shorten what cannot be broken:\n%q", c.CommandPath(), width, line)
				}
			}
			if !strings.Contains(strings.ReplaceAll(words(out.String()), ` \ `, " "), strings.ReplaceAll(words(c.Long), ` \ `, " ")) {
				t.Errorf("%s at %d columns has not all words of its description:\n%s", c.CommandPath(), width, &out)
			}
		}
	}
}

func TestCommandOfNoGroupIsShown(t *testing.T) {
	root := newRootCmd(&app.App{})
	root.AddCommand(&cobra.Command{Use: "novel", Short: "Do something new", RunE: app.RunGroup})
	var out strings.Builder
	root.SetOut(&out)
	check(t, root.Help())
	if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), "Other commands: novel Do something new Flags:") {
		t.Errorf("the help is:\n%s", &out)
	}
}
