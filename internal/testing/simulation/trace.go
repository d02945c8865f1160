package simulation

import (
	"fmt"
	"strings"
	"sync"
	"time"
)

// trace lists the events of a run in order, with their virtual times.
type trace struct {
	began time.Time

	mu    sync.Mutex
	lines []string
}

// newTrace starts a trace. It must be called in the run's bubble.
func newTrace() *trace { return &trace{began: time.Now()} }

// add records an event.
func (t *trace) add(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lines = append(t.lines, fmt.Sprintf("%9.3fs  ", time.Since(t.began).Seconds())+fmt.Sprintf(format, args...))
}

// String returns a line for each event.
func (t *trace) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return strings.Join(t.lines, "\n")
}
