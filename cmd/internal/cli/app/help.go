package app

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/millrace/millrace/cmd/internal/helptext"
	"github.com/millrace/millrace/cmd/internal/profile"
)

// helpCommand is added by cobra, and so declares no traits.
const helpCommand = "help"

// The widths of help. Longer lines than the widest are hard to read, whatever fits.
const (
	narrowestHelp = 40
	usualHelp     = 80
	widestHelp    = 120
)

// HelpWidth is COLUMNS, else the width of the terminal, else the usual one.
func (a *App) HelpWidth() int {
	columns, _ := strconv.Atoi(a.Getenv("COLUMNS"))
	return min(max(cmp.Or(max(columns, 0), a.Columns, usualHelp), narrowestHelp), widestHelp)
}

// writeHelp is the help function of every command.
func (a *App) writeHelp(c *cobra.Command, _ []string) {
	width := a.HelpWidth()
	usage := helptext.Usage(c.UseLine(), width)
	if c.HasAvailableSubCommands() {
		usage = "  " + c.CommandPath() + " [command]"
	}
	parts := []string{helptext.Prose(cmp.Or(c.Long, c.Short), c.Root().Name(), width), "Usage:\n" + usage}
	if len(c.Aliases) > 0 {
		parts = append(parts, "Aliases:\n  "+c.NameAndAliases())
	}
	if c.HasExample() {
		parts = append(parts, "Examples:\n"+helptext.Examples(c.Example, width, runtime.GOOS != "windows"))
	}
	parts = append(parts, a.commandLists(c, width)...)
	if c.HasAvailableLocalFlags() {
		parts = append(parts, "Flags:"+flagList(c.LocalFlags(), width))
	}
	if c.HasAvailableInheritedFlags() {
		parts = append(parts, "Global Flags:"+flagList(withoutLogin(c.InheritedFlags()), width))
	}
	if a.takesProfile(c) {
		parts = append(parts, helptext.Row("", `For TLS and the login (--tls-ca, --user and others), see "millrace --help".`, width))
	}
	if c.HasAvailableSubCommands() {
		parts = append(parts, helptext.Row("", fmt.Sprintf(`Use "%s [command] --help" for more about a command.`, c.CommandPath()), width))
	}
	fmt.Fprintln(c.OutOrStdout(), strings.Join(parts, "\n\n"))
}

// withoutLogin leaves out the flags for TLS and the login, which would double the help of most
// commands.
func withoutLogin(all *pflag.FlagSet) *pflag.FlagSet {
	shown := pflag.NewFlagSet("", pflag.ContinueOnError)
	all.VisitAll(func(f *pflag.Flag) {
		if !slices.Contains(profile.SecurityKeys, f.Name) {
			shown.AddFlag(f)
		}
	})
	return shown
}

// commandLists are the commands within c, each list with its heading.
func (a *App) commandLists(c *cobra.Command, width int) (lists []string) {
	left := slices.DeleteFunc(slices.Clone(c.Commands()), func(sub *cobra.Command) bool {
		return !sub.IsAvailableCommand() && sub.Name() != helpCommand
	})
	longest := 0
	for _, sub := range left {
		longest = max(longest, len(sub.Name()))
	}
	list := func(title string, names []string) {
		rows := ""
		for _, name := range names {
			if i := slices.IndexFunc(left, func(sub *cobra.Command) bool { return sub.Name() == name }); i >= 0 {
				rows += "\n" + helptext.Row(fmt.Sprintf("  %-*s   ", longest, name), left[i].Short, width)
				left = slices.Delete(left, i, i+1)
			}
		}
		if rows != "" {
			lists = append(lists, title+":"+rows)
		}
	}
	rest := "Commands"
	if !c.HasParent() {
		under := map[Heading][]string{}
		for _, d := range a.declared {
			if d.cmd.Parent() == c {
				under[d.Heading] = append(under[d.Heading], d.cmd.Name())
			}
		}
		under[SetUpProgram] = append(under[SetUpProgram], helpCommand)
		for _, heading := range headings {
			list(string(heading), under[heading])
		}
		rest = "Other commands"
	}
	var names []string
	for _, sub := range left {
		names = append(names, sub.Name())
	}
	list(rest, names)
	return lists
}

// flagList has a row for each flag, each after a line break.
func flagList(flags *pflag.FlagSet, width int) (list string) {
	var heads, texts []string
	longest := 0
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		head := "      --" + f.Name
		if f.Shorthand != "" {
			head = "  -" + f.Shorthand + ", --" + f.Name
		}
		kind, text := FlagValue(f)
		head = strings.TrimRight(head+" "+kind, " ")
		if preset := flagPreset(f); preset != "" {
			text += " (default" + helptext.Tie + preset + ")"
		}
		heads, texts, longest = append(heads, head), append(texts, text), max(longest, len(head))
	})
	for i, head := range heads {
		list += "\n" + helptext.Row(fmt.Sprintf("%-*s   ", longest, head), texts[i], width)
	}
	return list
}

// FlagValue names what a flag takes, and says what it is for.
func FlagValue(f *pflag.Flag) (kind, usage string) {
	if kind, usage = pflag.UnquoteUsage(f); kind == "int32Slice" {
		kind = "ints"
	}
	return kind, usage
}

// flagPreset is a flag's default. It leaves out zero values: they mean that the flag is not given.
func flagPreset(f *pflag.Flag) string {
	switch {
	case f.Value.Type() == "string" && f.DefValue != "":
		return strconv.Quote(f.DefValue)
	case slices.Contains([]string{"0", "0s", "false", "[]"}, f.DefValue):
		return ""
	}
	return f.DefValue
}
