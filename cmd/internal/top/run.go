package top

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	tea "charm.land/bubbletea/v2"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/timeutil"
)

// Options say how a cluster is read, and where it is shown.
type Options struct {
	// Address names the cluster in the title.
	Address string
	// Interval is the time between two readings, and Timeout what each may take.
	Interval, Timeout time.Duration
	// In and Out are the terminal, and Environ tells what it can do. Measure uses none of them.
	In      io.Reader
	Out     io.Writer
	Environ []string
}

// ErrInterrupted is what Run returns after Ctrl-C, which a terminal in raw mode sends as a key.
var ErrInterrupted = tea.ErrInterrupted

// Run shows the cluster until the user quits or ctx ends, and restores the terminal.
func Run(ctx context.Context, c *client.Client, o Options) error {
	program := tea.NewProgram(newModel(o.Address, o.Interval, time.Now()),
		tea.WithInput(o.In), tea.WithOutput(o.Out), tea.WithEnvironment(o.Environ), tea.WithoutSignalHandler(), tea.WithFPS(30))
	ctx, cancel := context.WithCancel(ctx)
	var polling sync.WaitGroup
	defer polling.Wait()
	defer cancel()
	context.AfterFunc(ctx, program.Quit)
	r := &reader{client: c}
	// Groups are read apart: a coordinator that is being elected must not hold up the rates.
	polling.Go(func() {
		o.poll(ctx, 0, func(ctx context.Context) {
			s, err := r.read(ctx)
			program.Send(sampleMsg{time.Now(), s, err})
		})
	})
	polling.Go(func() {
		o.poll(ctx, 3, func(ctx context.Context) {
			groups, err := readGroups(ctx, c)
			program.Send(groupsMsg{time.Now(), groups, err})
		})
	})
	polling.Go(func() {
		for timeutil.Sleep(ctx, time.Until(time.Now().Truncate(time.Second).Add(time.Second))) {
			program.Send(clockMsg(time.Now()))
		}
	})
	_, err := program.Run()
	if err != nil && !errors.Is(err, ErrInterrupted) {
		return fmt.Errorf("draw on the terminal: %w", err)
	}
	return err
}

// poll calls read once an interval until ctx ends, and never twice at a time. A reading that is
// slow may be a load on the cluster, so poll rests for rest times as long, but at most patience.
func (o Options) poll(ctx context.Context, rest time.Duration, read func(context.Context)) {
	for {
		begin := time.Now()
		limited, cancel := context.WithTimeout(ctx, o.Timeout)
		read(limited)
		cancel()
		took := time.Since(begin)
		if !timeutil.Sleep(ctx, max(o.Interval-took, min(rest*took, patience))) {
			return
		}
	}
}

// Measure reads the cluster twice, an interval apart. It gives the topics by rate, without the
// cluster's own, and the groups by lag. If only groups are missing, the snapshot comes with the
// error.
func Measure(ctx context.Context, c *client.Client, o Options) (*Snapshot, error) {
	var t tracker
	r := &reader{client: c}
	for i := range 2 {
		if i > 0 && !timeutil.Sleep(ctx, o.Interval) {
			return nil, ctx.Err()
		}
		limited, cancel := context.WithTimeout(ctx, o.Timeout)
		s, err := r.read(limited)
		cancel()
		if err != nil {
			return nil, fmt.Errorf("describe cluster: %w", err)
		}
		t.addSample(time.Now().Truncate(time.Second), s)
	}
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	s := t.snapshot
	groups, err := readGroups(ctx, c)
	s.Groups, s.Topics = groups, slices.DeleteFunc(append([]Topic{}, s.Topics...), func(t Topic) bool { return t.internal })
	slices.SortFunc(s.Topics, func(a, b Topic) int { return cmp.Or(cmp.Compare(b.Rate, a.Rate), cmp.Compare(a.Name, b.Name)) })
	slices.SortStableFunc(s.Groups, func(a, b Group) int { return cmp.Compare(b.Lag, a.Lag) })
	return &s, err
}
