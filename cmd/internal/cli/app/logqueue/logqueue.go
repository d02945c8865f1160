// Package logqueue keeps a log whose reader has stopped from stopping the program. Lines wait in a
// bounded queue. Those that do not fit are dropped and counted.
package logqueue

import (
	"bytes"
	"io"
	"sync"
	"time"
)

const (
	// maxBytes bounds the lines that wait.
	maxBytes = 1 << 20
	// patience is how long a line's author waits for a reader that has kept up so far. A line is thus
	// usually written when Write returns, and a crash right after it does not lose it.
	patience = 20 * time.Millisecond
)

// Writer passes each Write on whole, and in order. It is safe for concurrent use.
type Writer struct {
	out       io.Writer
	onDropped func(lines int)

	mu      sync.Mutex
	lines   [][]byte
	bytes   int
	dropped int
	drained chan struct{} // closed when the queue has run empty; nil while it is
}

// New returns a Writer. It calls onDropped when the reader has caught up after lines were dropped.
// onDropped may write to the Writer.
func New(out io.Writer, onDropped func(lines int)) *Writer {
	return &Writer{out: out, onDropped: onDropped}
}

// Write queues one line. It never fails.
func (w *Writer) Write(line []byte) (int, error) {
	if first := w.add(line); first {
		go w.drain()
		w.Flush(patience)
	}
	return len(line), nil
}

// Flush waits until all lines are written, or for at most limit.
func (w *Writer) Flush(limit time.Duration) {
	w.mu.Lock()
	drained := w.drained
	w.mu.Unlock()
	if drained == nil {
		return
	}

	select {
	case <-drained:
	case <-time.After(limit):
	}
}

// add queues or drops a line, and reports whether the caller must start drain.
func (w *Writer) add(line []byte) (first bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.bytes >= maxBytes {
		w.dropped++
		return false
	}

	w.lines = append(w.lines, bytes.Clone(line))
	w.bytes += len(line)
	if w.drained != nil {
		return false
	}
	w.drained = make(chan struct{})
	return true
}

// drain writes until the queue is empty.
func (w *Writer) drain() {
	for {
		lines, dropped := w.take()
		if len(lines) == 0 {
			return
		}

		if dropped > 0 {
			// The queue has room now, and the report lands behind these lines, where the gap is.
			w.onDropped(dropped)
		}
		for _, line := range lines {
			_, _ = w.out.Write(line) // There is nowhere to report a log that fails.
		}
	}
}

// take empties the queue. If it was empty already, the caller must stop draining.
func (w *Writer) take() (lines [][]byte, dropped int) {
	w.mu.Lock()
	defer w.mu.Unlock()

	lines, dropped = w.lines, w.dropped
	w.lines, w.bytes, w.dropped = nil, 0, 0
	if len(lines) == 0 {
		close(w.drained)
		w.drained = nil
	}
	return lines, dropped
}
