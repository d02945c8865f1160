package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/rules"
)

const scheduleHelp = `With --at or --after the records wait in the topic's schedule; see: millrace schedule --help. Each
gets a random id, which -o prints (%k in a layout). --id names the only record of the input, and
replaces a pending one of that id. A record without a key is delivered with its id as the key,
unless the topic has a key schema.
The topic, partition and offset that -o prints are those in the schedule.`

// delivery is produce --at, --after and --id.
type delivery struct {
	on     bool
	at, id string
	after  time.Duration
	when   keyed.When
}

func (d *delivery) addFlags(c *cobra.Command) {
	c.Flags().StringVar(&d.at, "at", "", "deliver at this `TIME`: with a zone, as in 2030-01-31T09:00:00Z, or in Unix milliseconds")
	app.DurationVar(c.Flags(), &d.after, "after", 0, "deliver after this delay, such as 10m or 2d")
	c.Flag("after").DefValue = "0" // which the help leaves out
	c.Flags().StringVar(&d.id, "id", "", "with --at or --after: the `ID` by which to replace or cancel the record (default: random)")
	app.CommandLineOnly(c, "at", "after", "id")
}

func (o *produceOptions) checkDelivery(cmd *cobra.Command) (err error) {
	d, given, flag := &o.delivery, cmd.Flags().Changed, "after"
	switch d.on = given("at") || given("after"); {
	case !d.on && given("id"):
		return app.Usagef("--id needs --at or --after").WithHint("only a scheduled record has an id; give a key with -k")
	case !d.on:
		return nil
	case given("at") && given("after"):
		return o.exclude("at", "a record is delivered once", "after")
	case given("at"):
		flag = "at"
		d.when, err = o.parseAt()
	default:
		d.when, err = keyed.After(d.after)
	}
	if err != nil {
		return app.Usagef("--%s: %s", flag, err).WithHint("write a time as --at 2030-01-31T09:00:00+01:00, and a delay as --after 10m")
	} else if err := rules.CheckScheduleID([]byte(d.id)); given("id") && err != nil {
		return app.Usagef("--id: %s", err)
	}
	return errors.Join(o.exclude(flag, "a scheduled record goes to the partition of its key", "partition", "keep-partitions"),
		o.exclude(flag, "a schedule takes neither transactions nor null values", "transactional", "transactional-id", "tombstone"))
}

func (o *produceOptions) parseAt() (keyed.When, error) {
	at, err := rules.ParseTimestamp(o.delivery.at)
	if err != nil {
		return keyed.When{}, err
	}
	when, err := keyed.At(at)
	if err == nil && at.Before(o.app.Now()) {
		o.app.Notef("--at %s has passed, so the records are due at once", at.UTC().Format(time.RFC3339))
	}
	return when, err
}

// findSchedule checks that the topic has one.
func (d *destination) findSchedule(ctx context.Context, c *client.Client) error {
	o := d.options
	d.schedule = app.Schedule(c, o.topic)
	if _, err := d.schedule.Partitions(ctx); err != nil {
		return app.ExplainSchedule(ctx, c, o.topic, err)
	}
	if paused := probe.Paused(ctx, o.app, c, o.topic); paused != nil && *paused {
		d.notef("the schedule is paused, so nothing is delivered until: millrace schedule enable %s", o.topic)
	}
	return nil
}

const hintScheduledSize = "send smaller records: a scheduled one, with its id and about 100 bytes more, must fit 1 MiB and the topic's max.message.bytes uncompressed"

// postpone addresses a record to the schedule.
func (d *destination) postpone(r *inputRecord) error {
	if limit := min(d.maxRecord, rules.MaxScheduledBytes); r.size() > limit {
		return app.Advise(fmt.Errorf("%v is a record of %d bytes, and the limit is %d", r.place, r.size(), limit), hintScheduledSize).Named(kerr.MessageTooLarge.Message)
	}
	if !r.Timestamp.IsZero() {
		d.notef("%v has a timestamp, which the time of delivery replaces", r.place)
	}
	if r.hasPartition && !r.consumed {
		d.notef("%v has a partition, but a scheduled record goes to that of its key", r.place)
	}
	if r.id, r.Partition, r.Timestamp = d.options.delivery.id, anyPartition, (time.Time{}); r.id == "" {
		r.id = keyed.NewID()
	}
	if err := d.schedule.Wrap(&r.Record, r.id, d.options.delivery.when); err != nil && r.Value == nil {
		return badInput(r.place, err, "to take a record back, run: millrace schedule cancel "+d.options.topic+" ID")
	} else if err != nil {
		return badInput(r.place, err, "to write the record now, leave out --at and --after")
	}
	return nil
}

// source returns the input. With --id it first reads all of it, since a second record would replace
// the first.
func (o *produceOptions) source(ctx context.Context, to *destination) (recordSource, error) {
	if o.delivery.id == "" {
		// The client copies each record, so only -o looks at it later.
		reader := o.records(o.files, to)
		reader.stdin.isFleeting = o.receipt == nil
		return reader.next, nil
	}
	all, err := o.readAll(ctx, to, func(before []*inputRecord, r *inputRecord) error {
		if len(before) == 0 {
			return nil
		}
		return badInput(r.place, errors.New("--id is for one record, and this is a second"), "leave --id out for random ids, or read the whole input as one record with -f '%v'")
	})
	return func() (r *inputRecord, _ error) {
		if len(all) == 0 {
			return nil, io.EOF
		}
		r, all = all[0], nil
		return r, nil
	}, err
}
