package cli

import (
	"bytes"
	"io"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// shells are those that cobra writes completion scripts for, with how to load one now and for good.
var shells = []struct {
	name, needs, example string
	write                func(root *cobra.Command, w io.Writer, descriptions bool) error
}{
	{"bash", " It needs the package bash-completion.", `  source <(millrace completion bash)
  millrace completion bash | sudo tee /etc/bash_completion.d/millrace >/dev/null`,
		(*cobra.Command).GenBashCompletionV2},
	{"zsh", " It needs compinit, which most ~/.zshrc files call.", `  source <(millrace completion zsh)
  millrace completion zsh > "${fpath[1]}/_millrace"`,
		either((*cobra.Command).GenZshCompletion, (*cobra.Command).GenZshCompletionNoDesc)},
	{"fish", "", `  millrace completion fish | source
  millrace completion fish > ~/.config/fish/completions/millrace.fish`,
		(*cobra.Command).GenFishCompletion},
	{"powershell", "", `  millrace completion powershell | Out-String | Invoke-Expression
  millrace completion powershell >> $PROFILE`,
		either((*cobra.Command).GenPowerShellCompletionWithDesc, (*cobra.Command).GenPowerShellCompletion)},
}

func either(with, without func(*cobra.Command, io.Writer) error) func(*cobra.Command, io.Writer, bool) error {
	return func(root *cobra.Command, w io.Writer, descriptions bool) error {
		if descriptions {
			return with(root, w)
		}
		return without(root, w)
	}
}

func newCompletionCmd(a *app.App) *cobra.Command {
	c := a.Declare(app.Traits{Heading: app.SetUpProgram, Local: true}, &cobra.Command{
		Use:   "completion",
		Short: "Print a completion script for bash, zsh, fish or PowerShell",
		Long: `Print a script that makes Tab complete commands, flags, topics, groups, brokers, profiles and
configuration keys. Names come from the cluster that the command line would use. If that does not
answer within a second, nothing is offered.`,
		Args: cobra.ArbitraryArgs,
		RunE: app.RunGroup,
	})
	for _, shell := range shells {
		sub := &cobra.Command{
			Use:   shell.name,
			Short: "Print the completion script for " + shell.name,
			Long: "Print the completion script for " + shell.name + "." + shell.needs +
				"\n\nThe first example loads it into this shell, the second into every new one.",
			Example: shell.example,
			Args:    app.Exactly(0, "no argument"),
		}
		bare := sub.Flags().Bool("no-descriptions", false, "offer names without what they mean")
		sub.RunE = func(cmd *cobra.Command, _ []string) error {
			var script bytes.Buffer
			if err := shell.write(cmd.Root(), &script, !*bare); err != nil {
				return err
			}
			return a.Write(script.Bytes())
		}
		c.AddCommand(sub)
	}
	return c
}
