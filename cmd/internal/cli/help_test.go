package cli

import (
	"bytes"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

// TestHelpFits holds every command to the width of the terminal, and to losing no word on the way.
func TestHelpFits(t *testing.T) {
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	for _, width := range []int{80, 120} {
		a := &app{Environment: Environment{Columns: width}}
		for _, c := range allCommands(newRootCmd(a)) {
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

func TestHelpWidth(t *testing.T) {
	for _, test := range []struct {
		variable       string
		terminal, want int
	}{{"", 0, 80}, {"", 100, 100}, {"60", 100, 60}, {"wide", 100, 100}, {"-1", 0, 80}, {"1", 0, 40}, {"", 300, 120}} {
		a := &app{Environment: Environment{Columns: test.terminal, Environ: []string{"COLUMNS=" + test.variable}}}
		if got := a.helpWidth(); got != test.want {
			t.Errorf("%+v: got %d", test, got)
		}
	}
}

func TestCommandOfNoGroupIsShown(t *testing.T) {
	root := newRootCmd(&app{})
	root.AddCommand(&cobra.Command{Use: "novel", Short: "Do something new", RunE: runGroup})
	var out strings.Builder
	root.SetOut(&out)
	check(t, root.Help())
	if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), "Other commands: novel Do something new Flags:") {
		t.Errorf("the help is:\n%s", &out)
	}
}

func TestCount(t *testing.T) {
	got := strings.Join([]string{count(1, "entry"), count(2, "entry"), count(0, "key"), count(int64(3), "batch"), count(2, "address"), count(2, "epoch")}, ", ")
	if want := "1 entry, 2 entries, 0 keys, 3 batches, 2 addresses, 2 epochs"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
