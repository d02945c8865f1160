package app

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// RunGroup is for commands that only hold others: it shows their help, or says
// that there is no such command.
func RunGroup(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return cmd.Help()
	}
	var names []string
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() {
			names = append(names, c.Name())
		}
	}
	e := Usagef("unknown command %q for %q", args[0], cmd.CommandPath())
	if near := Nearest(args[0], names); near != "" {
		return e.WithHint(near)
	}
	return e.WithHint("see: " + cmd.CommandPath() + " --help")
}

// flagError makes errors of flags usage errors, with the flag that was meant.
func flagError(cmd *cobra.Command, err error) error {
	e := Usagef("%s", plain(err))
	if hinted := foreignFlag(err, loginHints); hinted != nil {
		return hinted
	}
	unknown, ok := strings.CutPrefix(err.Error(), "unknown flag: --")
	if !ok {
		return e.WithHint("see: " + cmd.CommandPath() + " --help")
	}
	near := Nearest(unknown, flagNames(cmd))
	if near == "" {
		return e.WithHint("see: " + cmd.CommandPath() + " --help")
	}
	return e.WithHint(strings.Replace(near, `"`, `"--`, 1))
}

// conversion is what package strconv says of itself in the errors of numbers.
var conversion = regexp.MustCompile(`strconv\.\w+: parsing "[^"]*": `)

// plain is the text of an error about a flag's value without the names of Go.
func plain(err error) string {
	text := conversion.ReplaceAllString(err.Error(), "")
	if text != err.Error() {
		text = strings.Replace(text, "invalid syntax", "not a number", 1)
	}
	return text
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

// WithFlagHints is flagError for a command that knows what to type for flags of other programs.
func WithFlagHints(hints map[string]string) func(*cobra.Command, error) error {
	return func(cmd *cobra.Command, err error) error {
		if hinted := foreignFlag(err, hints); hinted != nil {
			return hinted
		}
		return flagError(cmd, err)
	}
}

// foreignFlag returns the error for an unknown flag that has a hint, or nil.
func foreignFlag(err error, hints map[string]string) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok || hints[unknown.GetSpecifiedName()] == "" {
		return nil
	}
	message := err.Error()
	if joined := unknown.GetSpecifiedShortnames(); len(joined) > 1 { // the rest may be a password
		message = strings.TrimSuffix(message, joined[1:])
	}
	return Usagef("%s", message).WithHint(hints[unknown.GetSpecifiedName()])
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
