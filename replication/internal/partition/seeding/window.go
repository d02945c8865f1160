package seeding

import (
	"context"
	"sync"
	"time"

	"github.com/millrace/millrace/log"
)

const (
	// maxReads bounds the reads in flight of one transfer, however small its files are.
	maxReads = 64
	// lateRead is how long a read may take before the window shrinks. Reads then only queue, for a narrow
	// link or the sender's throttle, and a change of that throttle would not reach them.
	lateRead = time.Second
)

// readCall is a read in flight.
type readCall struct {
	asked read
	// sent is closed once the read has passed the throttle, and done once the fields below are set.
	sent, done chan struct{}

	data []byte
	took time.Duration // without the wait for the receiver's throttle
	err  error
}

// window holds the reads of a transfer that are in flight, or wait to be written, in the order of the
// seed. Only the transfer's goroutine uses it.
type window struct {
	maxBytes int64 // with 0, there is one read at a time
	limit    int64 // grows up to maxBytes while reads are timely

	calls []*readCall
	bytes int64 // of calls

	ctx     context.Context // of calls; nil until the first
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// beginsWith reports whether the oldest read is the given one.
func (w *window) beginsWith(asked read) bool {
	return len(w.calls) > 0 && w.calls[0].asked == asked
}

// next returns the read that follows the newest, and whether to make it now. The window is not empty.
func (w *window) next(files []log.SeedFile) (asked read, now bool) {
	asked = w.calls[len(w.calls)-1].asked
	asked.position += int64(asked.length)
	if asked.position == files[asked.file].Size {
		asked.file++
		asked.position = 0
	}
	if asked.file == len(files) {
		return read{}, false
	}

	asked.length = int(min(files[asked.file].Size-asked.position, MaxRead))
	return asked, len(w.calls) < maxReads && w.bytes+int64(asked.length) <= w.limit
}

// start begins a read, which run makes in a goroutine of its own. Reads pass the throttle one by one, so
// that they are sent in order, and only one at a time has reserved a part of the rate.
func (w *window) start(ctx context.Context, asked read, run func(context.Context, *readCall)) {
	if w.ctx == nil {
		w.ctx, w.cancel = context.WithCancel(ctx)
	}

	var previousSent chan struct{}
	if len(w.calls) > 0 {
		previousSent = w.calls[len(w.calls)-1].sent
	}

	call := &readCall{asked: asked, sent: make(chan struct{}), done: make(chan struct{})}
	w.calls = append(w.calls, call)
	w.bytes += int64(asked.length)

	calling := w.ctx
	w.running.Go(func() {
		defer close(call.done)
		if previousSent != nil {
			<-previousSent
		}
		run(calling, call)
	})
}

// take waits for the oldest read, removes it, and returns its outcome.
func (w *window) take() ([]byte, error) {
	call := w.calls[0]
	<-call.done

	w.calls[0] = nil
	w.calls = w.calls[1:]
	w.bytes -= int64(call.asked.length)

	if call.err != nil || call.took > lateRead {
		w.limit /= 2
	} else {
		w.limit = min(max(w.limit, MaxRead)+int64(call.asked.length), w.maxBytes)
	}
	return call.data, call.err
}

// drop cancels all reads, and waits for their goroutines.
func (w *window) drop() {
	if w.ctx == nil {
		return
	}

	w.cancel()
	w.running.Wait()
	w.ctx, w.cancel = nil, nil
	w.calls, w.bytes = nil, 0
}
