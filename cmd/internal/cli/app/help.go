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

	"github.com/millrace/millrace/cmd/internal/cli/app/helptext"
	"github.com/millrace/millrace/cmd/internal/profile"
)

// helpCommand is added by cobra, and so declares no traits.
const helpCommand = "help"

// The titles of the two lists of flags.
const (
	flagsTitle       = "Flags"
	globalFlagsTitle = "Global Flags"
)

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

// helpPage is the content of a command's help, in the order in which it is shown.
type helpPage struct {
	command     *cobra.Command
	examples    []string
	commands    []*helptext.List
	description string
	flags       *helptext.List
	globalFlags *helptext.List
	footer      []string
}

// writeHelp is the help function of every command.
func (a *App) writeHelp(c *cobra.Command, commandLine []string) {
	subject, err := a.helpSubject(c)
	if err != nil {
		a.helpErr = err
		return
	}

	pageOf := a.fullHelp
	if asksForShortHelp(commandLine) {
		pageOf = a.shortHelp
	}
	fmt.Fprintln(c.OutOrStdout(), pageOf(subject).layout(a.HelpWidth()))
}

// helpSubject returns the command whose help was asked for, or the error for a mistyped one. Cobra
// passes the last command that it has recognized, and ignores the words after it.
func (a *App) helpSubject(recognized *cobra.Command) (*cobra.Command, error) {
	start := recognized
	words := recognized.Flags().Args()
	if a.Command == recognized.Root().Name()+" "+helpCommand {
		start = recognized.Root()
		words = a.args
	}
	if len(words) == 0 {
		return recognized, nil
	}

	subject, rest, err := start.Find(words)
	if err != nil {
		return nil, err
	}
	if subject.HasSubCommands() && len(rest) > 0 {
		return nil, unknownCommand(subject, rest[0])
	}

	subject.InitDefaultHelpFlag()
	return subject, nil
}

// fullHelp returns the page of --help.
func (a *App) fullHelp(c *cobra.Command) helpPage {
	page := helpPage{
		command:     c,
		examples:    examplesOf(c),
		commands:    a.commandLists(c),
		description: Description(c),
		flags:       flagList(flagsTitle, shownFlags(c.LocalFlags())),
		globalFlags: flagList(globalFlagsTitle, shownFlags(withoutLogin(c.InheritedFlags()))),
	}

	if a.takesProfile(c) {
		page.footer = append(page.footer, `For TLS and the login (--tls-ca, --user and others), see "millrace --help".`)
	}
	if c.HasAvailableSubCommands() {
		page.footer = append(page.footer, fmt.Sprintf(`Use "%s [command] --help" for more about a command.`, c.CommandPath()))
	}
	return page
}

// Description returns a command's long help for a page that already shows the summary. It leaves out a
// first sentence that is that summary.
func Description(c *cobra.Command) string {
	rest, repeats := strings.CutPrefix(c.Long, c.Short+".")
	if !repeats {
		return c.Long
	}

	// The indentation of a following line must stay, since it marks a table or a command.
	return strings.TrimLeft(strings.TrimPrefix(rest, " "), "\n")
}

// layout returns the page as text for a terminal of this width.
func (p helpPage) layout(width int) string {
	c := p.command
	usage := helptext.Usage(c.UseLine(), width)
	if c.HasAvailableSubCommands() {
		usage = "  " + c.CommandPath() + " [command]"
	}

	parts := []string{helptext.Row("", c.Short, width), "Usage:\n" + usage}
	if len(p.examples) > 0 {
		parts = append(parts, "Examples:\n"+helptext.Examples(strings.Join(p.examples, "\n"), width, runtime.GOOS != "windows"))
	}
	if len(c.Aliases) > 0 {
		parts = append(parts, "Aliases:\n  "+c.NameAndAliases())
	}
	for _, list := range p.commands {
		parts = append(parts, list.Layout(width))
	}

	parts = append(parts, helptext.Prose(p.description, c.Root().Name(), width))
	parts = append(parts, p.flags.Layout(width), p.globalFlags.Layout(width))
	for _, sentence := range p.footer {
		parts = append(parts, helptext.Row("", sentence, width))
	}

	parts = slices.DeleteFunc(parts, func(part string) bool { return part == "" })
	return strings.Join(parts, "\n\n")
}

// examplesOf returns a command's examples. One that has none takes them from its subcommands.
func examplesOf(c *cobra.Command) []string {
	if c.HasExample() {
		return splitExamples(c.Example)
	}

	firstOf := map[string]string{}
	var names []string
	for _, sub := range c.Commands() {
		examples := examplesOf(sub)
		if len(examples) > 0 && !sub.Hidden {
			firstOf[sub.Name()] = examples[0]
			names = append(names, sub.Name())
		}
	}
	if chosen, ok := ExampleCommands[c.CommandPath()]; ok {
		names = strings.Fields(chosen)
	}

	var examples []string
	for _, name := range names {
		examples = append(examples, firstOf[name])
	}
	return examples
}

// splitExamples returns each command of a text, with the comment above it and its further lines.
func splitExamples(text string) []string {
	var examples []string
	goesOn := false
	for line := range strings.SplitSeq(strings.Trim(text, "\n"), "\n") {
		if goesOn {
			examples[len(examples)-1] += "\n" + line
		} else {
			examples = append(examples, line)
		}

		isComment := strings.HasPrefix(strings.TrimSpace(line), "#")
		goesOn = isComment || strings.HasSuffix(line, `\`) || strings.HasSuffix(line, "|")
	}
	return examples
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
func (a *App) commandLists(c *cobra.Command) (lists []*helptext.List) {
	left := slices.DeleteFunc(slices.Clone(c.Commands()), func(sub *cobra.Command) bool {
		return !sub.IsAvailableCommand() && sub.Name() != helpCommand
	})
	longest := 0
	for _, sub := range left {
		longest = max(longest, len(sub.Name()))
	}
	list := func(title string, names []string) {
		section := &helptext.List{Title: title, HeadWidth: longest}
		for _, name := range names {
			if i := slices.IndexFunc(left, func(sub *cobra.Command) bool { return sub.Name() == name }); i >= 0 {
				section.Add(helptext.Item{Name: name, Head: name, Text: left[i].Short})
				left = slices.Delete(left, i, i+1)
			}
		}
		lists = append(lists, section)
	}
	rest := "Commands"
	if !c.HasParent() {
		list("Get started", firstCommands)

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

// shownFlags returns the flags that are not hidden, sorted by name.
func shownFlags(set *pflag.FlagSet) []*pflag.Flag {
	var flags []*pflag.Flag
	set.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			flags = append(flags, f)
		}
	})
	return flags
}

// flagList returns a list that describes each flag.
func flagList(title string, flags []*pflag.Flag) *helptext.List {
	list := &helptext.List{Title: title}
	for _, f := range flags {
		name := "--" + f.Name
		head := "    " + name
		if f.Shorthand != "" {
			head = "-" + f.Shorthand + ", " + name
			name += " (-" + f.Shorthand + ")"
		}

		kind, text := FlagValue(f)
		if preset := flagPreset(f); preset != "" {
			text += " (default" + helptext.Tie + preset + ")"
		}
		list.Add(helptext.Item{Name: name, Head: strings.TrimRight(head+" "+kind, " "), Text: text})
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
