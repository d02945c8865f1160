package cli

import (
	"bufio"
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
)

type consumeOptions struct {
	app         *app
	topic       string
	offset      string
	count       int64
	group       string
	partitions  []int32
	layout      string
	layoutGiven bool
	exit        bool
}

func newConsumeCmd(a *app) *cobra.Command {
	o := consumeOptions{app: a}
	c := &cobra.Command{
		Use:   "consume TOPIC [-o OFFSET] [-n COUNT] [-g GROUP] [-p PARTITION] [-f FORMAT] [-e]",
		Short: "Print the records of a topic, and wait for more",
		Long: `Print the records of a topic, and wait for more until Ctrl-C, unless -n or -e says
when to end.

-o is ` + positionHelp + `.

-f is a layout: %v value, %k key, %t topic, %p partition, %o offset, %d{go[2006-01-02]}
time, %h{%k=%v;} headers, %a{compression} codec, \n and \t; or json (also jsonl,
ndjson): one object a line. Only json tells null from empty, and a line break in a value from
the end of a record. On a terminal control characters are escaped; a pipe or a file gets the
bytes as they are stored.

With -g a record is committed only after it was written to standard output. That includes
records in a pipe that its reader never takes, so use -n instead of head. When the pipe is
closed or the terminal hangs up, consume leaves the group and ends with exit code 141 or 129.`,
		Example: `  millrace consume orders -e
  millrace consume orders -o -10 -f '%p %o %k %v\n'
  millrace consume orders -o @-1h:end -f json
  millrace consume orders -g billing`,
		Args: exactly(1, "the name of a topic"),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.topic = args[0]
			o.layoutGiven = cmd.Flags().Changed("layout")
			return o.run(cmd.Context())
		},
	}
	flags := c.Flags()
	flags.StringVarP(&o.offset, "offset", "o", "", "where to begin (default: start; with -g: the committed position, else start)")
	flags.Int64VarP(&o.count, "num", "n", 0, "end after this many records")
	flags.StringVarP(&o.group, "group", "g", "", "consume as a member of this group, and commit")
	flags.Int32SliceVarP(&o.partitions, "partition", "p", nil, "only this partition, repeatable")
	flags.StringVarP(&o.layout, "layout", "f", linesLayout, "how to print a record, or json")
	flags.BoolVarP(&o.exit, "exit", "e", false, "end at the end of the log")
	return c
}

func (o *consumeOptions) run(ctx context.Context) error {
	subscription, err := o.subscription()
	if err != nil {
		return err
	}
	format, err := o.formatter()
	if err != nil {
		return err
	}
	ctx, stop := o.app.untilOutputCloses(ctx)
	defer stop()
	limited, done := o.app.limit(ctx)
	defer done()
	return outputClosed(ctx, o.consume(ctx, limited, subscription, format))
}

// consume connects and subscribes within limited, and prints until ctx ends.
func (o *consumeOptions) consume(ctx, limited context.Context, subscription []client.SubscribeOption, format recordFormatter) error {
	c, err := o.app.open(limited)
	if err != nil {
		return err
	}
	defer c.Close()
	sub, err := c.Subscribe(limited, subscription...)
	if err != nil {
		return aboutTopic(limited, c, o.topic, err, createTopic(o.topic))
	}
	if err := o.noteOutside(limited, c); err != nil {
		return errors.Join(err, sub.Close())
	}
	defer o.watchDamage(ctx, c)()
	defer o.watchSilence(ctx, c, sub)()
	err = o.loop(ctx, sub, format)
	if closeErr := sub.Close(); closeErr != nil {
		if errors.As(outputClosed(ctx, err), new(*silent)) {
			return closeErr // a failed commit is news, a closed pipe is not
		}
		return errors.Join(err, closeErr)
	}
	return err
}

// noteOutside tells when -o is an offset that is not there: reading begins elsewhere.
func (o *consumeOptions) noteOutside(ctx context.Context, c *client.Client) error {
	offset, ok := askedFor(o.offset)
	if !ok {
		return nil
	}
	found, err := lookUp(ctx, c, o.topic, o.partitions, offset)
	if err != nil {
		return err
	}
	if note := found.outside(o.topic); note != "" {
		o.app.notef("%s", note)
	}
	return nil
}

// subscription checks the flags and turns them into what the SDK takes.
func (o *consumeOptions) subscription() ([]client.SubscribeOption, error) {
	if o.count < 0 {
		return nil, usagef("-n %d is less than 0", o.count)
	}
	opts := []client.SubscribeOption{client.Topics(o.topic)}
	if o.group != "" {
		if len(o.partitions) > 0 {
			return nil, usagef("-p cannot be used with -g: the group assigns partitions")
		}
		opts = append(opts, client.Group(o.group))
	}
	if len(o.partitions) > 0 {
		slices.Sort(o.partitions)
		if o.partitions[0] < 0 {
			return nil, usagef("-p %d is no partition", o.partitions[0])
		}
		opts = append(opts, client.Partitions(slices.Compact(o.partitions)...))
	}
	if o.offset != "" {
		r, err := parseRange(o.offset, o.app.Now())
		if err != nil {
			return nil, usagef("-o: %s", err)
		}
		if o.group != "" && (r.until != nil || r.from != client.Start() && r.from != client.End()) {
			return nil, usagef("with -g, -o is start or end, for partitions without a committed position").
				withHint("move the group with: millrace group seek " + shellWord(o.group) + " --to ...")
		}
		opts = append(opts, client.From(r.from))
		if r.until != nil {
			return append(opts, client.Until(*r.until)), nil
		}
	}
	if o.exit {
		opts = append(opts, client.Until(client.End()))
	}
	return opts, nil
}

// loop prints until the end. Records are on the output before their position can
// be committed; without a group they may wait while more are at hand.
func (o *consumeOptions) loop(ctx context.Context, sub *client.Subscription, format recordFormatter) error {
	out := bufio.NewWriterSize(o.app.Out, 64<<10)
	flush := func() error {
		if err := out.Flush(); err != nil {
			return outputFailed(err)
		}
		return nil
	}
	var printed int64
	var line []byte
	for record, err := range sub.Records(ctx) {
		if err != nil {
			return errors.Join(ignoreCancel(ctx, err), flush())
		}
		if line, err = format(line[:0], record); err != nil {
			return errors.Join(err, flush())
		}
		if _, err := out.Write(line); err != nil {
			return outputFailed(err)
		}
		if o.group != "" || sub.Buffered() == 0 {
			if err := flush(); err != nil {
				return err
			}
		}
		if printed++; printed == o.count {
			sub.Finish(record)
			break
		}
	}
	return flush()
}

// ignoreCancel drops the error that only says that the user or the system
// stopped the command.
func ignoreCancel(ctx context.Context, err error) error {
	if ctx.Err() != nil && errors.Is(context.Cause(ctx), errTerminated) {
		return nil
	}
	return err
}
