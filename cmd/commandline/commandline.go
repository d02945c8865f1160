// Package commandline runs a command of millrace within a process. It is for the test rig, which lies
// outside of cmd, and plays an operator on a simulated network.
package commandline

import (
	"github.com/millrace/millrace/cmd/internal/cli"
	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// Environment is what a command gets from the system: streams, variables, the clock and the network.
type Environment = app.Environment

// Run runs a command, and returns its exit code. args lacks the program's name.
func Run(args []string, env Environment) int { return cli.Main(args, env) }
