package host

import (
	"errors"

	"github.com/millrace/millrace/log"
)

// Topics of millrace.durability=replicated (docs/guarantees.md) acknowledge what a majority has in
// memory. Each node syncs the logs of such topics once an interval, on one goroutine (log.Flusher);
// what a node lost when its machine went down, its peers have, as long as a majority did not:
// probation.go keeps a replica that lost something from electing a leader without it.
//
// Each replica follows a change of the topic for itself, as soon as its node has heard of
// it. On the way to fsync its next acknowledgement waits for the sync of everything before
// it; on the way to replicated its log says so, durably, before it first does without.

// flushFailed is what the flusher and the checkpointer do with a log that they could not sync.
func (h *Host) flushFailed(err error) {
	var fatal *log.FatalError
	if errors.As(err, &fatal) {
		h.fatalFor(fatal.Dir)(err)
	}
}
