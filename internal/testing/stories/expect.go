package stories

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/latency"
	"github.com/millrace/millrace/internal/testing/stories/stage"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

// notes are what steps have found, for later ones. Only the goroutine that plays the steps uses them.
type notes struct {
	// found is the value of $FOUND, and twin that of $TWIN.
	found, twin string
	// records and gaps are by label.
	records map[string][]acknowledgement
	gaps    map[string][]time.Duration

	// terms is the sum of the leader epochs in countedTopic.
	terms        int
	countedTopic string

	identities map[int]string
	// entries has the length of each noted log.
	entries map[durability.Replica]int
	latency latency.Medians
}

// An expecter judges one expectation. Each method returns why that does not hold, or nil.
type expecter struct {
	*watcher
	step story.Step
}

// expectations has the method for each of [story.ExpectationKinds].
var expectations = map[story.Kind]func(expecter, context.Context) error{
	story.ExpectCommits:      expecter.commits,
	story.ExpectElected:      expecter.someElected,
	story.ExpectNoGap:        expecter.noGap,
	story.NoteGap:            expecter.noteGap,
	story.ExpectGaps:         expecter.gaps,
	story.ExpectGapsBeyond:   expecter.gaps,
	story.ExpectNewClient:    expecter.newClient,
	story.ExpectRecords:      expecter.records,
	story.ExpectNothingStale: expecter.nothingStale,
	story.NoteLatency:        expecter.noteLatency,
	story.ExpectLatency:      expecter.usualLatency,

	story.ExpectLeaders:     expecter.leaders,
	story.ExpectReplicas:    expecter.reassigned,
	story.ExpectInSync:      expecter.inSync,
	story.ExpectEqualLogs:   expecter.equalLogs,
	story.NoteElections:     expecter.noteElections,
	story.ExpectElections:   expecter.fewElections,
	story.NoteLogs:          expecter.noteLogs,
	story.ExpectEntries:     expecter.moreEntries,
	story.ExpectQuarantined: expecter.quarantined,

	story.ExpectOutput:     expecter.output,
	story.ExpectDenial:     expecter.strangerFails,
	story.ExpectRareOutput: expecter.rareOutput,
	story.ExpectLog:        expecter.logs,
	story.ExpectExit:       expecter.exits,
	story.ExpectRunning:    expecter.allRun,
	story.ExpectWaiting:    expecter.allWait,
	story.ExpectMetrics:    expecter.metrics,
	story.ExpectUntouched:  expecter.untouched,
	story.NoteIdentities:   expecter.noteIdentities,
	story.ExpectIdentities: expecter.sameIdentities,
}

// expect plays an expectation. One that does not hold ends the story, since the later steps rely on it.
func (p *player) expect(ctx context.Context, step story.Step) error {
	e := expecter{p.newWatcher(), step}
	defer e.close()

	err := expectations[step.Kind](e, ctx)
	if err == nil || ctx.Err() != nil || errors.Is(err, stage.ErrCannotPlay) {
		return err
	}

	p.report(violation(ExpectationHolds, "%s: %v", step, err))
	return errAbandoned
}

// deadline returns the end of the step's time.
func (e expecter) deadline() time.Time { return e.script.acted.Add(e.step.Duration) }

// inTime runs a wait that ends with its context, and requires that it has succeeded by the deadline.
func (e expecter) inTime(ctx context.Context, wait func(context.Context) error) error {
	ctx, cancel := context.WithDeadline(ctx, e.deadline())
	defer cancel()

	err := wait(ctx)
	if err != nil {
		return err
	}

	took := time.Since(e.script.acted).Round(time.Millisecond)
	if took > e.step.Duration {
		return fmt.Errorf("it took %v", took)
	}
	e.logf("  it took %v", took)
	return nil
}

// pollInTime requires that a check passes by the deadline.
func (e expecter) pollInTime(ctx context.Context, check func() error) error {
	return e.inTime(ctx, func(context.Context) error { return poll(ctx, e.deadline(), check) })
}

// forEach returns the first failure of a check among the step's brokers.
func (e expecter) forEach(check func(id int) error) error {
	for _, id := range e.step.Brokers {
		err := check(id)
		if err != nil {
			return fmt.Errorf("node %d: %w", id, err)
		}
	}
	return nil
}
