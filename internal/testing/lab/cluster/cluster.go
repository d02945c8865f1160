// Package cluster keeps three brokers running on this machine, with their data, logs and process
// IDs in one directory. It is behind make cluster, make cluster-down and make cluster-clean:
//
//	lab cluster [-millrace bin/millrace] [-dir .cluster] [-secure] up|down|clean
//
// up starts the brokers that are not running and keeps all data. If it fails or is interrupted, it
// stops those that it started. down stops the brokers gracefully. clean also removes the data.
// With -secure a new cluster has TLS, a login and ACLs, and keeps them until clean.
package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/internal/testing/lab/command"
	"github.com/millrace/millrace/internal/testing/localcluster"
)

// stopTimeout bounds how long a broker may take to stop gracefully.
const stopTimeout = 30 * time.Second

// Command is lab cluster.
var Command = command.Command{
	Name: "cluster", Summary: "start, stop or remove three local brokers",
	Operands: "up|down|clean", Setup: setup,
}

func setup(flags *flag.FlagSet) command.Run {
	var binary string
	command.BinaryFlag(flags, &binary)
	dir := flags.String("dir", ".cluster", "the `directory` of the cluster")
	secure := flags.Bool("secure", false, "give a new cluster TLS, a login and ACLs")
	return func(ctx context.Context) error { return run(ctx, binary, *dir, *secure, flags.Args(), os.Stdout) }
}

func run(ctx context.Context, binary, dir string, secure bool, args []string, out io.Writer) error {
	if len(args) != 1 {
		return fmt.Errorf("say one of up, down and clean")
	}
	if args[0] != "up" {
		if _, err := os.Stat(dir); err != nil {
			fmt.Fprintf(out, "there is no cluster in %s\n", dir)
			return nil
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "n1")); err == nil && args[0] == "up" && secure && !localcluster.IsSecure(dir) {
		return fmt.Errorf("the cluster in %s is not secure: remove it and its data with make cluster-clean, then run this again", dir)
	}
	c, err := localcluster.New(localcluster.Config{
		Binary: binary, Dir: dir, Ports: localcluster.StandardPorts(), Detached: true,
		Secure: args[0] == "up" && (secure || localcluster.IsSecure(dir)),
	})
	if err != nil {
		return err
	}
	return do(ctx, c, dir, args[0], out)
}

// do runs up, down or clean.
func do(ctx context.Context, c *localcluster.Cluster, dir, what string, out io.Writer) error {
	switch what {
	case "up":
		return up(ctx, c, dir, out)
	case "down":
		return down(ctx, c, out)
	case "clean":
		if err := down(ctx, c, out); err != nil {
			return err
		}
		if err := os.RemoveAll(dir); err != nil {
			return fmt.Errorf("remove data: %w", err)
		}
		fmt.Fprintf(out, "removed %s\n", dir)
		return nil
	}
	return fmt.Errorf("%q is none of up, down and clean", what)
}

func up(ctx context.Context, c *localcluster.Cluster, dir string, out io.Writer) error {
	ran := make([]bool, c.Nodes()+1)
	for n := 1; n <= c.Nodes(); n++ {
		ran[n] = c.Running(n)
	}
	if err := c.Start(ctx); err != nil {
		return errors.Join(err, rollBack(ctx, c, ran, out))
	}
	fmt.Fprintln(out, "NODE  KAFKA            HTTP             PROCESS  STATE")
	for n := 1; n <= c.Nodes(); n++ {
		state := "started"
		if ran[n] {
			state = "ran already"
		}
		fmt.Fprintf(out, "%4d  %-15s  %-15s  %7d  %s\n", n, c.Addrs()[n-1], c.HTTPAddr(n), c.Pid(n), state)
	}
	if c.Secure() {
		fmt.Fprintf(out, "\nConsole: https://%s/ui/ (user %s)\n", c.HTTPAddr(1), c.Admin().User)
	} else {
		fmt.Fprintf(out, "\nConsole: http://%s/ui/\n", c.HTTPAddr(1))
	}
	fmt.Fprintf(out, "\nData and logs are under %s. ", dir)
	if c.Secure() {
		files := c.SecurityDir().AdminFiles()
		fmt.Fprintf(out, "Clients need TLS and a login; the files for kcat and\nKafka's scripts are in %s. Try:\n\n", filepath.Dir(files.CLI))
		fmt.Fprintf(out, "  export MILLRACE_CONFIG='%s'\n", files.CLI)
	} else {
		fmt.Fprint(out, "Try:\n\n")
	}
	fmt.Fprint(out, `  bin/millrace cluster info
  bin/millrace topic create orders -p 6
  echo hello | bin/millrace produce orders
  bin/millrace consume orders -e
  make cluster-down     stops the brokers, data stays
  make cluster-clean    removes the data
`)
	return nil
}

// rollBack stops the brokers that a failed up has started. Those that ran before are left alone.
func rollBack(ctx context.Context, c *localcluster.Cluster, ran []bool, out io.Writer) error {
	var started []int
	for n := 1; n <= c.Nodes(); n++ {
		if !ran[n] {
			started = append(started, n)
		} else if c.Running(n) {
			fmt.Fprintf(out, "broker %d ran before and still runs; make cluster-down stops it\n", n)
		}
	}
	// an interrupt may have canceled ctx
	if err := stop(context.WithoutCancel(ctx), c, started, out); err != nil {
		return fmt.Errorf("some brokers that were started still run; make cluster-down stops them: %w", err)
	}
	return nil
}

func down(ctx context.Context, c *localcluster.Cluster, out io.Writer) error {
	var all []int
	for n := 1; n <= c.Nodes(); n++ {
		all = append(all, n)
	}
	return stop(ctx, c, all, out)
}

// stop ends some brokers gracefully and waits until they are gone.
func stop(ctx context.Context, c *localcluster.Cluster, nodes []int, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	// All are signaled at once: brokers that stop together need not transfer leadership.
	type result struct {
		node int
		was  bool
		err  error
	}
	results := make(chan result, len(nodes))
	for _, n := range nodes {
		go func() {
			was, err := c.StopDetached(ctx, n)
			results <- result{n, was, err}
		}()
	}
	var faults []error
	for range nodes {
		r := <-results
		faults = append(faults, r.err)
		if r.was && r.err == nil {
			fmt.Fprintf(out, "stopped broker %d\n", r.node)
		}
	}
	return errors.Join(faults...)
}
