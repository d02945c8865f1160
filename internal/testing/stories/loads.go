package stories

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/txnload"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

const (
	// loadTimeout is how long a load may take to start, to go on, or to finish.
	loadTimeout = 3 * time.Minute
	// movesTimeout is how long a story waits for moves of transactions, of which a zombie is rare.
	movesTimeout = 10 * time.Minute
)

// A load is clients that work on the cluster, with a checker of what they are told. The checker adds its
// violations to the faults with which the load was started.
type load interface {
	// await returns once each kind of its clients has gone on.
	await(context.Context) error
	// finish ends the clients in order, and judges their history.
	finish(context.Context) error
	// Close stops the clients at once.
	Close()
	// String sums up what the clients have done.
	String() string
}

// A starter starts the load of a step.
type starter func(p *player, ctx context.Context, step story.Step, faults *durability.Faults) (load, error)

var starters = map[story.Kind]starter{
	story.StartRecords:      (*player).startRecords,
	story.StartStock:        (*player).startStock,
	story.StartTransactions: (*player).startTransactions,
	story.StartFavoring:     (*player).startTransactions,
	story.StartQueue:        (*player).startQueue,
	story.StartKeys:         (*player).startKeys,
	story.StartRepeats:      (*player).startRepeats,
	story.StartProjection:   (*player).startProjection,
	story.StartErasures:     (*player).startErasures,
	story.StartArchiveCheck: (*player).startArchiveCheck,
}

// A startedLoad is a load of the story.
type startedLoad struct {
	load
	step   story.Step
	faults *durability.Faults
	// ledger is set for a load of records.
	ledger *durability.Ledger
	// losses is the number of groups whose majority the story had destroyed when it started.
	losses int
	// isFinished is used only by the goroutine that plays the steps.
	isFinished bool
}

// losses returns the number of groups whose majority the story has destroyed.
func (w *world) losses() int {
	return len(slices.DeleteFunc(w.allGroups(), func(g *group) bool { return !g.mayLose }))
}

// excuses reports whether the story has destroyed a majority since a load started. No checker allows for that.
func (w *world) excuses(l *startedLoad) bool { return w.losses() > l.losses }

// playLoad plays one of the steps of loads.
func (p *player) playLoad(ctx context.Context, step story.Step) error {
	switch step.Kind {
	case story.ExpectWrites:
		return p.expectWrites(ctx, step.Duration)
	case story.AwaitLoads:
		return p.awaitLoads(ctx)
	case story.AwaitMoves:
		return p.awaitMoves(ctx, moves[step.Move], step.Count)
	case story.AwaitRecords:
		return p.awaitRecords(ctx, int64(step.Count)*1_000_000)
	case story.FinishLoads:
		return p.finishLoads(ctx)
	}
	return p.startLoad(ctx, step)
}

// startLoad starts the load of a step.
func (p *player) startLoad(ctx context.Context, step story.Step) error {
	starting, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()

	faults := durability.NewFaults()
	l, err := starters[step.Kind](p, starting, step, faults)
	if err != nil {
		return err
	}

	started := &startedLoad{load: l, step: step, faults: faults, losses: ask(p, (*world).losses)}
	if records, isRecords := l.(*recordLoad); isRecords {
		started.ledger = records.Ledger()
	}

	p.locked(func(*world) { p.loads = append(p.loads, started) })
	return nil
}

// allLoads returns the loads that were started.
func (p *player) allLoads() []*startedLoad {
	return ask(p, func(*world) []*startedLoad { return slices.Clone(p.loads) })
}

// runningLoads returns the loads that have not been finished.
func (p *player) runningLoads() []*startedLoad {
	return slices.DeleteFunc(p.allLoads(), func(l *startedLoad) bool { return l.isFinished })
}

// loadOn returns the load of records that has a topic, or nil.
func (p *player) loadOn(topic string) *startedLoad {
	for _, l := range p.allLoads() {
		if l.ledger != nil && l.step.Topic == topic {
			return l
		}
	}
	return nil
}

// transactions returns the load of transactions, which must run.
func (p *player) transactions() *txnload.Load {
	for _, l := range p.runningLoads() {
		if transactions, found := l.load.(transactionLoad); found {
			return transactions.Load
		}
	}
	panic("the story has started no load of transactions")
}

// lookAtLoads reports what the checkers have found so far.
func (p *player) lookAtLoads() {
	for _, l := range p.allLoads() {
		if !ask(p, func(w *world) bool { return w.excuses(l) }) {
			p.report(violationsIn(l.faults, fmt.Sprintf("%q", l.step))...)
		}
	}
}

// awaitLoads waits until each load has gone on.
func (p *player) awaitLoads(ctx context.Context) error {
	for _, l := range p.runningLoads() {
		err := p.withinLoadTimeout(ctx, l, l.await)
		if err != nil {
			return err
		}
	}
	return nil
}

// finishLoads ends and judges the loads that run, in the order of their starts.
func (p *player) finishLoads(ctx context.Context) error {
	err := p.awaitLoads(ctx)
	if err != nil {
		return err
	}

	for _, l := range p.runningLoads() {
		err := p.withinLoadTimeout(ctx, l, l.finish)
		if err != nil {
			return err
		}

		l.Close()
		l.isFinished = true
		p.logf("  %s: %s", l.step, l.load)

		isExcused := ask(p, func(w *world) bool { return w.excuses(l) })
		if isExcused && p.options.LeavesNothingOut {
			return fmt.Errorf("%q cannot be judged, since the story has destroyed a majority", l.step)
		}

		p.locked(func(*world) {
			if l.ledger != nil {
				p.result.Acknowledged += int(l.ledger.Counts().Acknowledged)
			}
			if isExcused {
				// Nothing has judged it, so it counts as not played.
				p.result.LeftOut = append(p.result.LeftOut, l.step)
			}
		})
	}
	return nil
}

// withinLoadTimeout calls a method of a load, unless the load is excused. A failure ends the story.
func (p *player) withinLoadTimeout(ctx context.Context, l *startedLoad, method func(context.Context) error) error {
	if ask(p, func(w *world) bool { return w.excuses(l) }) {
		return nil
	}

	limited, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()

	err := method(limited)
	if ctx.Err() != nil {
		return ctx.Err()
	}

	p.lookAtLoads()
	if err != nil {
		p.report(violation(LoadGoesOn, "%q: %v", l.step, err))
		return errAbandoned
	}
	return nil
}

// closeLoads stops all loads at once.
func (p *player) closeLoads() {
	for _, l := range p.runningLoads() {
		l.Close()
	}
}

// awaitMoves waits until the load of transactions has made a move so often.
func (p *player) awaitMoves(ctx context.Context, move txnload.Move, times int) error {
	deadline := time.Now().Add(movesTimeout)
	for {
		made := p.transactions().Moves()[move]
		if made >= times {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("only %d times in %v: %s", made, movesTimeout, move)
		}

		err := sleep(ctx, watchInterval)
		if err != nil {
			return err
		}
	}
}

// awaitRecords waits until the loads of records have had so many acknowledged, for as long as they go on.
func (p *player) awaitRecords(ctx context.Context, records int64) error {
	for {
		var acknowledged int64
		for _, l := range p.runningLoads() {
			if l.ledger == nil {
				continue
			}

			err := p.withinLoadTimeout(ctx, l, l.await)
			if err != nil {
				return err
			}
			acknowledged += l.ledger.Counts().Acknowledged
		}
		if acknowledged >= records {
			return nil
		}

		err := sleep(ctx, watchInterval)
		if err != nil {
			return err
		}
	}
}

// expectWrites requires that the loads of records go on within a time after a majority of the brokers serves.
func (p *player) expectWrites(ctx context.Context, limit time.Duration) error {
	waiting, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()

	for !p.majorityServes(waiting) {
		err := sleep(waiting, 20*time.Millisecond)
		if err != nil {
			return fmt.Errorf("no majority of the brokers takes connections: %w", err)
		}
	}

	since := time.Now()
	for _, l := range p.runningLoads() {
		records, isRecords := l.load.(*recordLoad)
		if !isRecords {
			continue
		}

		// It waits beyond the limit, so that the next step finds a cluster that works.
		resuming, stop := context.WithDeadline(ctx, since.Add(limit+commandTimeout))
		took, quiet := records.Gaps().WaitResumed(resuming, since)
		stop()
		if ctx.Err() != nil {
			return ctx.Err()
		}

		took = took.Round(time.Millisecond)
		p.logf("  the writes to %s go on after %v", l.step.Topic, took)
		if took > limit {
			p.report(violation(WriterGoesOn, "LV: the writes to %s stand still for %v, and the partitions %v still do", l.step.Topic, took, quiet))
		}
	}
	return nil
}

// majorityServes reports whether most brokers in service take connections, which they do once they are ready.
func (p *player) majorityServes(ctx context.Context) bool {
	serving := 0
	for _, id := range ask(p, (*world).running) {
		dialing, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		conn, err := p.stage.Dial(dialing, p.stage.Addresses(id).Kafka)
		cancel()

		if err == nil {
			conn.Close()
			serving++
		}
	}
	return serving > len(ask(p, (*world).serving))/2
}
