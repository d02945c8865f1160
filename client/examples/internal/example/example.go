// Package example is the set-up that the examples share: flags, the connection, and new topics.
package example

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"strings"

	"github.com/millrace/millrace/client"
)

// Story is an example. It may keep files in dir, and tells what happens to out.
type Story func(ctx context.Context, c *client.Client, dir string, out *log.Logger) error

// Main connects to the cluster that -brokers or MILLRACE_BROKERS names, and runs the story.
func Main(story Story) {
	brokers := flag.String("brokers", cmp.Or(os.Getenv("MILLRACE_BROKERS"), "127.0.0.1:9092"),
		"addresses of brokers, separated by commas (also MILLRACE_BROKERS)")
	flag.Parse()
	if flag.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "error: unexpected argument %q\nhint: name a cluster with -brokers HOST:PORT\n", flag.Arg(0))
		os.Exit(2)
	}
	if err := run(story, *brokers); errors.Is(err, context.Canceled) {
		os.Exit(130)
	} else if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		if hint := client.Hint(err); hint != "" {
			fmt.Fprintln(os.Stderr, "hint:", hint)
		}
		os.Exit(1)
	}
}

func run(story Story, brokers string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	// The stories fail on purpose and say so themselves; the client's warnings would repeat that.
	errorsOnly := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	c, err := client.Open(ctx, []string{brokers}, client.WithLogger(errorsOnly))
	if err != nil {
		return err
	}
	defer c.Close()
	dir, err := os.MkdirTemp("", "millrace-example")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := story(ctx, c, dir, log.New(os.Stdout, "", 0)); err != nil || ctx.Err() != nil {
		return cmp.Or(ctx.Err(), err)
	}
	fmt.Printf("\nWhat this run has created stays in the cluster, named %s*\n", prefix)
	return nil
}

// prefix is new in each process, so that a run neither reads nor changes what is in the cluster.
var prefix = "example." + strings.ToLower(rand.Text()[:5]) + "."

// Name gives the name of a topic or a group of this run. A real program has fixed names.
func Name(name string) string { return prefix + name }

// CreateTopics fails if a topic exists. A real program calls Admin.Ensure, which accepts that.
func CreateTopics(ctx context.Context, c *client.Client, specs ...client.TopicSpec) error {
	for _, spec := range specs {
		if err := c.Admin().Create(ctx, spec); err != nil {
			return err
		}
	}
	return nil
}
