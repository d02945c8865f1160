package app

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops"
)

// Shell completion. A command sets ValidArgsFunction, and calls CompleteFlag for its flags:
//
//	c.ValidArgsFunction = ByPosition(a.CompleteGroups, a.CompleteTopics)
//	a.CompleteFlag(c, "compression", OneOf("none", "zstd"))
//
// What a command leaves out, defaultCompletions fills in.

// completionBudget is how long somebody who pressed Tab waits for a cluster.
const completionBudget = time.Second

// CompleteTopics offers the topics that are not on the command line yet. The internal ones are
// offered only after an underscore.
func (a *App) CompleteTopics(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	return Offer(a.AskCluster(cmd, func(ctx context.Context, c *client.Client) (names []string) {
		topics, _ := c.Admin().List(ctx, strings.HasPrefix(typed, "_"))
		for _, t := range topics {
			names = append(names, t.Name)
		}
		return names
	}), args, typed)
}

// CompleteGroups offers the consumer groups that are not on the command line yet.
func (a *App) CompleteGroups(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	return Offer(a.AskCluster(cmd, func(ctx context.Context, c *client.Client) []string {
		groups, _ := c.Admin().Kadm().ListGroups(ctx) // those of the brokers that answer
		return groups.Groups()
	}), args, typed)
}

// CompleteNodes offers the ids of the brokers.
func (a *App) CompleteNodes(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	return Offer(a.AskCluster(cmd, func(ctx context.Context, c *client.Client) []string {
		brokers, _ := ops.BrokerIDs(ctx, c.Kgo())
		return strings.Split(Join(brokers), ",")
	}), args, typed)
}

// AskCluster gives what ask finds in the cluster that the command would use, or nothing. An error
// has no place in the middle of a command line.
func (a *App) AskCluster(cmd *cobra.Command, ask func(context.Context, *client.Client) []string) (names []string) {
	if a.prepare(cmd) != nil {
		return nil
	}
	a.Left = min(a.Left, completionBudget)
	_ = a.Request(cmd.Root().Context(), func(ctx context.Context, c *client.Client) error {
		names = ask(ctx, c)
		return nil
	})
	return names
}

// Offer chooses the names that begin with what was typed. Other programs choose the names of
// groups, and shells differ in how they quote, so a name that would need quotes is left out.
func Offer(names, taken []string, typed string) ([]string, cobra.ShellCompDirective) {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return !strings.HasPrefix(name, typed) || slices.Contains(taken, name) ||
			ShellWord(name) != name || strings.HasPrefix(name, "-") || strings.HasPrefix(name, ":")
	})
	slices.Sort(names)
	return names, cobra.ShellCompDirectiveNoFileComp
}

// OneOf completes a fixed choice.
func OneOf(values ...string) cobra.CompletionFunc {
	return func(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		return Offer(values, nil, typed)
	}
}

// CompleteFiles leaves it to the shell to offer files.
func CompleteFiles(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}

// CompleteDirs leaves it to the shell to offer directories.
func CompleteDirs(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveFilterDirs
}

// ByPosition completes each argument with a function of its own, and nothing after the last.
func ByPosition(functions ...cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= len(functions) {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return functions[len(args)](cmd, nil, typed)
	}
}

// CompleteFlag says how the value of a flag is completed. A flag that takes a list is completed
// after its last comma.
func (a *App) CompleteFlag(c *cobra.Command, name string, complete cobra.CompletionFunc) {
	if !a.mayComplete { // cobra would keep the function, and all commands with it, until the process ends
		return
	}
	err := c.RegisterFlagCompletionFunc(name, func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		before := ""
		if strings.HasSuffix(c.Flag(name).Value.Type(), "Slice") {
			before = typed[:strings.LastIndex(typed, ",")+1]
		}
		names, directive := complete(cmd, strings.Split(before, ","), typed[len(before):])
		for i := range names {
			names[i] = before + names[i]
		}
		return names, directive
	})
	if err != nil {
		panic(err) // the command has no such flag
	}
}

// defaultCompletions completes what a command has not seen to itself: flags by their names, and
// arguments by the placeholders in its usage line. Anything else gets no file names.
func (a *App) defaultCompletions(c *cobra.Command) {
	byName := map[string]cobra.CompletionFunc{
		"topic": a.CompleteTopics, "topics": a.CompleteTopics, "group": a.CompleteGroups, "node": a.CompleteNodes,
		"file": CompleteFiles, "output": CompleteFiles, "config": CompleteFiles, "dir": CompleteDirs,
		"compression": OneOf("none", "gzip", "snappy", "lz4", "zstd"),
		"level":       OneOf("debug", "info", "warn", "error"),
	}
	byWholeName := map[string]cobra.CompletionFunc{
		"topic-config": newTopicKeys.CompletePairs, "broker-config": AllBrokerKeys.CompletePairs,
		"log-format": OneOf("auto", "text", "json"), "gone": a.CompleteNodes,
	}
	c.Flags().VisitAll(func(f *pflag.Flag) {
		complete := byName[f.Name[strings.LastIndex(f.Name, "-")+1:]] // --to-file takes a file
		if exact := byWholeName[f.Name]; exact != nil {
			complete = exact
		}
		_, has := c.GetFlagCompletionFunc(f.Name)
		if complete != nil && !has && f.NoOptDefVal == "" && len(f.Annotations[cobra.BashCompFilenameExt]) == 0 {
			a.CompleteFlag(c, f.Name, complete)
		}
	})
	if c.ValidArgsFunction != nil || c.ValidArgs != nil {
		return
	}
	var arguments []cobra.CompletionFunc
	for _, word := range strings.Fields(c.Use)[1:] {
		complete := byName[strings.ToLower(strings.Trim(word, "[]."))]
		if complete == nil {
			break
		}
		arguments = append(arguments, complete)
		if strings.Contains(word, "...") {
			c.ValidArgsFunction = ThenAny(ByPosition(arguments...), len(arguments)-1, complete)
			return
		}
	}
	c.ValidArgsFunction = ByPosition(arguments...)
}

// ThenAny completes the first n arguments with first, and any number of others with rest.
func ThenAny(first cobra.CompletionFunc, n int, rest cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(args) < n {
			return first(cmd, args, typed)
		}
		return rest(cmd, args[n:], typed)
	}
}

// prepareCompletion lets flags of pairs take a key twice, because cobra parses a line twice
// before it completes it.
func prepareCompletion(root *cobra.Command) {
	for _, c := range AllCommands(root) {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if p, ok := f.Value.(*Pairs); ok {
				p.lenient = true
			}
		})
	}
}
