//go:build linux

package chaos

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/testing/lab/command"
	"github.com/millrace/millrace/internal/testing/lab/pipelining"
	"github.com/millrace/millrace/internal/testing/machines"
)

// scenarioLimit bounds one scenario, with its setup and checks, unless it has its own limit.
const scenarioLimit = 4 * time.Minute

// options are the flags.
type options struct {
	binary    string
	only      string
	list      bool
	keep      bool
	secure    bool
	seed      int64
	roundTrip time.Duration
}

func setup(flags *flag.FlagSet) command.Run {
	var o options
	command.BinaryFlag(flags, &o.binary)
	flags.StringVar(&o.only, "only", "", "play these scenarios, by `numbers` such as C1,N3")
	flags.BoolVar(&o.list, "list", false, "list the scenarios, those left out too, and end")
	flags.BoolVar(&o.keep, "keep", false, "keep the brokers' data and logs of scenarios that did not fail, too")
	command.RoundTripFlag(flags, &o.roundTrip)
	command.SeedFlag(flags, &o.seed)
	command.SecureFlag(flags, &o.secure)
	return func(ctx context.Context) error {
		if o.list {
			list(os.Stdout)
			return nil
		}
		return command.Campaign(ctx, os.Stdout, "chaos", &o.seed, func() (string, error) { return run(ctx, o) })
	}
}

// run plays the chosen scenarios in order, and continues after a failure.
func run(ctx context.Context, o options) (string, error) {
	chosen, err := choose(o.only)
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(o.binary); err != nil {
		return "", fmt.Errorf("executable: %w (make build makes it)", err)
	}
	if err := machines.Prepare(); err != nil {
		return "", err
	}
	fmt.Printf("chaos: seed %d; %d scenarios\n", o.seed, len(chosen))
	if o.secure {
		fmt.Println("the clusters have TLS on all ports, a login, and ACLs enforced")
	}
	began := time.Now()
	var results []result
	for _, sc := range chosen {
		if ctx.Err() != nil {
			break
		}
		r := playOne(ctx, o, sc)
		results = append(results, r)
		r.print(os.Stdout)
	}
	if o.only == "" {
		printLeftOut(os.Stdout)
	}
	return judge(o, results, len(chosen), time.Since(began))
}

// judge returns the last line of the output, or the failure.
func judge(o options, results []result, chosen int, took time.Duration) (string, error) {
	var failed []string
	var acknowledged, pipelined int64
	delayed := false
	for _, r := range results {
		acknowledged += r.counts.Acknowledged
		pipelined += r.pipelined
		if r.scenario.distances(o.roundTrip).roundTrip > 0 {
			delayed = true
		}
		if r.err != nil {
			failed = append(failed, r.scenario.number)
		}
	}

	switch {
	case len(failed) > 0:
		return "", fmt.Errorf("%d of %d scenarios: %s", len(failed), len(results), strings.Join(failed, ", "))
	case len(results) < chosen:
		return "", fmt.Errorf("only %d of %d scenarios were played", len(results), chosen)
	case delayed && pipelined == 0:
		return "", pipelining.ErrNone
	}
	return fmt.Sprintf("chaos: ok seed=%d scenarios=%d seconds=%d acknowledged=%d lost=0 duplicated=0 conflicting=0 pipelined=%d",
		o.seed, len(results), int(took.Seconds()), acknowledged, pipelined), nil
}

// choose finds scenarios by their numbers; a full round if none is named.
func choose(only string) ([]scenario, error) {
	if only == "" {
		return slices.DeleteFunc(slices.Clone(scenarios), func(s scenario) bool { return s.onRequest }), nil
	}
	var chosen []scenario
	for number := range strings.SplitSeq(only, ",") {
		i := slices.IndexFunc(scenarios, func(s scenario) bool { return strings.EqualFold(s.number, strings.TrimSpace(number)) })
		if i < 0 {
			return nil, fmt.Errorf("there is no scenario %q here; -list names them", number)
		}
		chosen = append(chosen, scenarios[i])
	}
	return chosen, nil
}

// playOne plays a scenario and leaves nothing running.
func playOne(ctx context.Context, o options, sc scenario) (r result) {
	r = result{scenario: sc, began: time.Now()}
	limit := cmp.Or(sc.limit, scenarioLimit)
	limited, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("not done after %s", limit))
	defer cancel()
	s, err := newTestbed(limited, o, sc)
	if err != nil {
		r.err = fmt.Errorf("set up: %w", err)
		return r
	}
	defer func() {
		r.took, r.figures, r.counts = time.Since(r.began), s.figures, s.ledger.Counts()
		r.pipelined = s.pipelined
		if r.err != nil && limited.Err() != nil {
			r.err = errors.Join(context.Cause(limited), r.err)
		}
		r.err = errors.Join(r.err, s.close((o.keep || r.err != nil) && ctx.Err() == nil))
	}()
	r.err = s.run(limited)
	return r
}
