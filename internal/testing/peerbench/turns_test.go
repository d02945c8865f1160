//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// takeTurns runs brokers that only say that they are ready, and checks that none is left. It
// returns the topics of the steps, with "|" where new brokers begin, and the result lines.
func takeTurns(ctx context.Context, t *testing.T, systems, loads string, rounds int, client func(context.Context, step) error) (steps, lines string, err error) {
	var out strings.Builder
	r := runner{rounds: rounds, scale: 1e-6, dir: t.TempDir(), results: &out}
	binary := filepath.Join(r.dir, "broker")
	check(t, os.WriteFile(binary, []byte("#!/bin/sh\nmkdir \"$3\"; echo ready; exec sleep 600\n"), 0o755))
	r.ports, _ = choosePorts(1) // nothing listens or connects
	r.systems, err = chooseSystems(strings.Split(systems, ","), binary)
	check(t, err)
	r.suites, err = chooseLoads(allSuites([]int{1, 2}, []int{1000}), strings.Split(loads, ","))
	check(t, err)
	pids := map[int]bool{}
	r.client = func(ctx context.Context, s step) (figures, error) {
		if !pids[s.Pids[0]] {
			steps += "|"
		}
		for _, pid := range s.Pids {
			pids[pid] = true
		}
		steps += " " + strings.TrimSuffix(s.Topic+":"+s.Durability, ":")
		return figures{"records_per_s": map[string]float64{"warm": 10, "plain": 40, "zstd": 90}[s.Topic]}, client(ctx, s)
	}
	err = r.run(ctx)
	for pid := range pids {
		if syscall.Kill(pid, 0) == nil {
			t.Errorf("broker %d still runs", pid)
		}
	}
	if data, _ := filepath.Glob(filepath.Join(r.dir, "*", "n?")); data != nil {
		t.Errorf("data is left: %v", data)
	}
	return steps, out.String(), err
}

func TestTurnsAlternate(t *testing.T) {
	steps, lines, err := takeTurns(t.Context(), t, "millrace,millrace-replicated", "5k,idle", 2, func(context.Context, step) error { return nil })
	check(t, err)
	equal(t, steps, strings.Repeat("| warm 5k| warm:replicated 5k:replicated| t0 t500| t0:replicated t500:replicated", 2))
	equal(t, strings.Count(lines, "\n"), 8)
}

func TestHalfFollowsPlain(t *testing.T) {
	var last step
	_, _, err := takeTurns(t.Context(), t, "millrace", "compare", 1, func(_ context.Context, s step) error { last = s; return nil })
	check(t, err)
	equal(t, last.Rate, 20)
}

func TestFailuresAreKept(t *testing.T) {
	for _, c := range []struct {
		loads, failing, steps string
		failed                int
	}{
		{"one,light", "one", "| warm warm2 one| warm warm2 light", 1},
		{"one,light", "warm", "| warm", 2},
		{"sweep", "sweep-1", "| warm warm2 sweep-1", 2},
	} {
		steps, lines, err := takeTurns(t.Context(), t, "millrace", c.loads, 1, func(_ context.Context, s step) error {
			if s.Topic == c.failing {
				return errors.New("too slow")
			}
			return nil
		})
		equal(t, steps, c.steps)
		equal(t, strings.Count(lines, "too slow"), c.failed)
		contains(t, fmt.Sprint(err), "failed turns: 1")
	}
}

func TestBrokerExitFailsTheLoad(t *testing.T) {
	_, lines, _ := takeTurns(t.Context(), t, "millrace", "one", 1, func(ctx context.Context, s step) error {
		if s.Topic == "one" && s.Pids[1] > 0 {
			check(t, syscall.Kill(s.Pids[1], syscall.SIGKILL))
			<-ctx.Done()
		}
		return nil
	})
	contains(t, lines, "broker 2 ended by itself")
}

func TestInterruptKeepsEarlierResults(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	_, lines, err := takeTurns(ctx, t, "millrace", "shapes", 2, func(_ context.Context, s step) error {
		if s.Topic == "light" {
			interrupt()
		}
		return nil
	})
	equal(t, err, context.Canceled)
	equal(t, strings.Count(lines, "\n"), 1)
}
