// Lab runs the test campaigns and measurements that need broker processes or take too long for go
// test. Each subcommand is a package under internal/, and has a make target.
//
//	go run ./cmd/lab            # lists the subcommands
//	go run ./cmd/lab soak -h    # lists the flags of one
//
// Package command describes the exit codes, and how to write a subcommand.
package main

import (
	"os"

	"github.com/millrace/millrace/cmd/lab/internal/catchup"
	"github.com/millrace/millrace/cmd/lab/internal/chaos"
	"github.com/millrace/millrace/cmd/lab/internal/cluster"
	"github.com/millrace/millrace/cmd/lab/internal/command"
	"github.com/millrace/millrace/cmd/lab/internal/idle"
	"github.com/millrace/millrace/cmd/lab/internal/migrate"
	"github.com/millrace/millrace/cmd/lab/internal/queuebench"
	"github.com/millrace/millrace/cmd/lab/internal/soak"
	"github.com/millrace/millrace/cmd/lab/internal/starts"
	"github.com/millrace/millrace/cmd/lab/internal/stress"
	"github.com/millrace/millrace/cmd/lab/internal/torture"
)

var commands = []command.Command{
	catchup.Command,
	chaos.Command,
	cluster.Command,
	idle.Command,
	migrate.Command,
	queuebench.Command,
	soak.Command,
	starts.Command,
	stress.Command,
	torture.Command,
}

func main() { os.Exit(command.Main(commands, os.Args[1:])) }
