package cli

import (
	"slices"

	"github.com/spf13/cobra"
)

// rootGroups are the headings of the top-level help, with the commands under each. A command that
// is named nowhere is shown last, under "Additional Commands".
var rootGroups = []struct {
	title    string
	commands []string
}{
	{"Run brokers", []string{"dev", "server"}},
	{"Work with data", []string{"topic", "produce", "consume", "group"}},
	{"Operate a cluster", []string{"top", "cluster", "doctor", "bench", "debug", "generate"}},
	{"Set up this program", []string{"profile", "completion", "version", "help"}},
}

// groupCommands puts the top-level commands under their headings.
func groupCommands(root *cobra.Command) {
	for _, group := range rootGroups {
		root.AddGroup(&cobra.Group{ID: group.title, Title: group.title + ":"})
		for _, c := range root.Commands() {
			if slices.Contains(group.commands, c.Name()) {
				c.GroupID = group.title
			}
		}
	}
	last := rootGroups[len(rootGroups)-1].title
	root.SetHelpCommandGroupID(last)
	root.SetCompletionCommandGroupID(last)
}
