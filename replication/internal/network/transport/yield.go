package transport

import (
	"runtime"
	"time"

	"github.com/millrace/millrace/replication/internal/base/timing"
)

// A goroutine that yields, or that the network wakes, joins Go's global run queue. A process that is
// short of processor time may not get to it for a second, while it still serves its timers. Neither
// side of a connection must take that for silence.

// longestYield bounds how long a control connection holds back its frames to batch them.
const longestYield = timing.Ping / 4

// runQueueServed returns a channel that is closed once the goroutines that are now in the global run
// queue have begun to run.
func runQueueServed() <-chan struct{} {
	served := make(chan struct{})
	go func() {
		runtime.Gosched()
		close(served)
	}()
	return served
}

// yieldBriefly is runtime.Gosched for at most longestYield.
func yieldBriefly() {
	select {
	case <-runQueueServed():
	case <-time.After(longestYield):
	}
}
