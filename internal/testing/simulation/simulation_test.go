package simulation

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/checker"
	"github.com/millrace/millrace/internal/testing/durability/keyedload"
	"github.com/millrace/millrace/internal/testing/durability/txnload"
)

var (
	seedsFlag   = flag.Int("seeds", 0, "how many fresh seeds TestFreshSeeds runs")
	seedFlag    = flag.Uint64("seed", 0, "the first seed that TestFreshSeeds runs; 0 draws it")
	txnFlag     = flag.Bool("transactions", false, "TestFreshSeeds skips the seeds without transactions and a queue")
	detailsFlag = flag.Bool("details", false, "print what happened in every run")
	againFlag   = flag.Int("again", 10, "how often a seed that failed is tried again")
)

const (
	// stuck is how much real time a run may take. It is hundreds of times the usual, since the
	// machine may be busy, and a cluster that does not recover is written to for 90 s of virtual
	// time.
	stuck = 5 * time.Minute
	// minOperations is how many client operations must be checked in an average run. With fewer,
	// the clusters did too little for a pass to mean anything. minCommits is the same for committed
	// offsets.
	minOperations = 1000
	minCommits    = 300
	// minTransactions is the same for committed transactions, in the runs that have them.
	minTransactions = 20
	// minAccepts is the same for the records that the workers of those runs accept.
	minAccepts = 100
	// manySeeds is the number of runs within which each kind of fault must occur.
	manySeeds = 100
	// manyTransactionalRuns is the same for the moves of the transactional load. Any manySeeds
	// seeds in a row have that many runs with transactions.
	manyTransactionalRuns = manySeeds / 11 * 3
	// manyKeyedRuns is the same for the events of the keyed load.
	manyKeyedRuns = 5
	// minLongest is how many operations porcupine must have explained in one history.
	minLongest = 10_000
)

// fixedSeeds are always run.
var fixedSeeds = []uint64{1, 7, 11, 4, 19}

// runKind simulates one seed in a bubble of its own. kind is simulate or simulateMistake.
func runKind(t *testing.T, kind func(uint64) *Result, seed uint64) *Result {
	t.Helper()
	var result *Result
	done := make(chan struct{})
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		watch(seed, done)
	}()
	defer func() { close(done); <-watched }()
	synctest.Test(t, func(*testing.T) { result = kind(seed) })
	result.judge()
	return result
}

// watch exits the program if a run hangs. A goroutine that waits for a mutex stops the virtual
// clock, and testing/synctest does not detect that.
func watch(seed uint64, done <-chan struct{}) {
	select {
	case <-done:
	case <-time.After(stuck):
		stacks := make([]byte, 4<<20)
		stacks = stacks[:runtime.Stack(stacks, true)]
		fmt.Fprintf(os.Stderr, "seed %d: the simulation stands still\n%s\n", seed, stacks)
		os.Exit(1)
	}
}

// mustHold runs a seed; if it fails, it says what happened and how often the same
// seed fails again, since a seed does not decide everything.
func mustHold(t *testing.T, seed uint64) *Result {
	t.Helper()
	return kindMustHold(t, simulate, seed)
}

// kindMustHold is mustHold for either kind of run.
func kindMustHold(t *testing.T, kind func(uint64) *Result, seed uint64) *Result {
	t.Helper()
	r := runKind(t, kind, seed)
	if *detailsFlag {
		t.Logf("seed %d: %+v, %d operations\n%s", seed, r.Counts, r.Operations, r.Trace)
	}
	if r.Err == nil {
		return r
	}
	repeated := 0
	for range *againFlag {
		if runKind(t, kind, seed).Err != nil {
			repeated++
		}
	}
	t.Errorf("seed %d: %v\n\nThe same seed failed again in %d of %d tries. What happened, by the virtual clock:\n%s\n\n%s",
		seed, r.Err, repeated, *againFlag, r.Trace, r.logs)
	return r
}

func TestFixedSeeds(t *testing.T) {
	total := newTally()
	for _, seed := range fixedSeeds {
		total.add(mustHold(t, seed))
	}
	t.Log(total)
	if err := total.idle(); err != nil {
		t.Error(err)
	}
}

// firstSeed returns the seed that the flags name, or draws one.
func firstSeed() uint64 {
	if *seedFlag != 0 {
		return *seedFlag
	}
	return uint64(time.Now().UnixNano()) % 1_000_000_000
}

// TestFreshSeeds is what make simulate runs; make test-slow asks for no fresh seed.
func TestFreshSeeds(t *testing.T) {
	seeds, first := *seedsFlag, firstSeed()
	if seeds == 0 {
		return
	}
	t.Logf("seeds %d to %d", first, first+uint64(seeds)-1)
	total := newTally()
	for i := range seeds {
		seed := first + uint64(i)
		if *txnFlag && !transactional(seed) {
			continue
		}
		r := mustHold(t, seed)
		if r.Err != nil {
			t.Fatalf("seed %d failed: %v", seed, r.Err) // once more: the logs above are long
		}
		total.add(r)
		if n := i + 1; n%100 == 0 {
			t.Logf("%d seeds: %s", n, total)
		}
	}
	t.Log(total)
	if err := total.idle(); err != nil {
		t.Error(err)
	}
	if seeds >= manySeeds && !*txnFlag {
		total.enough(t)
	}
	if total.transactionalRuns >= manyTransactionalRuns {
		total.enoughMoves(t)
	}
}

// TestIdleRunsProveNothing: however few the runs are.
func TestIdleRunsProveNothing(t *testing.T) {
	for name, c := range map[string]struct {
		operations, commits, transactions, accepts int
		idle                                       bool
	}{
		"all at work":            {30 * minOperations, 30 * minCommits, 5 * minTransactions, 5 * minAccepts, false},
		"hardly a record":        {30*minOperations - 1, 30 * minCommits, 5 * minTransactions, 5 * minAccepts, true},
		"hardly a position":      {30 * minOperations, 30*minCommits - 1, 5 * minTransactions, 5 * minAccepts, true},
		"hardly a transaction":   {30 * minOperations, 30 * minCommits, 5*minTransactions - 1, 5 * minAccepts, true},
		"hardly an accept":       {30 * minOperations, 30 * minCommits, 5 * minTransactions, 5*minAccepts - 1, true},
		"nothing, and no faults": {0, 0, 0, 0, true},
	} {
		total := newTally()
		total.runs, total.operations, total.commits = 35, c.operations, c.commits
		total.transactionalRuns, total.transactions, total.accepts = 5, c.transactions, c.accepts
		if err := total.idle(); (err != nil) != c.idle {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// tally adds up what runs did.
type tally struct {
	began                                                            time.Time
	runs, acknowledged, refused, unknown, operations, trims, commits int
	longest                                                          int
	transactionalRuns, transactions, outputs, accepts, keyedRuns     int
	steps                                                            map[string]int
}

func newTally() *tally { return &tally{began: time.Now(), steps: map[string]int{}} }

func (s *tally) add(r *Result) {
	s.runs++
	s.acknowledged += int(r.Counts.Acknowledged)
	s.refused += int(r.Counts.Refused)
	s.unknown += int(r.Counts.Unknown)
	s.operations += r.Operations
	s.longest = max(s.longest, r.Longest)
	s.trims += r.Trims
	s.commits += r.Commits
	if r.Transactions != (checker.TransactionCounts{}) {
		s.transactionalRuns++
	}
	if r.Keyed {
		s.keyedRuns++
	}
	s.transactions += r.Transactions.Committed
	s.outputs += r.Transactions.Outputs
	s.accepts += r.Queue.Accepted
	for name, n := range queueEvents(r.Queue) {
		s.steps[name] += n
	}
	for name, n := range r.Steps {
		s.steps[name] += n
	}
}

// queueEvents names what the queue's oracle needs to have seen, beside accepts.
func queueEvents(c checker.QueueCounts) map[string]int {
	return map[string]int{
		"a worker holds a record in a known term": c.Holds,
		"a worker releases a record":              c.Released,
		"a worker rejects a record":               c.Rejected,
		"a worker renews a lock":                  c.Renewed,
		"a record runs out of deliveries":         c.Exhausted,
		"a dead record is redriven":               c.Redriven,
	}
}

// String returns a report.
func (s *tally) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d runs in %v: %d batches acknowledged, %d refused, %d unknown; %d trims; %d commits and fetches, and %d operations linearizable, %d in one history",
		s.runs, time.Since(s.began).Round(time.Millisecond), s.acknowledged, s.refused, s.unknown, s.trims, s.commits, s.operations, s.longest)
	fmt.Fprintf(&b, "; in %d runs %d transactions committed, with %d outputs, and workers accepted %d records",
		s.transactionalRuns, s.transactions, s.outputs, s.accepts)
	for _, name := range slices.Sorted(maps.Keys(s.steps)) {
		fmt.Fprintf(&b, "\n    %5d times: %s", s.steps[name], name)
	}
	return b.String()
}

// idle returns an error if the clusters did so little that the runs, however many, prove nothing.
func (s *tally) idle() error {
	if s.transactions < s.transactionalRuns*minTransactions {
		return fmt.Errorf("%d transactions committed in %d runs; must be %d each on average", s.transactions, s.transactionalRuns, minTransactions)
	}
	if s.accepts < s.transactionalRuns*minAccepts {
		return fmt.Errorf("%d records accepted in %d runs; must be %d each on average", s.accepts, s.transactionalRuns, minAccepts)
	}
	for _, e := range keyedload.Events {
		if s.keyedRuns >= manyKeyedRuns && s.steps[string(e)] == 0 {
			return fmt.Errorf("in %d runs with keyed topics never: %s", s.keyedRuns, e)
		}
	}
	if runs := s.runs - s.transactionalRuns; s.operations < runs*minOperations || s.commits < runs*minCommits {
		return fmt.Errorf("%d operations, and %d commits and fetches of groups, in %d runs; must be %d and %d each on average",
			s.operations, s.commits, runs, minOperations, minCommits)
	}
	return nil
}

// enough fails the test if many runs still left something out.
func (s *tally) enough(t *testing.T) {
	t.Helper()
	if s.longest < minLongest {
		t.Errorf("the longest history has %d operations, must have %d", s.longest, minLongest)
	}
	if s.trims < s.runs {
		t.Errorf("%d trims in %d runs", s.trims, s.runs)
	}
	names := []string{crashPointMet, requestHeld, requestRepeated, unsyncedLeaderStep, orderByKey, orderByOffsets, orderOfLostTerm}
	for _, step := range steps {
		names = append(names, step.name)
	}
	for _, name := range names {
		if s.steps[name] == 0 {
			t.Errorf("in %d runs never: %s", s.runs, name)
		}
	}
}

// enoughMoves fails the test if many runs with transactions left out a move, or fenced no zombie.
func (s *tally) enoughMoves(t *testing.T) {
	t.Helper()
	for name := range queueEvents(checker.QueueCounts{}) {
		if s.steps[name] == 0 {
			t.Errorf("in %d runs with a queue never: %s", s.transactionalRuns, name)
		}
	}
	for _, move := range append(slices.Clone(txnload.Moves), txnload.ZombieFenced) {
		if s.steps[string(move)] == 0 {
			t.Errorf("in %d runs with transactions never: %s", s.transactionalRuns, move)
		}
	}
}
