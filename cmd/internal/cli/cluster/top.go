package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/opentxn"
	"github.com/millrace/millrace/cmd/internal/cli/app/watch"
	"github.com/millrace/millrace/cmd/internal/top"
)

type topOptions struct {
	app      *app.App
	interval time.Duration
	once     bool
}

// NewTopCmd returns millrace top.
func NewTopCmd(a *app.App) *cobra.Command {
	o := topOptions{app: a}
	c := a.Declare(app.Traits{Heading: app.OperateCluster}, &cobra.Command{
		Use:   "top [--interval DURATION] [--once]",
		Short: "Show brokers, topics by rate and groups by lag, live",
		Long: `Show brokers, topics by rate and groups by lag, live. Press ? for the keys and q to quit.

Without a terminal, with --once, or with --format json or yaml, this measures for one interval,
prints a snapshot and ends.`,
		Example: `  millrace top
  millrace top --interval 5s --format json`,
		Args: app.Exactly(0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	})
	app.DurationVar(c.Flags(), &o.interval, "interval", time.Second, "the time between two readings")
	c.Flags().BoolVar(&o.once, "once", false, "print one snapshot and end, also on a terminal")
	return c
}

func (o *topOptions) run(ctx context.Context) error {
	a := o.app
	if err := watch.CheckInterval(o.interval); err != nil {
		return err
	}
	limited, done := a.Limit(ctx)
	c, err := a.Open(limited, client.WithKgo(kgo.RetryBackoffFn(app.QuestionPause)))
	done()
	if err != nil {
		return err
	}
	defer c.Close()
	options := top.Options{Address: strings.Join(a.Brokers, ","), Interval: o.interval, Timeout: a.Timeout, In: a.In, Out: a.Out, Environ: a.Environ}
	if a.Terminal && a.OutTerminal && a.Format == "text" && !o.once && !slices.Contains(a.Environ, "TERM=dumb") {
		if err := top.Run(ctx, c, options); !errors.Is(err, top.ErrInterrupted) {
			return errors.Join(err, watch.End(ctx))
		}
		return &app.Silent{Code: app.ExitInterrupted}
	}
	s, err := top.Measure(ctx, c, options)
	if s == nil || ctx.Err() != nil {
		return err
	}
	for _, permission := range s.Denied {
		defer a.NoteDenied("no sizes and disks", permission)
	}
	err = errors.Join(a.Print(s, func(w io.Writer) { writeSnapshot(w, s) }), err)
	for _, g := range s.Groups {
		opentxn.NoteWithheld(a, g.Name, g.Withheld)
	}
	return err
}

// writeSnapshot has numbers without units, so that sort and awk can use its columns.
func writeSnapshot(w io.Writer, s *top.Snapshot) {
	if s.Health.Healthy {
		fmt.Fprintf(w, "healthy, %s records/s\n\n", s.Rate)
	} else {
		fmt.Fprintf(w, "not healthy: %s\n\n", strings.Join(s.Health.Problems(), ", "))
	}
	t := app.NewTable(">NODE", "KAFKA", "STATE", ">LEADERS", ">REPLICAS", ">BYTES", ">RECORDS/S")
	for _, b := range s.Brokers {
		state := b.State()
		if b.Controller && b.Up {
			state += ",controller"
		}
		t.Add(b.Node, b.Address, state, b.Leaders, b.Replicas, b.Bytes, b.Rate.Tenths())
	}
	t.Write(w)
	fmt.Fprintln(w)
	t = app.NewTable("TOPIC", ">PARTITIONS", ">BYTES", ">RECORDS/S")
	for _, topic := range s.Topics {
		t.Add(topic.Name, topic.Partitions, topic.Bytes, topic.Rate.Tenths())
	}
	t.Write(w)
	fmt.Fprintln(w)
	t = app.NewTable("GROUP", "STATE", ">MEMBERS", ">LAG", ">LAG-SECONDS")
	for _, g := range s.Groups {
		t.Add(g.Name, g.State, g.Members, g.Lag, g.LagSeconds.Tenths())
	}
	t.Write(w)
}
