// Lab runs the test campaigns and measurements that need broker processes or take too long for go
// test. Each subcommand is a package below this one.
//
//	go run ./internal/testing/lab            # lists the subcommands
//	go run ./internal/testing/lab torture -h  # lists the flags of one
//
// Package command describes the exit codes, and how to write a subcommand.
package main

import (
	"os"

	"github.com/millrace/millrace/internal/testing/lab/catchup"
	"github.com/millrace/millrace/internal/testing/lab/cluster"
	"github.com/millrace/millrace/internal/testing/lab/command"
	"github.com/millrace/millrace/internal/testing/lab/idle"
	"github.com/millrace/millrace/internal/testing/lab/queuebench"
	"github.com/millrace/millrace/internal/testing/lab/starts"
	"github.com/millrace/millrace/internal/testing/lab/stress"
	"github.com/millrace/millrace/internal/testing/lab/torture"
)

var commands = []command.Command{
	catchup.Command,
	cluster.Command,
	idle.Command,
	queuebench.Command,
	starts.Command,
	stress.Command,
	torture.Command,
}

func main() { os.Exit(command.Main(commands, os.Args[1:])) }
