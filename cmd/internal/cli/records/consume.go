package records

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/position"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/schema/schemacodec"
)

const consumeHelp = `Print the records of topics, and wait for more until Ctrl-C, unless -n or -e says
when to end.

With -r each TOPIC is a regular expression for whole names, such as 'orders\..*'. It
never matches the cluster's own topics. While consume waits for more, it adds the topics
that are created, from their start.

-o is ` + position.Help + `.

-f is a layout: %v value, %k key, %t topic, %p partition, %o offset, %d{go[2006-01-02]}
time, %h{%k=%v;} headers, %a{compression} codec, \n and \t; or json (also jsonl,
ndjson): one object a line. Only json tells null from empty, and a line break in a value from
the end of a record. On a terminal control characters are escaped; a pipe or a file gets the
bytes as they are stored.

` + filterHelp + `

--grep and --filter see keys and values that have a schema as JSON, unless you give --raw.

` + decodeHelp + `

` + maskHelp + `

With -f json, schema_guids names a record's schemas so that produce finds them in another cluster.
If consume fails before its end, a pipe gets an unfinished line of JSON, so the next program fails too.

The records of aborted transactions are left out, and the log ends at the first record of an open
transaction; a note says so. --read-uncommitted prints them all.

With -g a record is committed only after it was written to standard output, or left out by
--grep or --filter. A filter that fails on a record ends consume there. A pipe gets one record at
a time, which counts once it has been read (on Windows: written). When the pipe is closed or the
terminal hangs up, consume leaves the group and ends with exit code 141 or 129.

` + shareHelp + `

` + execHelp

type consumeOptions struct {
	app         *app.App
	topics      topicList // that are read
	regex       bool
	pattern     *topicPattern // nil without -r
	offset      string
	count       int64
	group       string
	partitions  []int32
	layout      string
	layoutGiven bool
	jsonValues  bool
	printsJSON  bool
	accepted    bool    // the command line has passed all checks
	printedAll  bool    // no record is missing from the output
	printed     [2]bool // whether the layout has the key, and the value
	exit        bool
	ends        bool            // by -e or a range
	until       client.Position // where, if it ends
	counted     bool            // -n was reached
	uncommitted bool
	protocol    string
	share       bool
	exec        execFlags
	selection   selection
	picker      recordPicker
	decoding    decoding
	masking     masking
	identifier  identifier
}

// NewConsumeCmd returns millrace consume.
func NewConsumeCmd(a *app.App) *cobra.Command {
	o := consumeOptions{app: a}
	o.picker = recordPicker{app: a, selection: &o.selection}
	traits := app.Traits{Heading: app.WorkWithData, Needs: app.Needs{Topic: "Read"}, AfterFailure: o.failPipe}
	c := a.Declare(traits, &cobra.Command{
		Use:   "consume TOPIC... [-r] [-o OFFSET] [-n COUNT] [-g GROUP] [-f FORMAT] [-e]",
		Short: "Print the records of topics, and wait for more",
		Long:  consumeHelp,
		Example: `  millrace consume orders -e
  millrace consume orders -g billing
  millrace consume orders payments -o -10 -f '%t %p %o %k %v\n'
  millrace consume -r 'orders\..*' -o @-1h:end -f json
  millrace consume orders --filter 'value.total > 100' --json-values
  millrace consume orders -o @-1d:end --mask value.email -f json
  millrace consume mails -g mailer --share
  millrace consume mails -g mailer --share --exec ./send.py --concurrency 8`,
	})
	flags := c.Flags()
	flags.BoolVarP(&o.regex, "regex", "r", false, "take each TOPIC as a regular expression for whole names")
	flags.StringVarP(&o.offset, "offset", "o", "", "where to begin (default: start; with -g: the committed position, else start)")
	flags.Int64VarP(&o.count, "num", "n", 0, "end after this many records were printed")
	flags.StringVarP(&o.group, "group", "g", "", "consume as a member of this group, and commit")
	flags.Int32SliceVarP(&o.partitions, "partition", "p", nil, "only this partition of each topic, repeatable")
	flags.BoolVarP(&o.exit, "exit", "e", false, "end at the end of the log")
	flags.BoolVar(&o.uncommitted, "read-uncommitted", false, "also print the records of open and aborted transactions")
	flags.StringVar(&o.protocol, "group-protocol", probe.ClassicProtocol, "with -g: classic, or consumer for that of KIP-848")
	flags.BoolVar(&o.share, "share", false, "with -g: the group is a queue (a share group)")
	o.exec.add(c)
	o.addFormatFlags(c)
	o.selection.addFlags(c)
	o.selection.addHeadersFlag(c)
	o.decoding.addFlag(a, c)
	o.masking.addFlag(c)
	o.picker.addFlag(c)
	a.CompleteFlag(c, "group-protocol", app.OneOf(probe.ClassicProtocol, probe.ConsumerProtocol))
	app.CommandLineOnly(c, "regex", "read-uncommitted", "group-protocol", "share") // they change what a script's command line means
	a.CompleteFlag(c, "offset", app.OneOf("start", "end"))
	kafka := addKafkaFlags(c)
	kafka.addConsumerFlags()
	c.Args = kafka.resolve
	c.RunE = func(cmd *cobra.Command, args []string) error {
		o.layoutGiven = cmd.Flags().Changed("layout")
		o.picker.commits = o.group != ""
		badExec := o.exec.check(cmd, o.share)
		format, badFormat := o.formatter()
		subscription, badSubscription := o.subscription()
		err := errors.Join(kafka.conflicts, o.name(append(kafka.topics, args...)), o.checkShare(cmd), badExec, badSubscription, badFormat,
			o.selection.compile(a.Now), o.decoding.check(args), o.decoding.checkAvroJSON(), o.masking.check())
		if err != nil {
			return err
		}
		o.accepted = true

		if o.masking.given() {
			o.decoding.includeValue()
		}

		if o.exec.given {
			a.Err = &lockedWriter{writer: a.Err} // the commands and the notes share it
		}

		o.selection.noteZones(a)
		err = cmp.Or(o.run(cmd.Context(), subscription, format), o.checkComplete(cmd.Context()))
		o.printedAll = err == nil
		return cmp.Or(err, o.decoding.finish())
	}
	return c
}

func (o *consumeOptions) run(ctx context.Context, subscription []client.SubscribeOption, format recordFormatter) error {
	ctx, stop := untilOutputCloses(ctx, o.app)
	defer stop()
	limited, done := o.app.Limit(ctx)
	notes := client.WithHooks(client.Hooks{Gap: o.noteGap})
	if o.share {
		notes = client.WithLogger(slog.New(app.NoteHandler{Handler: slog.DiscardHandler, App: o.app}))
	}
	c, err := o.app.Open(limited, notes)
	done()
	if err != nil {
		return outputClosed(ctx, err)
	}
	defer c.Close()
	o.decoding.connect(c, o.printed)
	o.picker.connect(codecOf(o.app, c, o.decoding.avroJSON))
	if o.printsJSON {
		o.identifier = newIdentifier(o.app, codecOf(o.app, c, false))
	}
	if o.exec.given {
		return outputClosed(ctx, o.execQueue(ctx, c, format))
	}
	if o.share {
		return outputClosed(ctx, o.consumeQueue(ctx, c, format))
	}
	return outputClosed(ctx, o.consume(ctx, c, subscription, format))
}

// consume subscribes, and prints until ctx ends.
func (o *consumeOptions) consume(ctx context.Context, c *client.Client, subscription []client.SubscribeOption, format recordFormatter) error {
	if o.pattern != nil {
		more, err := o.pattern.begin(ctx, c)
		if err != nil {
			return ignoreCancel(ctx, err)
		}
		subscription = append(subscription, more...)
	}
	withheld, stopLooking := o.findWithheld(ctx, c)
	defer stopLooking()
	limited, done := o.app.Limit(ctx)
	defer done()
	sub, err := c.Subscribe(limited, append(subscription, client.Topics(o.topics.all()...))...)
	if err != nil {
		return o.aboutTopics(limited, c, err)
	}
	if err := o.noteOutside(limited, c); err != nil {
		return errors.Join(err, sub.Close())
	}
	o.noteIgnoredOffset(limited, c)
	if o.group != "" && o.selection.given() {
		o.app.Notef("records that do not match are committed too, so group %q will not get them again", o.group)
	}
	defer o.watchDamage(ctx, c)()
	defer o.watchSilence(ctx, c, sub)()
	stop := o.pattern.follow(ctx)
	err = o.loop(ctx, sub, format)
	stop()
	o.selection.noteAll(o.app)
	if err == nil && ctx.Err() == nil && !o.counted {
		if logs := withheld(); len(logs) > 0 {
			o.app.Notef("%s", unstableNote(logs))
		}
	}
	if closeErr := sub.Close(); errors.As(err, new(*client.SecurityError)) { // closeErr has the same cause
		c.Kgo().Close() // or the watchers would wait for their logins, which the brokers delay
	} else if closeErr != nil {
		if errors.As(outputClosed(ctx, err), new(*app.Silent)) {
			return closeErr // a failed commit is news, a closed pipe is not
		}
		return errors.Join(err, closeErr)
	}
	return err
}

func (o *consumeOptions) noteGap(gap client.GapEvent) {
	if gap.Recreated {
		o.app.Notef("topic %q was deleted and created again; reading the new one", gap.Topic)
		return
	}
	o.app.Notef("topic %q partition %d: offsets %d to %d were deleted before they were read; resuming at %d",
		gap.Topic, gap.Partition, gap.From, gap.To-1, gap.To)
}

// noteOutside tells when -o is an offset that is not there: reading begins elsewhere.
func (o *consumeOptions) noteOutside(ctx context.Context, c *client.Client) error {
	offset, ok := position.AskedFor(o.offset)
	if !ok {
		return nil
	}
	for _, topic := range o.topics.all() {
		found, err := position.LookUp(ctx, c, topic, o.partitions, offset)
		if err != nil {
			return err
		}
		if note := found.Outside(topic); note != "" {
			o.app.Notef("%s", note)
		}
	}
	return nil
}

// noteIgnoredOffset tells when the group has committed positions, which take precedence over -o.
func (o *consumeOptions) noteIgnoredOffset(ctx context.Context, c *client.Client) {
	if o.group == "" || o.offset == "" {
		return
	}
	committed, err := c.Admin().Kadm().FetchOffsets(ctx, o.group)
	if err != nil {
		// The subscription asks for the same offsets, and reports a failure that lasts.
		return
	}

	partitions := 0
	for _, topic := range o.topics.all() {
		for _, offset := range committed[topic] {
			if offset.Err == nil && offset.At >= 0 {
				partitions++
			}
		}
	}
	if partitions == 0 {
		return
	}

	topics := strings.Join(o.topics.all(), ",")
	o.app.Notef("-o is ignored in %s where group %q has a position; to move the group, stop it and run: millrace group seek %s --topics %s --to %s",
		app.Count(partitions, "partition"), o.group, app.ShellWord(o.group), app.ShellWord(topics), app.ShellWord(o.offset))
}

// subscription checks the flags and turns them into what the SDK takes, but for the topics.
func (o *consumeOptions) subscription() (opts []client.SubscribeOption, _ error) {
	var faults []error
	if o.count < 0 {
		faults = append(faults, app.Usagef("-n %d is less than 0", o.count))
	}
	if o.group != "" {
		if len(o.partitions) > 0 {
			faults = append(faults, app.Usagef("-p cannot be used with -g: the group assigns partitions"))
		}
		opts = append(opts, client.Group(o.group))
	}
	switch {
	case o.protocol == probe.ClassicProtocol:
	case o.protocol != probe.ConsumerProtocol:
		faults = append(faults, app.Usagef("--group-protocol %q is not classic or consumer", o.protocol))
	case o.group == "":
		faults = append(faults, app.Usagef("--group-protocol needs -g").WithHint("name the group with -g GROUP"))
	default:
		opts = append(opts, client.ConsumerProtocol())
	}
	if o.uncommitted {
		opts = append(opts, client.ReadUncommitted())
	}
	if len(o.partitions) > 0 {
		slices.Sort(o.partitions)
		if o.partitions = slices.Compact(o.partitions); o.partitions[0] < 0 {
			faults = append(faults, app.Usagef("-p %d is no partition", o.partitions[0]))
		}
		opts = append(opts, client.Partitions(o.partitions...))
	}
	o.until, o.ends = client.End(), o.exit
	if o.offset != "" {
		r, err := position.ParseRange(o.offset, o.app.Now())
		if err != nil {
			faults = append(faults, app.Usagef("-o: %s", err))
		} else if o.group != "" && !o.share && (r.Until != nil || r.From != client.Start() && r.From != client.End()) {
			faults = append(faults, app.Usagef("with -g, -o is start or end, for partitions without a committed position").
				WithHint("move the group with: millrace group seek "+app.ShellWord(o.group)+" --to ..."))
		}
		for _, side := range rules.SplitRange(o.offset, o.app.Now()) {
			faults = append(faults, o.app.CheckZone("-o", side))
		}
		opts = append(opts, client.From(r.From))
		if r.Until != nil {
			o.until, o.ends = *r.Until, true
		}
	}
	if o.ends {
		opts = append(opts, client.Until(o.until))
	}
	return opts, errors.Join(faults...)
}

// loop prints until the end. Records are on the output, and have left a pipe, before their
// position can be committed; without a group they may wait while more are at hand.
func (o *consumeOptions) loop(ctx context.Context, sub *client.Subscription, format recordFormatter) error {
	out := bufio.NewWriterSize(o.app.Out, 64<<10)
	flush := func() error {
		if err := out.Flush(); err != nil {
			return app.OutputFailed(err)
		}
		return nil
	}
	var pipe *outputPipe
	if o.group != "" {
		pipe = outputPipeOf(o.app.Out)
	}

	var printed int64
	var line []byte
	for record, err := range sub.Records(ctx) {
		if errors.Is(err, client.ErrUnknownTopic) {
			if err = o.deleted(ctx, err); err == nil {
				continue
			}
		}
		if err != nil {
			return errors.Join(ignoreCancel(ctx, err), flush())
		}
		decoded, err := o.decoding.decode(ctx, record)
		if err != nil {
			return errors.Join(ignoreCancel(ctx, err), flush())
		}
		matches, err := o.picker.takes(ctx, decoded)
		if err != nil {
			return errors.Join(ignoreCancel(ctx, err), flush())
		}
		if matches {
			if line, err = o.formatMasked(ctx, line[:0], decoded, format); err != nil {
				return errors.Join(err, flush())
			}
			if _, err := out.Write(line); err != nil {
				return app.OutputFailed(err)
			}
			o.decoding.hint.look(ctx, record)
			printed++
		}
		if o.group != "" || sub.Buffered() == 0 {
			if err := flush(); err != nil {
				return err
			}
		}
		if matches {
			if err := pipe.awaitRead(ctx); err != nil {
				return ignoreCancel(ctx, err)
			}
		}
		if matches && printed == o.count {
			sub.Finish(record)
			o.counted = true
			break
		}
		if !o.ends && sub.Buffered() == 0 { // the end, with its notes, may never come
			o.selection.noteFirst(o.app)
			o.decoding.hint.show()
		}
	}
	return flush()
}

// formatMasked appends a record without its masked fields, and with the GUIDs of its schemas.
func (o *consumeOptions) formatMasked(ctx context.Context, line []byte, record schemacodec.Decoded, format recordFormatter) ([]byte, error) {
	masked, err := o.masking.apply(record)
	if err != nil {
		return nil, err
	}
	return format(line, o.identifier.identify(ctx, masked))
}

// deleted takes the error about a topic that went away while it was read. Under a pattern reading
// goes on with the others.
func (o *consumeOptions) deleted(ctx context.Context, err error) error {
	topic := topicOf(err, "")
	if o.pattern != nil && !o.ends && topic != "" {
		o.pattern.drop(ctx, topic)
		return nil
	}
	return app.Advise(err, fmt.Sprintf("it was deleted while it was read; if it was created again, run %s again", o.app.Command))
}

// ignoreCancel drops the error that only says that the user or the system
// stopped the command.
func ignoreCancel(ctx context.Context, err error) error {
	if ctx.Err() != nil && errors.Is(context.Cause(ctx), app.ErrTerminated) {
		return nil
	}
	return err
}
