package stories

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/durability/latency"
	"github.com/millrace/millrace/internal/testing/stories/clients"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

const (
	// latencySamples is how often each operation is measured.
	latencySamples = 31
	// staleWatch is how long a broker is asked after its thaw, and staleLead how long before it.
	staleWatch = 3 * time.Second
	staleLead  = 200 * time.Millisecond
	// calmLabel is that of the gaps without any fault.
	calmLabel = "calm"
)

// recordLoads returns the loads of records that run.
func (p *player) recordLoads() []*recordLoad {
	var all []*recordLoad
	for _, l := range p.runningLoads() {
		if records, isRecords := l.load.(*recordLoad); isRecords {
			all = append(all, records)
		}
	}
	return all
}

func (e expecter) commits(ctx context.Context) error {
	for _, l := range e.recordLoads() {
		before := l.crowd.Group.CommittedSum()

		err := e.pollInTime(ctx, func() error {
			if l.crowd.Group.CommittedSum() <= before {
				return errors.New("the group's offsets stand still")
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (e expecter) noteGap(context.Context) error {
	var longest time.Duration
	for _, l := range e.recordLoads() {
		longest = max(longest, l.Gaps().TakeRecent())
	}

	e.notes.gaps[e.step.Label] = append(e.notes.gaps[e.step.Label], longest)
	return nil
}

func (e expecter) newClient(ctx context.Context) error {
	return e.inTime(ctx, func(ctx context.Context) error {
		writer, err := e.connectTo(ctx, e.step.Brokers, quickly...)
		if err != nil {
			return err
		}
		defer writer.Close()

		return clients.Send(ctx, writer, &kgo.Record{Topic: e.step.Topic, Partition: int32(e.step.Partition), Value: []byte("new")})
	})
}

// labeledRecords returns the records that were written under the step's label.
func (e expecter) labeledRecords() ([]acknowledgement, error) {
	records := e.notes.records[e.step.Label]
	if len(records) == 0 {
		return nil, errors.New("no such records were written")
	}
	return records, nil
}

func (e expecter) records(ctx context.Context) error {
	records, err := e.labeledRecords()
	if err != nil {
		return err
	}

	stored, _, err := e.read(ctx, partitionID{e.step.Topic, e.step.Partition}, records[len(records)-1].offset)
	if err != nil {
		return err
	}

	for _, record := range records {
		if stored[record.offset] != record.name {
			return fmt.Errorf("%s was acknowledged at offset %d, which has %q", record.name, record.offset, stored[record.offset])
		}
	}
	return nil
}

// nothingStale thaws brokers that do not know yet that others lead. They may refuse a request, or lead
// again, but must not name an end below what the others have named before.
func (e expecter) nothingStale(ctx context.Context) error {
	ends, err := e.awaitEnds(ctx, e.step.Topic)
	if err != nil {
		return err
	}

	return e.forEach(func(id int) error {
		asking, cancel := context.WithTimeout(ctx, staleLead+staleWatch)
		defer cancel()

		// Each partition has a connection of its own, so that all first requests wait at the broker.
		verdicts := make(chan error, len(ends))
		for partition, end := range ends {
			go func() { verdicts <- e.watchEnd(asking, id, partitionID{e.step.Topic, partition}, end) }()
		}

		failures := []error{sleep(ctx, staleLead), e.setFrozen(id, false)}
		for range ends {
			failures = append(failures, <-verdicts)
		}
		return errors.Join(failures...)
	})
}

// watchEnd asks a broker for a partition's end until ctx ends, and requires some response and no lower end.
func (p *player) watchEnd(ctx context.Context, id int, partition partitionID, least int64) error {
	o := p.newWatcher()
	defer o.close()

	verdict := fmt.Errorf("it has never responded about %s", partition)
	for ctx.Err() == nil {
		end, err := o.endAt(ctx, id, partition)
		_, isRefusal := errors.AsType[*kerr.Error](err)

		switch {
		case err == nil && end < least:
			return fmt.Errorf("it says that %s ends at %d, and others have said %d before", partition, end, least)
		case err == nil, isRefusal:
			verdict = nil
		}
		_ = sleep(ctx, time.Millisecond) // The loop ends with ctx.
	}
	return verdict
}

// measureLatency returns the latency of clients that start now.
func (e expecter) measureLatency(ctx context.Context) (latency.Medians, error) {
	ctx, cancel := context.WithTimeout(ctx, openingTimeout)
	defer cancel()

	return latency.Measure(ctx, e.bootstrap(), latencySamples, kgo.Dialer(clients.Dial(e.stage.Dial).ForKgo()))
}

func (e expecter) noteLatency(ctx context.Context) (err error) {
	e.notes.latency, err = e.measureLatency(ctx)
	return err
}

func (e expecter) usualLatency(ctx context.Context) error {
	now, err := e.measureLatency(ctx)
	if err != nil {
		return err
	}

	e.logf("  write, commit and transaction take %.2f times %v", now.Ratios(e.notes.latency), e.notes.latency)
	return now.Check(e.notes.latency)
}

// gapOf returns the step's statistic of the gaps with a label.
func (e expecter) gapOf(label string) (time.Duration, error) {
	gaps := slices.Sorted(slices.Values(e.notes.gaps[label]))
	switch {
	case len(gaps) == 0:
		return 0, fmt.Errorf("no gap was noted as %s", label)
	case e.step.Statistic == story.Median:
		return gaps[len(gaps)/2], nil
	}
	return gaps[len(gaps)-1], nil
}

func (e expecter) gaps(context.Context) error {
	gap, err := e.gapOf(e.step.Label)
	if err != nil {
		return err
	}

	var calm time.Duration
	if e.step.Kind == story.ExpectGapsBeyond {
		calm, err = e.gapOf(calmLabel)
		if err != nil {
			return err
		}
	}

	if gap > e.step.Duration+calm {
		return fmt.Errorf("it is %v, with the allowance %v", gap, calm)
	}
	e.logf("  it is %v", gap.Round(time.Millisecond))
	return nil
}
