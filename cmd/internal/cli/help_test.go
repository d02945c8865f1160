package cli

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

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

			rest, hasSummary := strings.CutPrefix(words(out.String()), words(c.Short))
			if !hasSummary || strings.Contains(rest, c.Short+".") {
				t.Errorf("%s at %d columns has not its summary once, at the top:\n%s", c.CommandPath(), width, &out)
			}

			description := strings.TrimPrefix(c.Long, c.Short+".")
			if !strings.Contains(strings.ReplaceAll(rest, ` \ `, " "), strings.ReplaceAll(words(description), ` \ `, " ")) {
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

// helpOf returns what a command prints for -h or --help, at 80 columns.
func helpOf(c *cobra.Command, flag string) string {
	var out strings.Builder
	c.SetOut(&out)
	c.HelpFunc()(c, []string{flag})
	return out.String()
}

// checkShortHelp demands that -h fits 45 lines of 80 columns, and names every flag and subcommand.
func checkShortHelp(t *testing.T, c *cobra.Command) {
	t.Helper()
	help := helpOf(c, "-h")
	lines := strings.Split(strings.TrimSuffix(help, "\n"), "\n")
	isTooWide := func(line string) bool { return utf8.RuneCountInString(line) > 80 }
	if len(lines) > 45 || slices.ContainsFunc(lines, isTooWide) {
		t.Errorf("%s -h does not fit 45 lines of 80 columns:\n%s", c.CommandPath(), help)
	}

	words := strings.Fields(strings.ReplaceAll(help, ",", " "))
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && !slices.Contains(words, "--"+f.Name) {
			t.Errorf("%s -h does not name --%s", c.CommandPath(), f.Name)
		}
	})
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() && !slices.Contains(words, sub.Name()) {
			t.Errorf("%s -h does not name %s", c.CommandPath(), sub.Name())
		}
	}
}

func TestShortHelpFitsAlsoWithMoreFlags(t *testing.T) {
	for _, c := range app.AllCommands(newRootCmd(&app.App{})) {
		checkShortHelp(t, c)

		for i := range 10 {
			c.Flags().String(fmt.Sprintf("added-%d", i), "", strings.Repeat("a long description ", 8))
		}
		checkShortHelp(t, c)
	}
}

func TestHelpBeginsWithUsageAndAnExample(t *testing.T) {
	beginning := regexp.MustCompile(`^(.+\n){1,2}\nUsage:\n(.+\n)+\nExamples:\n(.+\n)*.*millrace `)
	for _, c := range app.AllCommands(newRootCmd(&app.App{})) {
		for _, flag := range []string{"-h", "--help"} {
			help := helpOf(c, flag)
			if !c.Hidden && !beginning.MatchString(help) {
				t.Errorf("%s %s is:\n%s", c.CommandPath(), flag, help)
			}
		}
	}
}

func TestHelpTablesNameWhatExists(t *testing.T) {
	exists := map[string]bool{}
	for _, c := range app.AllCommands(newRootCmd(&app.App{})) {
		exists[c.CommandPath()] = !c.Hidden
		c.LocalFlags().VisitAll(func(f *pflag.Flag) { exists[c.CommandPath()+" --"+f.Name] = !f.Hidden })
	}

	checkTable := func(table map[string]string, separator string) {
		for path, names := range table {
			for name := range strings.FieldsSeq(names) {
				if !exists[path+separator+name] {
					t.Errorf("app/help_table.go names %q, which does not exist", path+separator+name)
				}
			}
		}
	}
	checkTable(app.CommonFlags, " --")
	checkTable(app.ExampleCommands, " ")
}

func TestShortHelpGolden(t *testing.T) {
	golden(t, "short-help.text", run(t, "", "-h"))
	golden(t, "short-help-produce.text", run(t, "", "produce", "-h"))
}

func TestWaysToAskForHelp(t *testing.T) {
	for line, sameAs := range map[string]string{
		"topic":               "topic -h",
		"consume orders -eh":  "consume -h",
		"-h topic":            "topic -h",
		"--help topic list":   "topic list --help",
		"help produce orders": "produce --help",
		"help produce":        "produce --help",
		"produce -h --help":   "produce --help",
		"produce --help=true": "produce --help",
	} {
		got := must(t, "", strings.Fields(line)...)
		if got != must(t, "", strings.Fields(sameAs)...) {
			t.Errorf("%q differs from %q:\n%s", line, sameAs, got)
		}
	}
}

func TestHelpOfAMistypedCommand(t *testing.T) {
	for line, hint := range map[string]string{
		"prodce -h":        `"produce"`,
		"help prodce":      `"produce"`,
		"topic lst --help": `"list"`,
		"help topic lst":   `"list"`,
		"queue create -h":  "millrace apply",
	} {
		t.Run(line, func(t *testing.T) {
			run(t, "", strings.Fields(line)...).expect(t, app.ExitUsage, "unknown command", hint)
		})
	}
}
