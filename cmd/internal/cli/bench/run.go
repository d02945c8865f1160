package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/bench/benchreport"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/newtopic"
)

// benchLoad is a name for a command line of bench. Nothing else knows the name.
type benchLoad struct {
	name, about string
	mode        string
	records     int64
	flags       string
}

// benchCommon are the flags of all loads. Each record goes to the next partition, as keys would
// scatter them, which is harder on brokers than the sticky default.
const benchCommon = "--linger 0s --partitioner round-robin --in-flight 20000"

// benchLoads are in the order in which they run: those that leave the brokers much to delete last.
var benchLoads = []benchLoad{
	{"one-at-a-time", "one producer waits for each acknowledgement", "produce", 3000, "-p 1 --in-flight 1"},
	{"steady", "one producer, 5,000 records/s", "e2e", 50_000, "--rate 5000 --fetch-size 8MiB"},
	{"many-producers", "100 producers, 2,000 records/s, 48 partitions", "e2e", 24_000, "--rate 2000 --clients 100 -p 48 --fetch-size 8MiB"},
	{"many-consumers", "2,000 records/s, and 10 consumers each read all", "e2e", 20_000, "--rate 2000 --consumers 10 --fetch-size 8MiB"},
	{"small-records", "records of 100 bytes, at full speed", "produce", 2_000_000, "--size 100"},
	{"produce", "one producer at full speed", "produce", 1_000_000, ""},
	{"produce-lz4", "the same, and it compresses with lz4", "produce", 1_000_000, "-z lz4"},
	{"produce-zstd", "the same with zstd", "produce", 1_000_000, "-z zstd"},
	{"consume", "one consumer reads a topic from its start", "consume", 1_000_000, "--fetch-size 8MiB"},
	{"consume-zstd", "the same, of records produced with zstd", "consume", 1_000_000, "-z zstd --fetch-size 8MiB"},
	{"many-partitions", "4 producers, 5,000 records/s, 500 partitions", "e2e", 75_000, "--rate 5000 --clients 4 -p 500 --linger 5ms --fetch-size 8MiB"},
}

// benchWarmups run first and are not reported: a broker on a JVM is slow until it has compiled.
var benchWarmups = []benchLoad{
	{name: "warm-up", mode: "produce", records: 300_000},
	{name: "warm-up", mode: "e2e", records: 40_000, flags: "--rate 4000 --fetch-size 8MiB"},
}

type benchRunOptions struct {
	app      *app.App
	output   benchOutputFlags
	topic    newtopic.Flags
	corpus   string
	scale    float64
	noWarmup bool
}

func newBenchRunCmd(a *app.App) *cobra.Command {
	o := benchRunOptions{app: a}
	var names []string
	var list strings.Builder
	for _, load := range benchLoads {
		names = append(names, load.name)
		fmt.Fprintf(&list, "\n  %-17s%s", load.name, load.about)
	}
	c := &cobra.Command{
		Use:   "run [LOAD]...",
		Short: "Run the standard loads, or some of them, and show a table",
		Long: `Run the standard loads, or those that you name, and show a table. They have records of 1 KiB
and 6 partitions, unless they say otherwise:
` + list.String() + `

Each load is a command line of bench produce, consume or e2e, which it prints. It makes a topic and
deletes it afterwards. All together take a few minutes, load the cluster fully, and need 1 GB of
disk for each replica at a time. A warm-up that is not reported comes first.`,
		Example: `  millrace bench run --scale 0.1 --report bench.html
  millrace bench run steady many-producers
  millrace bench run -b kafka:9092 --label Kafka --format json > kafka.json`,
		ValidArgsFunction: func(_ *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			return app.Offer(names, args, typed)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			loads, err := chooseLoads(args, names)
			if err != nil {
				return err
			}
			if !(o.scale > 0 && o.scale <= 1000) {
				return app.Usagef("--scale %g is not above 0 and at most 1000", o.scale)
			}
			if err := cmp.Or(o.topic.Check(cmd), checkCorpus(o.corpus)); err != nil {
				return err
			}
			if err := o.output.check(cmd); err != nil {
				return err
			}
			return o.run(cmd.Context(), loads)
		},
	}
	flags := c.Flags()
	flags.Float64Var(&o.scale, "scale", 1, "multiply the number of records of each load; 0.1 for a quick look")
	flags.BoolVar(&o.noWarmup, "no-warmup", false, "begin without the warm-up")
	flags.IntVarP(&o.topic.Replicas, "replicas", "r", 0, "replicas of the topics (default: 3, or one on each of fewer brokers)")
	flags.VarP(&o.topic.Configs, "topic-config", "c", "a configuration of the topics, repeatable")
	addCorpusFlag(a, c, &o.corpus)
	o.output.add(a, c, true)
	return c
}

func chooseLoads(args, names []string) (loads []benchLoad, _ error) {
	if len(args) == 0 || slices.Equal(args, []string{"all"}) {
		return benchLoads, nil
	}
	for _, name := range app.Distinct(args) {
		i := slices.Index(names, name)
		if i < 0 {
			return nil, app.Usagef("there is no load %q", name).WithHint(cmp.Or(app.Nearest(name, names), "the loads are "+strings.Join(names, ", ")))
		}
		loads = append(loads, benchLoads[i])
	}
	return loads, nil
}

// run ends at the first load that fails, and shows those before it.
func (o *benchRunOptions) run(ctx context.Context, loads []benchLoad) error {
	a := o.app
	var setup benchreport.Setup
	err := a.Request(ctx, func(ctx context.Context, c *client.Client) (err error) {
		setup, err = benchSetup(ctx, o.app, c)
		return err
	})
	if err != nil {
		return err
	}
	if o.topic.Replicas == 0 { // the brokers' own defaults differ, and would spoil a comparison
		o.topic.Replicas = min(max(setup.Brokers, 1), 3)
	}
	warmups := benchWarmups
	if o.noWarmup {
		warmups = nil
	}
	var runs []benchreport.Run
	for i, load := range slices.Concat(warmups, loads) {
		var one *benchOptions
		if one, err = o.options(load); err != nil {
			break
		}
		if a.Format == "text" || a.ErrTerminal {
			fmt.Fprintf(a.Err, "[%d/%d] %s: %s\n", i+1, len(warmups)+len(loads), load.name, one.line)
		}
		a.Left = a.Timeout // each load is a command of its own
		var out benchreport.Run
		if out, err = one.run(ctx); out.Result != nil && i >= len(warmups) {
			out.Load, out.Label, out.Setup = load.name, o.output.label, setup
			runs = append(runs, out)
		}
		if err != nil {
			err = fmt.Errorf("%s: %w", load.name, one.explain(ctx, err))
			break
		}
	}
	if len(runs) == 0 {
		return err
	}
	return errors.Join(err, o.output.show(a, runs))
}

// options reads the command line of a load. The environment and --config have no say in it, or a
// name would not mean the same load everywhere.
func (o *benchRunOptions) options(load benchLoad) (*benchOptions, error) {
	records := max(1, int64(math.Round(o.scale*float64(load.records))))
	args := append(strings.Fields(benchCommon+" "+load.flags), "-n", fmt.Sprint(records), "-r", strconv.Itoa(o.topic.Replicas), "--corpus", o.corpus)
	c := &cobra.Command{Use: load.mode}
	one := newBenchOptions(o.app, c)
	if err := c.ParseFlags(args); err != nil {
		return nil, err
	}
	one.topic.Configs, one.quiet = o.topic.Configs, true
	return one, one.check(c)
}
