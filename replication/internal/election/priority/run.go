package priority

import (
	"sync"
	"time"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/transport"
)

// Work is something to do for each of many groups, which may begin an election there.
type Work struct {
	// Groups are distinct. Those of equal rank go in this order.
	Groups []transport.GroupID
	// Workers is the most calls of Do at a time.
	Workers int
	// Do does the work for Groups[index], and reports whether an election is to be expected.
	Do func(index int) (electing bool)
	// Elected reports whether such an election has ended. Only the goroutine of Run calls it.
	Elected func(transport.GroupID) bool
	// Tick is called at every timing.Poll while groups wait, on the goroutine of Run. It may be nil.
	Tick func()
	// Stopped reports whether Run should begin no further work. Only the goroutine of Run calls it.
	Stopped func() bool
}

// outcome is the result of one call of Work.Do.
type outcome struct {
	index    int
	electing bool
}

// Run does work in order, as fast as a Window allows. A group whose rank rises meanwhile moves
// forward. Run does not wait for the last elections. It returns the indexes of the groups that it
// has left out because it was stopped.
func Run(o *Order, work Work) (left []int) {
	q := o.openQueue(work.Groups)
	defer o.closeQueue(q)

	// No send blocks, because dispatch keeps at most work.Workers calls in flight.
	indexes := make(chan int, work.Workers)
	outcomes := make(chan outcome, work.Workers)
	var workers sync.WaitGroup
	for range min(work.Workers, len(work.Groups)) {
		workers.Go(func() {
			for index := range indexes {
				outcomes <- outcome{index, work.Do(index)}
			}
		})
	}

	work.dispatch(func() (int, bool) { return o.next(q) }, indexes, outcomes)
	close(indexes)
	workers.Wait()

	for index, found := o.next(q); found; index, found = o.next(q) {
		left = append(left, index)
	}
	return left
}

// dispatch passes groups to the workers, until all are passed or the work is stopped.
func (work Work) dispatch(next func() (int, bool), indexes chan<- int, outcomes <-chan outcome) {
	poll := time.NewTicker(timing.Poll)
	defer poll.Stop()

	var window Window
	waiting := len(work.Groups)
	running := 0
	for waiting > 0 && !work.Stopped() {
		if running < min(work.Workers, window.Room()) {
			index, _ := next()
			indexes <- index
			waiting--
			running++
			continue
		}

		select {
		case done := <-outcomes:
			running--
			if done.electing {
				window.Add(work.Groups[done.index])
			}
		case <-poll.C:
			window.Update(work.Elected)
			if work.Tick != nil {
				work.Tick()
			}
		}
	}
}
