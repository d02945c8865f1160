package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
)

// probeTimeout bounds a request whose response only adds detail.
const probeTimeout = 2 * time.Second

const (
	// healthInterval is the pause between two looks of --exit-when-healthy.
	healthInterval = 200 * time.Millisecond
	// usualReplicas is how many replicas a partition has that outlives a broker.
	usualReplicas = 3
)

type clusterHealthOptions struct {
	app   *app
	wait  bool
	watch *watcher
}

// healthOutput is the JSON of cluster health.
type healthOutput struct {
	Healthy         bool             `json:"healthy"`
	Leaderless      int              `json:"leaderless"`       // partitions without a leader
	UnderReplicated int              `json:"under_replicated"` // partitions with too few replicas in sync
	Moving          int              `json:"moving"`           // partitions that get other replicas
	BrokersDown     []int32          `json:"brokers_down"`
	DisksFull       []lowDisk        `json:"disks_full,omitempty"`
	Damaged         []damagedReplica `json:"damaged,omitempty"`
	Warnings        []healthWarning  `json:"warnings,omitempty"`
	FewReplicas     int              `json:"few_replicas"`     // topics with fewer than usualReplicas, though there are brokers for more
	Denied          []string         `json:"denied,omitempty"` // the permissions for lack of which something is left out
	settled         bool             // healthy, or only a limit is reached
	systemFew       bool             // the system's own topics have fewer, too
	systemGrows     bool             // and are getting more
	throttle        int64            // bytes a second at which replicas are copied though nothing moves; 0: no throttle was left behind
}

// healthWarning is something that a broker asks its operator to correct.
type healthWarning struct {
	Broker  int32  `json:"broker"`
	Name    string `json:"name"`
	Message string `json:"message"`
	Hint    string `json:"hint"`
}

func newClusterHealthCmd(a *app) *cobra.Command {
	o := clusterHealthOptions{app: a}
	c := &cobra.Command{
		Use:   "health [--watch | --exit-when-healthy]",
		Short: "Tell whether every partition has a leader and all its replicas; exit 1 if not",
		Long: `Tell whether every partition has a leader and all its replicas; exit 1 if not.

A partition that is moved to other brokers has all its replicas while it has as many as
before. This also notes, without calling that unhealthy, how many topics have fewer replicas than there
are brokers for, as after a cluster has grown: millrace topic alter gives them more.

A broker at its limit of topics, groups or the like is not healthy either. --exit-when-healthy
reports that, but does not wait for it, so that a rolling restart can go on.`,
		Example: `  millrace cluster health
  millrace cluster health --watch
  millrace cluster health --exit-when-healthy --timeout 1m`,
		Args: exactly(0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case o.wait && o.watch.on:
				return usagef("--watch and --exit-when-healthy contradict each other").
					withHint("--watch goes on until Ctrl-C, --exit-when-healthy ends when all is well: give one")
			case o.wait:
				return o.runWait(cmd.Context(), cmd.Flags().Changed("timeout"))
			}
			return o.watch.request(cmd.Context(), o.run)
		},
	}
	c.Flags().BoolVar(&o.wait, "exit-when-healthy", false, "wait until all is well (for ever, unless --timeout is given)")
	o.watch = addWatch(a, c)
	return c
}

func (o *clusterHealthOptions) run(ctx context.Context, c *client.Client) error {
	var out healthOutput
	err := retryOnDialError(ctx, func() (err error) {
		out, err = health(ctx, c)
		return err
	})
	if err != nil {
		return err
	}
	if err := o.print(out); err != nil {
		return err
	}
	if !out.Healthy {
		return &silent{exitError}
	}
	return nil
}

// retryOnDialError repeats a read that failed because a broker could not be dialed. franz-go
// chooses among all brokers that the cluster named, also those that died a moment ago, and gives up
// when it chooses the same one twice.
func retryOnDialError(ctx context.Context, ask func() error) error {
	const most = 10
	err := ask()
	for i := 1; i < most && errors.As(err, new(*net.OpError)) && ctx.Err() == nil; i++ {
		err = ask()
	}
	return err
}

// runWait looks again and again; a cluster that does not answer yet is one that
// is not healthy yet.
func (o *clusterHealthOptions) runWait(ctx context.Context, limited bool) error {
	if limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, o.app.timeout)
		defer cancel()
	}
	for {
		o.app.left = o.app.timeout // each look has its own; ctx bounds all
		var out healthOutput
		err := o.app.request(ctx, func(ctx context.Context, c *client.Client) (err error) {
			out, err = health(ctx, c)
			return err
		})
		if code, _ := classify(err); err != nil && code == exitDenied || errors.As(err, new(*usageError)) {
			return err
		}
		if err == nil && out.settled {
			return o.print(out)
		}
		select {
		case <-ctx.Done():
			return o.notInTime(ctx, out, err)
		case <-time.After(healthInterval):
		}
	}
}

// notInTime is the error when the waiting has ended without a healthy cluster; out is
// what was seen last, or err says why nothing was.
func (o *clusterHealthOptions) notInTime(ctx context.Context, out healthOutput, err error) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	if err != nil {
		return late(fmt.Errorf("not healthy within %s: %w", o.app.timeout, err))
	}
	if len(out.DisksFull) > 0 && len(out.BrokersDown) == 0 {
		return advise(late(fmt.Errorf("not healthy within %s: %v", o.app.timeout, out.DisksFull[0])), hintSpace)
	}
	if len(out.Damaged) > 0 && len(out.BrokersDown) == 0 {
		return advise(late(fmt.Errorf("not healthy within %s: %v", o.app.timeout, out.Damaged[0])), hintDamage)
	}
	next := "start the brokers that are down, or wait longer with --timeout"
	if len(out.BrokersDown) == 0 {
		next = "wait longer with --timeout, or see which: millrace cluster partitions --offline, or --under-replicated"
	}
	return advise(late(fmt.Errorf("not healthy within %s: partitions without a leader: %d, under-replicated: %d, brokers down: %s",
		o.app.timeout, out.Leaderless, out.UnderReplicated, countBrokers(out.BrokersDown))), next)
}

// countBrokers is a number of brokers and their ids, worded so that neither passes for the other.
func countBrokers(ids []int32) string {
	switch len(ids) {
	case 0:
		return "0"
	case 1:
		return fmt.Sprintf("1 (id %d)", ids[0])
	}
	return fmt.Sprintf("%d (ids %s)", len(ids), join(ids))
}

// late makes an error one of a time-out.
func late(err error) error { return lateError{err} }

type lateError struct{ error }

// Is matches [context.DeadlineExceeded].
func (lateError) Is(target error) bool { return target == context.DeadlineExceeded }

// Unwrap gives the error.
func (l lateError) Unwrap() error { return l.error }

func (o *clusterHealthOptions) print(out healthOutput) error {
	return o.app.print(out, func(w io.Writer) {
		state := "healthy"
		if !out.Healthy {
			state = "not healthy"
		}
		fmt.Fprintf(w, "%s\n", state)
		fmt.Fprintf(w, "brokers down:                 %s\n", countBrokers(out.BrokersDown))
		fmt.Fprintf(w, "leaderless partitions:        %d\n", out.Leaderless)
		fmt.Fprintf(w, "under-replicated partitions:  %d\n", out.UnderReplicated)
		fmt.Fprintf(w, "moving partitions:            %d\n", out.Moving)
		for _, d := range out.DisksFull {
			fmt.Fprintln(w, d)
		}
		if len(out.DisksFull) > 0 {
			fmt.Fprintln(o.app.Err, "note: "+hintSpace)
		}
		for _, d := range out.Damaged {
			fmt.Fprintln(w, d)
		}
		if len(out.Damaged) > 0 {
			fmt.Fprintln(o.app.Err, "note: "+hintDamage)
		}
		for _, warning := range out.Warnings {
			fmt.Fprintf(o.app.Err, "warning: broker %d: %s\n", warning.Broker, escape(warning.Message+"; "+warning.Hint))
		}
		for _, permission := range out.Denied {
			o.app.noteDenied("disks, moves and hidden topics were not checked", permission)
		}
		if out.FewReplicas > 0 {
			fmt.Fprintf(o.app.Err, "note: topics with fewer replicas than there are brokers for: %d; give them more with: millrace topic alter NAME... -r %d\n", out.FewReplicas, usualReplicas)
		}
		if out.throttle > 0 {
			fmt.Fprintf(o.app.Err, "note: nothing moves, but copies of replicas are still throttled to %s/s; take that back with: millrace cluster move --cancel --throttle none\n", showBytes(out.throttle))
		}
		switch {
		case out.systemGrows:
			fmt.Fprintln(o.app.Err, "note: the system's topics are getting more replicas; until then some consumer groups depend on one broker")
		case out.systemFew:
			fmt.Fprintf(o.app.Err, "note: some consumer groups depend on one broker, since the system's topics have too few replicas; unless you switched that off they get more when all is quiet, or now with: millrace topic alter '__*' -r %d\n", usualReplicas)
		}
	})
}

// health returns the cluster's health in the form in which it is printed.
func health(ctx context.Context, c *client.Client) (healthOutput, error) {
	h, err := service(c).Health(ctx)
	if err != nil {
		return healthOutput{}, explainAdmin(ctx, c, err)
	}
	out := healthOutput{
		Healthy: h.Healthy, Leaderless: h.Leaderless, UnderReplicated: h.UnderReplicated, Moving: h.Moving,
		BrokersDown: orEmpty(h.BrokersDown), FewReplicas: h.FewReplicas,
		settled: h.Settled, systemFew: h.InternalFewReplicas, systemGrows: h.InternalGrowing, throttle: h.IdleThrottle,
	}
	if h.Partial {
		out.Denied = []string{describeOnCluster}
	}
	for _, d := range h.Full {
		out.DisksFull = append(out.DisksFull, toLowDisk(d))
	}
	for _, warning := range h.Warnings {
		out.Warnings = append(out.Warnings, healthWarning(warning))
	}
	for _, r := range h.Corrupt {
		out.Damaged = append(out.Damaged, toDamagedReplica(r))
	}
	return out, nil
}
