package produce

import (
	"sync"
	"time"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
)

// LZ4 takes a third of zstd's time and half as much disk again. Unless the user has named a codec, a
// broker uses it for tiny batches, and for all while zstd does not keep up. Snappy costs the same,
// but a Java consumer that was set up to load zstd's native library may be unable to load snappy's.
// It reads LZ4 without one.

const (
	// tinyBatch is the size below which zstd spends about half of its time on tables.
	tinyBatch = 4 << 10
	// overloadWindow is the time over which the compressors' load is measured.
	overloadWindow = 100 * time.Millisecond
	// overloadShare is the share of a window for which overloaded compressors are busy.
	overloadShare = 0.5
	// fallbackGain is how many times zstd's rate the producers must reach for LZ4 to be worth its disk.
	fallbackGain = 1.1
	// maxBacklog bounds how long a fallback outlasts its load.
	maxBacklog = 500 * time.Millisecond
	// maxFallback is how long a fallback lasts before zstd is measured again.
	maxFallback = 5 * time.Second
)

// prepareAdapting is prepareBatch with the codec that suits the batch's size and the broker's load.
func (h *Handler) prepareAdapting(frame []byte, s *configs.Topic, now time.Time) (prepared, *apierror.Error) {
	header, err := segment.DecodeHeader(frame)
	switch {
	case !s.Adaptive || err != nil || header.Attributes.Codec() != segment.CodecNone:
		return prepareBatch(frame, s, s.AtRest, now)
	case len(frame) < tinyBatch:
		return prepareBatch(frame, s, segment.CodecLZ4, now)
	case h.overload.fallsBack(len(frame), now):
		h.meter.FellBack()
		return prepareBatch(frame, s, segment.CodecLZ4, now)
	}
	batch, failure := prepareBatch(frame, s, s.AtRest, now)
	h.overload.compressed(len(frame), now, time.Now(), cap(h.processors))
	return batch, failure
}

// overload decides whether zstd keeps up. Busy compressors begin a fallback, but cannot tell when to
// end it, since LZ4 relieves them. So it lasts while producers send more than zstd got through. The
// zero value is ready to use, also concurrently.
type overload struct {
	mu sync.Mutex
	// The current window: its start, and the bytes and the time of its zstd batches.
	since time.Time
	bytes int
	busy  time.Duration
	// wasOverloaded is the verdict on the window before. One alone may be a burst or a stall.
	wasOverloaded bool

	rate    float64   // zstd's bytes a second in recent windows
	drained time.Time // when zstd would be done with the fallback's batches, which ends it
}

// compressed counts a batch that zstd has compressed in one of that many slots.
func (o *overload) compressed(bytes int, began, now time.Time, slots int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if now.Before(o.drained) {
		return
	}
	if o.bytes == 0 || began.Sub(o.since) > 2*overloadWindow {
		o.since, o.bytes, o.busy = began, 0, 0
	}
	o.bytes += bytes
	o.busy += now.Sub(began)
	window := now.Sub(o.since)
	if window < overloadWindow {
		return
	}
	// The rate falls slowly, or after a stall of the process any load would seem too much for zstd.
	rate := float64(o.bytes) / window.Seconds()
	o.rate, o.bytes = max(rate, (15*o.rate+rate)/16), 0
	overloaded := o.busy.Seconds() >= overloadShare*float64(slots)*window.Seconds()
	if overloaded && o.wasOverloaded {
		o.drained = now.Add(overloadWindow)
	}
	o.wasOverloaded = overloaded
}

// fallsBack reports whether a batch gets LZ4, and counts it if so.
func (o *overload) fallsBack(bytes int, now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !now.Before(o.drained) {
		return false
	}
	if now.Sub(o.since) < maxFallback {
		takes := time.Duration(float64(bytes) / (fallbackGain * o.rate) * float64(time.Second))
		o.drained = now.Add(min(o.drained.Sub(now)+takes, maxBacklog))
	}
	return true
}
