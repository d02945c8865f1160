package app

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/millrace/millrace/cmd/internal/cli/app/helptext"
)

// The bounds of -h. Its lines are counted at the usual width, so every terminal shows the same words.
const (
	shortHelpLines    = 45
	shortHelpExamples = 4
)

// asksForShortHelp reports whether help was asked for with -h. For cobra that is the same flag as
// --help, so only the command line tells them apart. The command "help" passes no command line.
func asksForShortHelp(commandLine []string) bool {
	isLongFlag := func(arg string) bool { return arg == "--help" || strings.HasPrefix(arg, "--help=") }
	return len(commandLine) > 0 && !slices.ContainsFunc(commandLine, isLongFlag)
}

// shortHelp returns the page of -h. It names every command and flag, and describes the common ones.
func (a *App) shortHelp(c *cobra.Command) helpPage {
	examples := examplesOf(c)
	page := helpPage{
		command:     c,
		examples:    examples[:min(len(examples), shortHelpExamples)],
		commands:    a.commandLists(c),
		flags:       commonFirst(flagsTitle, c.LocalFlags(), CommonFlags[c.CommandPath()]),
		globalFlags: commonFirst(globalFlagsTitle, withoutLogin(c.InheritedFlags()), commonGlobalFlags),
		footer:      []string{fmt.Sprintf(`Use "%s --help" for the full help.`, c.CommandPath())},
	}
	if !a.takesProfile(c) {
		// The command asks no cluster, so the address of one is of no use to it.
		page.globalFlags.Described = 0
	}

	page.shorten()
	return page
}

// shorten turns rows into bare names, from the bottom of the page up, until the page fits.
func (p helpPage) shorten() {
	lists := slices.Concat(p.commands, []*helptext.List{p.flags, p.globalFlags})
	for _, list := range slices.Backward(lists) {
		for list.Described > 0 && p.lines() > shortHelpLines {
			list.Described--
		}
	}
}

func (p helpPage) lines() int { return 1 + strings.Count(p.layout(usualHelp), "\n") }

// commonFirst returns a list that describes the common flags, and then names the others. If none is
// given as common, it describes all.
func commonFirst(title string, set *pflag.FlagSet, commonNames string) *helptext.List {
	var common []*pflag.Flag
	for name := range strings.FieldsSeq(commonNames) {
		if f := set.Lookup(name); f != nil {
			common = append(common, f)
		}
	}
	others := slices.DeleteFunc(shownFlags(set), func(f *pflag.Flag) bool {
		return f.Name == "help" || slices.Contains(common, f)
	})

	list := flagList(title, slices.Concat(common, others))
	if len(common) > 0 {
		list.Described = len(common)
	}
	return list
}
