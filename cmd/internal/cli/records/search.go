package records

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/progress"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/logreader"
	"github.com/millrace/millrace/internal/ops/scan"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/recordfilter"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/internal/search"
)

const searchHelp = `Find records in many topics, and print them oldest first. A GLOB such as 'shop.*' selects
topics. Without one, search reads all that you may read, but for the cluster's own, which only a
glob that begins with __ selects. A glob matches whole names, with *, ? and [a-c].

It reads every committed record of the last 24 hours, unless --since says otherwise, and joins
no group. All conditions must hold. Keys and values with a schema are searched as JSON.
--key and --text look at their stored bytes too. Exactly 8 bytes may be a binary number, so they
are decoded only with a schema of their topic, or of a dead letter's origin.

A topic's pending scheduled records are searched too, however old, and are shown in
__scheduled.TOPIC. --key finds them by their key or their id.

--key finds a JSON object or array of up to 64 KiB whatever its spaces, escapes and order of
fields. 4711 also finds that number as Kafka's LongSerializer writes it, and 0x00ff those bytes.
--text also finds a text behind JSON's escapes. --trace takes 32 hex digits, or a traceparent.

` + filterHelp + `

-f takes the layouts of consume, or json.

A search that is incomplete prints what it has found, names the unfinished topics on standard
error, and ends with exit code 3. No match is exit code 0. A glob that matches no topic is 1,
and 4 says that you may read none of the topics. Ctrl-C prints what was found so far.`

type searchOptions struct {
	app      *app.App
	request  search.Request
	limit    int
	maxTime  time.Duration
	layout   string
	raw      bool
	registry string

	// The results of check.
	query         *search.Query
	format        recordFormatter     // nil for the table
	otherRegistry schemaclient.Client // nil for the cluster's own
}

// NewSearchCmd returns millrace search.
func NewSearchCmd(a *app.App) *cobra.Command {
	o := searchOptions{app: a}
	c := a.Declare(app.Traits{Heading: app.WorkWithData, Needs: app.Needs{Topic: "Read"}}, &cobra.Command{
		Use:   "search [GLOB...] [--key KEY] [--text TEXT] [--filter EXPR] [--trace ID]",
		Short: "Find records across topics, by key, text, filter or trace",
		Long:  searchHelp,
		Example: `  millrace search 'shop.*' --key o-7
  millrace search --text alice@example.com --since 7d
  millrace search orders --filter 'value.total > 100' --since all -f json
  millrace search --trace 4bf92f3577b34da6a3ce929d0e0e4736`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: a.CompleteTopics,
	})

	addConditionFlags(a, c, &o.request, search.DefaultSince)
	flags := c.Flags()
	flags.IntVarP(&o.limit, "num", "n", 1000, "print only the newest so many matches; 0 for all, which in a table is up to 64 MiB")
	app.DurationVar(flags, &o.maxTime, "max-time", time.Minute, "stop reading after this long; 0 for no limit")
	flags.StringVarP(&o.layout, "layout", "f", "", "how to print a record, or json (default: a table)")
	flags.BoolVar(&o.raw, "raw", false, "search and print the stored bytes, without schemas")
	flags.StringVar(&o.registry, "registry", "", "the URL of a schema registry to use in place of the cluster's own")

	app.CommandLineOnly(c, "num", "raw")
	a.CompleteFlag(c, "layout", app.OneOf(jsonLayout))

	c.RunE = func(cmd *cobra.Command, globs []string) error {
		o.request.Globs = globs
		if err := o.check(cmd); err != nil {
			return err
		}

		ctx, stop := untilOutputCloses(cmd.Context(), a)
		defer stop()
		return outputClosed(ctx, o.run(ctx))
	}
	return c
}

var conditionFlags = []string{"key", "text", "filter", "trace", "since", "until"}

// addConditionFlags adds the conditionFlags.
func addConditionFlags(a *app.App, c *cobra.Command, request *search.Request, defaultSince string) {
	flags := c.Flags()
	flags.StringVarP(&request.Key, "key", "k", "", "only records with this whole key")
	flags.StringVar(&request.Text, "text", "", "only records with this literal text in the key, the value or a header")
	flags.StringVar(&request.Filter, "filter", "", "only records for which this expression is true")
	flags.StringVar(&request.Trace, "trace", "", "only records with this trace id in their traceparent header")
	flags.StringVar(&request.Since, "since", defaultSince, "only records from this long ago or this time on, or all")
	flags.StringVar(&request.Until, "until", "", "only records from before this long ago or this time")

	for _, name := range conditionFlags {
		flag := flags.Lookup(name)
		flag.Value = &singleValue{Value: flag.Value}
	}

	// A condition that nobody sees on the command line would hide records.
	app.CommandLineOnly(c, conditionFlags...)
	a.CompleteFlag(c, "since", app.OneOf("1h", "24h", "7d", "all"))
}

// singleValue rejects a flag's second value, which would replace the first in silence.
type singleValue struct {
	pflag.Value
	given bool
}

// Set implements pflag.Value.
func (v *singleValue) Set(text string) error {
	if v.given {
		return errors.New("it is given twice; combine conditions in one --filter, with && or ||")
	}
	v.given = true
	return v.Value.Set(text)
}

// check reads the command line into query, format and otherRegistry.
func (o *searchOptions) check(cmd *cobra.Command) error {
	if err := o.checkGiven(cmd); err != nil {
		return err
	}

	var err error
	o.query, err = parseRequest(o.app, o.request)
	if err != nil {
		return err
	}
	noteZonelessTimes(o.app, o.query.Filter)

	o.otherRegistry, err = o.app.OtherRegistry(o.registry)
	if err != nil {
		return err
	}

	if o.layout != "" || o.app.Format != "text" {
		asConsume := consumeOptions{app: o.app, layout: o.layout, layoutGiven: o.layout != ""}
		o.format, err = asConsume.formatter()
	}
	return err
}

// parseRequest checks the globs, the conditions and the period of a command line.
func parseRequest(a *app.App, request search.Request) (*search.Query, error) {
	err := errors.Join(a.CheckZone("--since", request.Since), a.CheckZone("--until", request.Until))
	if err != nil {
		return nil, err
	}

	query, err := search.Parse(request, a.Now(), recordfilter.Compile)
	if mistake, ok := errors.AsType[*search.InputError](err); ok {
		return nil, searchUsage(mistake)
	}
	return query, err
}

// noteZonelessTimes tells how the times of a filter are read. The filter may be nil.
func noteZonelessTimes(a *app.App, filter *recordfilter.Filter) {
	if filter == nil {
		return
	}
	for _, text := range filter.ZonelessTimes() {
		a.NoteZone("--filter", text)
	}
}

// rejectEmpty rejects an empty value of these flags. That is likely an unset variable of the shell, and would
// select more records.
func rejectEmpty(cmd *cobra.Command, names ...string) error {
	for _, name := range names {
		flag := cmd.Flags().Lookup(name)
		if flag.Changed && flag.Value.String() == "" {
			return app.Usagef("--%s is empty", name)
		}
	}
	return nil
}

func isBlankGlob(list string) bool { return len(rules.SplitGlobs(list)) == 0 }

// checkGiven rejects a command line that lacks a condition, or has an empty or negative value.
func (o *searchOptions) checkGiven(cmd *cobra.Command) error {
	if err := rejectEmpty(cmd, conditionFlags...); err != nil {
		return err
	}

	switch {
	case slices.ContainsFunc(o.request.Globs, isBlankGlob):
		return app.Usagef("a glob is empty").WithHint("leave it out to search all topics")
	case !o.request.HasCondition():
		return app.Usagef("nothing to search for").WithHint("give --key, --text, --filter or --trace; the arguments name topics")
	case o.limit < 0:
		return app.Usagef("-n %d is less than 0", o.limit)
	case o.maxTime < 0:
		return app.Usagef("--max-time %v is less than 0", o.maxTime)
	}
	return nil
}

// searchUsage words a mistake in a request for the command line.
func searchUsage(mistake *search.InputError) error {
	switch mistake.Field {
	case "topics":
		return app.Usagef("%s", mistake.Err).WithHint(mistake.Hint)
	case "filter":
		return app.Usagef("--filter: %s", mistake.Err).WithHint(filterHint(mistake.Err))
	}
	return app.Usagef("--%s: %s", mistake.Field, mistake.Err).WithHint(mistake.Hint)
}

// run searches, prints the matches, and tells what was left out.
func (o *searchOptions) run(ctx context.Context) error {
	limited, done := o.app.Limit(ctx)
	defer done()
	c, err := o.app.Open(limited)
	if err != nil {
		return err
	}
	defer c.Close()

	s := search.New(o.query, searchCodec(o.app, c, o.raw, o.otherRegistry))
	topics, schedules, err := o.selectTopics(limited, c, s)
	if err != nil {
		return err
	}

	matches := o.newMatches(s)
	defer matches.close()

	o.read(ctx, c, s, topics, schedules, matches.keep)
	if s.AllDenied() {
		denial := o.app.Lacks(kerr.TopicAuthorizationFailed, fmt.Sprintf("Read on topic %q", topics[0].Name))
		return fmt.Errorf("no topic was searched: %w", denial)
	}

	// After Ctrl-C the matches are still decoded, and after a closed pipe the notes are still told.
	printErr := matches.print(context.WithoutCancel(ctx))
	incomplete := o.reportUnfinished(ctx, s.Unfinished())
	if printErr != nil {
		return printErr
	}
	return incomplete
}

// selectTopics returns the topics that the globs name, and their schedules. It tells s of both.
func (o *searchOptions) selectTopics(ctx context.Context, c *client.Client, s *search.Search) (topics, schedules []logreader.Topic, _ error) {
	all, err := logreader.ListTopics(ctx, ops.KgoTransport(c.Kgo()))
	if err != nil {
		return nil, nil, fmt.Errorf("list the topics: %w", client.Typed(err))
	}
	names := make([]string, len(all))
	byName := map[string]logreader.Topic{}
	for i, t := range all {
		names[i] = t.Name
		byName[t.Name] = t
	}

	selected, err := app.SelectTopics(o.query.Globs, names)
	if err != nil {
		return nil, nil, err
	}
	s.Topics = len(selected)

	for _, name := range selected {
		topics = append(topics, byName[name])
	}
	for _, name := range s.AddSchedules(selected, names) {
		schedules = append(schedules, byName[name])
	}
	return topics, schedules, nil
}

// searchCodec returns nil with --raw. otherRegistry is nil for the cluster's own.
func searchCodec(a *app.App, c *client.Client, raw bool, otherRegistry schemaclient.Client) *schemacodec.Codec {
	if raw {
		return nil
	}

	codec := codecOf(a, c, false)
	if otherRegistry != nil {
		codec.Registry = otherRegistry
	}
	return &codec
}

var errMaxTime = errors.New("--max-time was reached")

// read scans the schedules and the topics until --max-time, and passes the matches to keep.
func (o *searchOptions) read(ctx context.Context, c *client.Client, s *search.Search, topics, schedules []logreader.Topic,
	keep func(context.Context, *client.Record) error) {
	if o.maxTime > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, o.maxTime, errMaxTime)
		defer cancel()
	}

	visit := func(r *client.Record) error {
		isMatch, err := s.Match(ctx, r)
		if isMatch {
			return keep(ctx, r)
		}
		return err
	}

	reading := scan.Scan{Cluster: ops.KgoTransport(c.Kgo()), Timeout: o.app.Timeout, Report: &s.Coverage, Visit: visit}
	if o.app.ErrTerminal {
		reading.Progress = progress.New(o.app, "searching", "left").Left
	}

	reading.Run(ctx, schedules)
	reading.Since = s.Since
	reading.Run(ctx, topics)

	for _, r := range s.Pending(ctx) {
		if err := keep(ctx, r); err != nil {
			s.MarkUnfinished(r.Topic, err)
		}
	}
}

// copyOfRecord returns a record that shares no memory with its response, and about what it takes.
func copyOfRecord(r *client.Record) (_ *client.Record, bytes int) {
	return ops.CloneRecord(r), search.Memory(r)
}
