// Package bench has the commands that measure a cluster. cmd/internal/bench makes their load.
package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/bench"
	"github.com/millrace/millrace/cmd/internal/bench/benchreport"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/newtopic"
	"github.com/millrace/millrace/internal/benchdata"
	"github.com/millrace/millrace/internal/rules"
)

const (
	benchDuration = 10 * time.Second // of a run without another limit
	benchFill     = 256 << 20        // bytes that bench consume writes to a topic of its own
	benchMaxBatch = 16 << 20
	// benchOverhead is room for the headers of a batch and its one record, in bytes.
	benchOverhead = 512
	// benchEventBytes is about the mean size of a whole event.
	benchEventBytes = 10_000
	benchMaxFetch   = 32 << 20
	// benchMaxInFlight is what the buffer of a franz-go client holds.
	benchMaxInFlight = 50_000

	roundRobin = "round-robin"
)

type benchOptions struct {
	app      *app.App
	mode     string
	measure  func(context.Context, bench.Config) (*bench.Result, error)
	config   bench.Config
	name     string // of the topic, if the command line has one
	topic    newtopic.Flags
	append   bool
	line     string // that repeats the run
	quiet    bool   // about its topic
	askSetup bool

	corpus, size, batch, fetch, acks, codec, partitioner string
	linger                                               time.Duration
	sizeBytes, batchBytes, fetchBytes                    int64 // sizeBytes is 0 for whole events
}

const benchTopics = `

Without TOPIC it makes a topic and deletes it afterwards. A TOPIC that you name is made and kept;
one that exists is written to only with --append, and never changed otherwise or deleted.`

const benchWrites = benchTopics + `

With --rate, latencies count from when a record was due, so a stall counts for all records that
it held up; send_delay is the part of that before the client took the record. Without a rate they
are mostly the wait in the client's buffer. Ctrl-C reports what was measured until then.`

// NewCmd returns millrace bench.
func NewCmd(a *app.App) *cobra.Command {
	c := a.Declare(app.Traits{Heading: app.OperateCluster}, &cobra.Command{
		Use:   "bench",
		Short: "Measure throughput and latency of any Kafka-protocol broker",
		Args:  cobra.ArbitraryArgs,
		RunE:  app.RunGroup,
	})
	c.Example = `  millrace bench run --scale 0.1 --report bench.html
  millrace bench e2e --rate 5000`
	c.AddCommand(newBenchModeCmd(a, &cobra.Command{
		Use:   "produce [TOPIC]",
		Short: "Measure how fast records are acknowledged",
		Long:  "Measure how fast records are acknowledged." + benchWrites,
		Example: `  millrace bench produce
  millrace bench produce load -n 1000000 --corpus random --size 100 --clients 4 --format json`,
	}), newBenchModeCmd(a, &cobra.Command{
		Use:   "consume [TOPIC]",
		Short: "Measure how fast a topic is read",
		Long: `Measure how fast a topic is read, from its start to where it ends now. It joins no group and
commits nothing. The latency is how long each poll waits for records.

Without TOPIC it makes a topic, fills it with -n records (default: 256 MiB, a million at most), and
deletes it afterwards; the flags for writing are for that alone.`,
		Example: `  millrace bench consume -z zstd
  millrace bench consume orders --clients 3 --duration 30s`,
	}), newBenchModeCmd(a, &cobra.Command{
		Use:   "e2e [TOPIC]",
		Short: "Measure how long records take from a producer to a consumer",
		Long:  "Measure how long records take from a producer to a consumer." + benchWrites,
		Example: `  millrace bench e2e
  millrace bench e2e -b kafka.example.com:9092 -r 3 --rate 5000 --duration 1m --warmup 10s`,
	}), newBenchModeCmd(a, &cobra.Command{
		Use:   "txn [TOPIC]",
		Short: "Measure how fast transactions commit and reach a consumer",
		Long: `Measure how fast transactions commit and reach a consumer.

Each client runs one transaction after the other, with its records spread over all partitions.
Both commit and commit_to_read count from when the client asks for the commit: until the response,
and until a read_committed consumer has the whole transaction.` + benchTopics,
		Example: `  millrace bench txn
  millrace bench txn -r 3 --per-transaction 1000 --clients 4`,
	}), newBenchRunCmd(a), newBenchCompareCmd(a))
	return c
}

// newBenchModeCmd makes a command that runs one measurement.
func newBenchModeCmd(a *app.App, c *cobra.Command) *cobra.Command {
	o := newBenchOptions(a, c)
	var output benchOutputFlags
	output.add(a, c, true)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 1 || slices.Contains(args, "") {
			return app.Usagef("%s takes the name of one topic, or none", cmd.CommandPath()).WithHint("usage: " + cmd.UseLine())
		}
		if len(args) == 1 {
			o.name = args[0]
		}
		if err := o.check(cmd); err != nil {
			return err
		}
		if err := output.check(cmd); err != nil {
			return err
		}
		o.askSetup = a.Format != "text" || output.report != ""
		out, err := o.run(cmd.Context())
		if out.Label = output.label; out.Result != nil {
			err = errors.Join(err, a.Print(out, func(w io.Writer) { writeBenchRun(w, out) }), output.writeReport(a, []benchreport.Run{out}))
		}
		return o.explain(cmd.Context(), err)
	}
	return c
}

// newBenchOptions gives a command the flags of the measurement that it is named for.
func newBenchOptions(a *app.App, c *cobra.Command) *benchOptions {
	o := &benchOptions{app: a, mode: c.Name(), acks: "all", fetch: "1MiB"}
	switch o.mode {
	case "produce":
		o.measure, o.linger = bench.Produce, 5*time.Millisecond
	case "consume":
		o.measure, o.linger = bench.Consume, 5*time.Millisecond
	case "e2e":
		o.measure, o.config.Rate = bench.EndToEnd, 1000
		c.Flags().IntVar(&o.config.Consumers, "consumers", 1, "consumers that each read every record")
	case "txn":
		o.measure = bench.Transactions
	}
	flags, duration := c.Flags(), "stop after this time"
	if o.mode != "consume" {
		duration += " (default 10s without -n)"
		flags.BoolVar(&o.append, "append", false, "write to TOPIC though it exists: its consumers get the records")
	}
	partitions := 6
	if o.mode == "txn" {
		partitions = 3
		flags.IntVar(&o.config.PerTransaction, "per-transaction", 10, "records in a transaction")
	} else {
		app.DurationVar(flags, &o.linger, "linger", o.linger, "how long a record waits for others to share its batch")
		flags.StringVar(&o.partitioner, "partitioner", "sticky", "sticky: 64 KiB to a partition at a time; round-robin: each record to the next, as with keys")
		a.CompleteFlag(c, "partitioner", app.OneOf("sticky", roundRobin))
		flags.IntVar(&o.config.InFlight, "in-flight", 0, "records of a client that may await their acknowledgement (default: 50000 or 64 MiB)")
	}
	if o.mode != "produce" {
		flags.StringVar(&o.fetch, "fetch-size", o.fetch, "bytes that one fetch asks for, of each partition")
	}
	if o.mode == "produce" || o.mode == "e2e" {
		flags.Int64Var(&o.config.Rate, "rate", o.config.Rate, "records a second, of all clients together; 0: as many as are taken")
		flags.StringVar(&o.acks, "acks", "all", "all (idempotent), 1, or 0: a record counts when it is sent")
		a.CompleteFlag(c, "acks", app.OneOf("all", "1", "0"))
	}
	flags.Int64VarP(&o.config.Records, "count", "n", 0, "stop after so many records")
	app.DurationVar(flags, &o.config.Duration, "duration", 0, duration)
	app.DurationVar(flags, &o.config.Warmup, "warmup", 0, "leave this much of the beginning out of the percentiles")
	flags.IntVar(&o.config.Clients, "clients", 1, "clients that share the work, each with its own connections")
	addCorpusFlag(a, c, &o.corpus)
	flags.StringVar(&o.size, "size", "1KiB", "bytes of a value; whole: those of --corpus events as they are, 10 kB on average")
	flags.StringVarP(&o.codec, "compression", "z", string(client.None), "none, gzip, snappy, lz4 or zstd")
	flags.StringVar(&o.batch, "batch-size", "1MB", "bytes of a batch at most, before compression")
	flags.IntVarP(&o.topic.Partitions, "partitions", "p", partitions, "partitions of a new topic")
	flags.IntVarP(&o.topic.Replicas, "replicas", "r", 0, "replicas of a new topic (default: the broker's default.replication.factor)")
	flags.VarP(&o.topic.Configs, "topic-config", "c", "a configuration of a new topic, repeatable")
	return o
}

var corpora = []string{"orders", "events", "random"}

func addCorpusFlag(a *app.App, c *cobra.Command, corpus *string) {
	c.Flags().StringVar(corpus, "corpus", "orders",
		"orders: JSON that zstd shrinks 4 to 5 times; events: GitHub's webhook examples, some 16 times; random: not at all")
	a.CompleteFlag(c, "corpus", app.OneOf(corpora...))
}

func checkCorpus(corpus string) error {
	if !slices.Contains(corpora, corpus) {
		return app.Usagef("--corpus %q is not one of orders, events and random", corpus).WithHint(app.Nearest(corpus, corpora))
	}
	return nil
}

func (o *benchOptions) check(cmd *cobra.Command) error {
	o.line = o.commandLine(cmd) // before the checks fill in what follows from the flags
	for _, check := range []func(*cobra.Command) error{o.topic.Check, o.checkLoad, o.checkRecords} {
		if err := check(cmd); err != nil {
			return err
		}
	}
	return nil
}

func (o *benchOptions) checkLoad(cmd *cobra.Command) error {
	c, given := &o.config, cmd.Flags().Changed
	c.RoundRobin = o.partitioner == roundRobin
	if !given("count") && !given("duration") && o.mode != "consume" {
		c.Duration = benchDuration
	}
	switch {
	case given("count") && c.Records < 1:
		return app.Usagef("-n must be 1 or more")
	case given("duration") && c.Duration <= 0:
		return app.Usagef("--duration must be more than 0")
	case c.Rate < 0 || c.Rate > 1e9:
		return app.Usagef("--rate %d is not between 0 and a billion records a second", c.Rate)
	case c.Clients < 1 || c.Clients > 1000:
		return app.Usagef("--clients %d is not between 1 and 1000", c.Clients)
	case o.mode == "e2e" && (c.Consumers < 1 || c.Consumers > 1000):
		return app.Usagef("--consumers %d is not between 1 and 1000", c.Consumers)
	case given("in-flight") && (c.InFlight < 1 || c.InFlight > benchMaxInFlight):
		return app.Usagef("--in-flight %d is not between 1 and %d", c.InFlight, benchMaxInFlight)
	case o.mode != "txn" && o.partitioner != "sticky" && !c.RoundRobin:
		return app.Usagef("--partitioner %q is not one of sticky and round-robin", o.partitioner)
	case o.mode == "txn" && (c.PerTransaction < 1 || c.PerTransaction > 100_000):
		return app.Usagef("--per-transaction %d is not between 1 and 100000", c.PerTransaction)
	case c.Warmup < 0:
		return app.Usagef("--warmup cannot be negative")
	case c.Duration > 0 && c.Warmup >= c.Duration:
		return app.Usagef("--warmup %s leaves nothing of a run of %s", c.Warmup, c.Duration).WithHint("the warm-up is a part of --duration")
	case !slices.Contains([]string{"all", "-1", "1", "0"}, o.acks):
		return app.Usagef("--acks %q is not one of all, 1 and 0", o.acks)
	}
	return nil
}

func (o *benchOptions) checkRecords(cmd *cobra.Command) (err error) {
	if o.size == "whole" && !cmd.Flags().Changed("corpus") {
		o.corpus = "events" // no other has values with sizes of their own
	}
	if err := checkCorpus(o.corpus); err != nil {
		return err
	}
	if o.fetchBytes, err = rules.ParseSize(o.fetch); err != nil || o.fetchBytes < 1000 || o.fetchBytes > benchMaxFetch {
		return app.Usagef("--fetch-size %q is no size between 1KB and 32MiB", o.fetch)
	}
	if o.batchBytes, err = rules.ParseSize(o.batch); err != nil || o.batchBytes < 1000 || o.batchBytes > benchMaxBatch {
		return app.Usagef("--batch-size %q is no size between 1KB and 16MiB", o.batch)
	}
	if o.size == "whole" && o.corpus == "events" {
		return nil
	}
	if o.sizeBytes, err = rules.ParseSize(o.size); err != nil || o.sizeBytes < 1 {
		return app.Usagef("--size %q is no size of a value", o.size).WithHint("give bytes, such as 100 or 4KiB; or whole, with --corpus events")
	}
	if o.sizeBytes > o.batchBytes-benchOverhead {
		return app.Usagef("--size %s does not fit into a batch of %s", o.size, o.batch).WithHint("raise --batch-size, and the topic's limit with -c max.message.bytes=BYTES")
	}
	return nil
}

// run measures. out has a Result if there is something to show, also beside an error.
func (o *benchOptions) run(ctx context.Context) (out benchreport.Run, err error) {
	if o.app.Notify != nil { // or a reader that leaves, as head does, ends the process with its topic left
		broken := make(chan os.Signal, 1)
		o.app.Notify(broken, syscall.SIGPIPE)
		defer signal.Stop(broken)
	}
	limited, done := o.app.Limit(ctx)
	defer done()
	c, err := o.open(limited)
	if err != nil {
		return out, err
	}
	defer c.Close()
	topic, temporary, err := o.findTopic(limited, c)
	if temporary {
		defer o.removeTopic(ctx, c)
	}
	if err != nil {
		return out, err
	}
	if temporary && o.app.Format == "text" && !o.quiet {
		fmt.Fprintf(o.app.Err, "created topic %s, which is deleted afterwards\n", topic.Name)
	}
	o.config.Connect, o.config.Patience = o.connect, o.app.Timeout
	out = benchreport.Run{Mode: o.mode, Command: o.line, Started: o.app.Now().UTC().Truncate(time.Second),
		Topic: reportedTopic(topic), Clients: o.config.Clients, Consumers: o.config.Consumers, Rate: o.config.Rate}
	if o.askSetup {
		out.Setup, _ = benchSetup(limited, o.app, c) // the measurement does not need it
	}
	if o.mode != "consume" || temporary {
		out.Written = &benchreport.Written{Corpus: o.corpus, Size: o.sizeBytes, Compression: o.codec, Acks: o.acks, BatchSize: o.batchBytes,
			LingerMS: o.linger.Seconds() * 1e3, Partitioner: o.partitioner, InFlight: o.config.InFlight}
		err = o.prepare(ctx)
	}
	if err == nil {
		o.config.Progress = o.progress(o.mode)
		out.Result, err = o.measure(ctx, o.config)
	}
	if out.Complete = err == nil; !out.Complete && out.Result != nil && out.Records == 0 {
		out.Result = nil
	}
	return out, err
}

// prepare makes the corpus, and fills the topic of bench consume.
func (o *benchOptions) prepare(ctx context.Context) (err error) {
	each := o.sizeBytes
	if each == 0 {
		each = benchEventBytes
	}
	// A partition gets pieces from all over the corpus: with much less, a batch would have some twice.
	values := min(4*benchMaxBatch/each, 1e6)
	if o.config.Records > 0 {
		values = min(values, o.config.Records)
	}
	switch size, total := int(o.sizeBytes), int(values*each); o.corpus {
	case "orders":
		o.config.Corpus = benchdata.Orders(size, total)
	case "random":
		o.config.Corpus = benchdata.Random(size, total)
	case "events":
		o.config.Corpus, err = benchdata.Events(size, total)
	}
	if err != nil || o.mode != "consume" {
		return err
	}
	fill := o.config
	if fill.Duration, fill.Progress = 0, o.progress("fill"); fill.Records == 0 {
		fill.Records = min(benchFill/each, 1e6)
	}
	_, err = bench.Produce(ctx, fill)
	return err
}

// open connects with what the flags say of producing and fetching.
func (o *benchOptions) open(ctx context.Context, options ...kgo.Opt) (*client.Client, error) {
	if acks, weaker := map[string]kgo.Acks{"0": kgo.NoAck(), "1": kgo.LeaderAck()}[o.acks]; weaker {
		// As many requests under way as an idempotent producer has.
		options = append(options, kgo.RequiredAcks(acks), kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(5))
	}
	return o.app.Open(ctx, client.WithClientID("millrace-bench"), client.WithCompression(client.Codec(o.codec)), client.WithLinger(o.linger),
		client.WithKgo(kgo.ProducerBatchMaxBytes(int32(o.batchBytes)), kgo.FetchMaxPartitionBytes(int32(o.fetchBytes))),
		client.WithKgo(options...))
}

// connect is bench.Config.Connect. The SDK's own Close would wait for records that are given up.
func (o *benchOptions) connect(ctx context.Context, options ...kgo.Opt) (*kgo.Client, error) {
	c, err := o.open(ctx, options...)
	if err != nil {
		return nil, err
	}
	return c.Kgo(), nil
}

func (o *benchOptions) explain(ctx context.Context, err error) error {
	switch {
	case err != nil && errors.Is(context.Cause(ctx), app.ErrTerminated):
		return &app.Silent{Code: app.ExitInterrupted}
	case errors.Is(err, bench.ErrEmpty):
		return app.Advise(fmt.Errorf("topic %q has no records to read", o.config.Topic), "without a topic it fills one of its own: millrace bench consume").Named(app.CodeInput)
	case errors.Is(err, kerr.MessageTooLarge):
		return app.Advise(err, "a record must fit into --batch-size, and that into the topic's max.message.bytes")
	}
	return err
}

// reportedTopic returns what a report says about the topic of its run.
func reportedTopic(topic client.Topic) benchreport.Topic {
	t := newtopic.ToOutput(topic)
	return benchreport.Topic{Name: t.Name, ID: t.ID, Partitions: t.Partitions, Replicas: t.Replicas, Internal: t.Internal}
}
