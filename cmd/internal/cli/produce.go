package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
)

const produceHelp = `Produce records from standard input, one a line, and wait until all are durable.

-f is a layout: %v value, %k key, %p partition, %d timestamp in milliseconds, %v{hex} and
%v{base64} encoded, %V{3}%v three bytes, \n, \r and \t; %v alone is the whole input. A
field that is empty is stored empty; one that the layout lacks is null. Blank lines are
skipped, unless the layout is a single field. Lines that end in CRLF need \r\n.

-f json (or jsonl, ndjson) reads one object a line, as consume -f json writes it. "value"
is required and may be null. A key or value that is not a string is stored as typed.
"timestamp" is RFC 3339 or milliseconds since 1970. Other names are rejected.

A record goes to the partition that the input gives. If the input also gives an offset, the
record is a copy and its partition is where it came from: its key then chooses, as in any
new record, unless --keep-partitions is given.

It stops with exit code 1 at the first record that it cannot read or that is larger than the
topic's max.message.bytes; the records before that one are written. When nothing is
acknowledged for --timeout, it ends with exit code 3 and tells how many records have an
unknown outcome: they were sent and may have been written. A signal ends it with exit code
130 when what was read is acknowledged, or after two seconds.`

type produceOptions struct {
	app            *app
	topic          string
	key            string
	keyGiven       bool
	partition      int32
	codec          string
	layout         string
	layoutGiven    bool
	headers        []string
	keepPartitions bool
}

func newProduceCmd(a *app) *cobra.Command {
	o := produceOptions{app: a}
	c := &cobra.Command{
		Use:   "produce TOPIC [-k KEY] [-p PARTITION] [-z CODEC] [-f FORMAT]",
		Short: "Produce records from standard input, one a line",
		Long:  produceHelp,
		Example: `  echo hello | millrace produce orders -k customer-7
  millrace produce orders -f '%k\t%v\n' < orders.tsv
  millrace consume orders -e -f json | millrace produce copy -f json`,
		Args: exactly(1, "the name of a topic"),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.topic = args[0]
			o.keyGiven, o.layoutGiven = cmd.Flags().Changed("key"), cmd.Flags().Changed("layout")
			if !cmd.Flags().Changed("partition") {
				o.partition = anyPartition
			} else if o.partition < 0 {
				return usagef("-p %d is no partition", o.partition)
			} else if o.keepPartitions {
				return usagef("-p cannot be used with --keep-partitions")
			}
			return o.run(cmd.Context())
		},
	}
	flags := c.Flags()
	flags.StringVarP(&o.key, "key", "k", "", "the key of every record")
	flags.Int32VarP(&o.partition, "partition", "p", 0, "the partition of every record (default: as the input says, by key, or any)")
	flags.StringVarP(&o.codec, "compression", "z", string(client.Zstd), "none, gzip, snappy, lz4 or zstd")
	flags.StringVarP(&o.layout, "layout", "f", linesLayout, "how to read records, or json")
	flags.StringArrayVarP(&o.headers, "header", "H", nil, "a header key:value of every record, repeatable")
	flags.BoolVar(&o.keepPartitions, "keep-partitions", false, "put each record that consume printed into the partition that it came from")
	return c
}

func (o *produceOptions) run(ctx context.Context) error {
	layout, err := recordLayout(o.app, o.layout, o.layoutGiven)
	if err != nil {
		return err
	}
	notes := &onceNotes{app: o.app, said: map[string]bool{}}
	in := &input{from: o.app.In, notef: notes.notef}
	read, err := recordReader(in, layout)
	if err != nil {
		return err
	}
	to := &destination{options: o, notef: notes.notef}
	if to.headers, err = parseHeaders(o.headers); err != nil {
		return err
	}
	c, err := o.open(ctx, to)
	if err != nil {
		return err
	}
	defer c.Close()
	in.maxRecord = to.maxRecord
	p := production{client: c, limit: o.app.timeout}
	err = p.all(ctx, func() (*inputRecord, error) {
		r, err := read()
		if err != nil {
			return nil, err
		}
		return r, to.address(r)
	})
	notes.close()
	acknowledged, unknown := p.counts()
	fmt.Fprintf(o.app.Err, "produced %d records\n", acknowledged)
	if unknown > 0 {
		fmt.Fprintf(o.app.Err, "%d records: outcome unknown\n", unknown)
	}
	return err
}

// onceNotes prints each kind of note about the input once, for the first record that causes it.
type onceNotes struct {
	mu   sync.Mutex
	app  *app
	said map[string]bool // by format; nil after close
}

func (n *onceNotes) notef(format string, args ...any) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.said != nil && !n.said[format] {
		n.said[format] = true
		n.app.notef(format, args...)
	}
}

// close silences the goroutine that reads the input, which may outlive the command.
func (n *onceNotes) close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.said = nil
}

// open connects, and says what is wrong before anything is read: the protocol's own
// answer to a wrong name takes seconds of retries. The client has no limit of its own
// for a record: it would count from the record's timestamp, which may be years old.
func (o *produceOptions) open(ctx context.Context, to *destination) (*client.Client, error) {
	limited, done := o.app.limit(ctx)
	defer done()
	c, err := o.app.open(limited,
		client.WithCompression(client.Codec(o.codec)),
		client.WithKgo(
			kgo.RetryBackoffFn(func(int) time.Duration { return retryPause }),
			kgo.RecordPartitioner(inputPartitioner{}),
		))
	if err != nil {
		return nil, err
	}
	if err := o.describe(limited, c, to); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// describe checks that the topic and the partition exist, and fills in what the topic takes.
func (o *produceOptions) describe(ctx context.Context, c *client.Client, to *destination) error {
	topic, err := c.Admin().Describe(ctx, o.topic)
	if err != nil {
		return aboutTopic(ctx, c, o.topic, err, createTopic(o.topic))
	}
	if topic.Internal {
		return ownTopic(o.topic)
	}
	if int(o.partition) >= len(topic.Partitions) {
		return noPartition(o.topic, o.partition, len(topic.Partitions))
	}
	to.partitions, to.maxRecord = len(topic.Partitions), maxRecordBytes
	// A user may be allowed to write without being allowed to read configurations. The broker
	// enforces them either way.
	configs, _ := c.Admin().Configs(ctx, o.topic)
	if limit, err := strconv.Atoi(configs["max.message.bytes"]); err == nil {
		to.maxRecord = min(limit, maxRecordBytes)
	}
	to.compacted = strings.Contains(configs["cleanup.policy"], "compact")
	to.appendTime = configs["message.timestamp.type"] == "LogAppendTime"
	return nil
}

func parseHeaders(texts []string) ([]client.Header, error) {
	headers := make([]client.Header, 0, len(texts))
	for _, text := range texts {
		key, value, ok := strings.Cut(text, ":")
		if !ok {
			return nil, usagef("-H %q is not key:value", text)
		}
		headers = append(headers, client.Header{Key: key, Value: []byte(value)})
	}
	return headers, nil
}
