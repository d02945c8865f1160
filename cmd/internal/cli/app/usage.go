package app

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// RunGroup is for commands that only hold others: it shows their short help, or says
// that there is no such command.
func RunGroup(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		cmd.HelpFunc()(cmd, []string{"-h"})
		return nil
	}
	return unknownCommand(cmd, args[0])
}

// unknownCommand is the error for a subcommand that cmd lacks, with the one that was meant.
func unknownCommand(cmd *cobra.Command, typed string) error {
	var names []string
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() {
			names = append(names, c.Name())
		}
	}

	hint := cmp.Or(foreignHint(cmd, typed, nil), elsewhere(cmd, typed), Nearest(typed, names), seeHelp(cmd))
	return Usagef("unknown command %q for %q", typed, cmd.CommandPath()).WithHint(hint)
}

func seeHelp(cmd *cobra.Command) string { return "see: " + cmd.CommandPath() + " --help" }

// flagError makes errors of flags usage errors, with the flag that was meant.
func (a *App) flagError(cmd *cobra.Command, err error) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return Usagef("%s", plain(err)).WithHint(seeHelp(cmd))
	}

	// The flag belongs to a subcommand that does not exist, as in: group reset g --to-earliest
	if before := cmd.Flags().Args(); cmd.HasSubCommands() && len(before) > 0 {
		return unknownCommand(cmd, before[0])
	}

	name := unknown.GetSpecifiedName()
	message := err.Error()
	if joined := unknown.GetSpecifiedShortnames(); joined != "" {
		message = strings.TrimSuffix(message, joined[1:]) // the rest may be a password
		return Usagef("%s", message).WithHint(cmp.Or(foreignHint(cmd, "-"+name, a.typedArgs), seeHelp(cmd)))
	}

	near := strings.Replace(Nearest(name, flagNames(cmd)), `"`, `"--`, 1)
	return Usagef("%s", message).WithHint(cmp.Or(foreignHint(cmd, "--"+name, a.typedArgs), near, seeHelp(cmd)))
}

// conversion is what package strconv says of itself in the errors of numbers.
var conversion = regexp.MustCompile(`strconv\.\w+: parsing "[^"]*": `)

// plain is the text of an error about a flag's value without the names of Go.
func plain(err error) string {
	text := conversion.ReplaceAllString(err.Error(), "")
	if text == err.Error() {
		return text
	}
	return strings.Replace(text, "invalid syntax", "not a number", 1)
}

// Exactly wraps the check for a number of arguments.
func Exactly(n int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != n {
			return Usagef("%s takes %s, got %s", cmd.CommandPath(), what, Count(len(args), "argument")).
				WithHint("usage: " + cmd.UseLine())
		}
		return nil
	}
}

// AtMostOne is the check for one optional argument.
func AtMostOne(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		return Exactly(min(len(args), 1), what)(cmd, args)
	}
}

// AtLeastOne is the check for one argument or more.
func AtLeastOne(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return Usagef("%s needs %s", cmd.CommandPath(), what).WithHint("usage: " + cmd.UseLine())
		}
		return nil
	}
}

// Distinct leaves out the names that were given before.
func Distinct(names []string) (first []string) {
	for _, name := range names {
		if !slices.Contains(first, name) {
			first = append(first, name)
		}
	}
	return first
}
