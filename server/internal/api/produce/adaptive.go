package produce

import (
	"sync"
	"time"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
)

// zstd's quick level takes half the time of its usual one, and half as much disk again.
// Unless the user has named a codec, a broker uses it for tiny batches, and for all while the usual
// level does not keep up. Consumers cannot tell the two apart.

const (
	// quickLevel is on the scale of compression.zstd.level.
	quickLevel = -1
	// tinyBatch is the size below which zstd spends about half of its time on tables.
	tinyBatch = 4 << 10
	// quickGain is how many times as long the usual level takes for a large batch.
	quickGain = 2
	// overloadShare is the share of the processor slots' time above which the usual level holds
	// producers up. Replication and the network need the rest.
	overloadShare = 0.45
	// maxBacklog is how far compression may be behind that share before batches fall back.
	maxBacklog = 120 * time.Millisecond
)

// prepareAdapting is prepareBatch at the level that suits the batch's size and the broker's load.
func (h *Handler) prepareAdapting(frame []byte, s *configs.Topic, check *recordChecks, now time.Time) (prepared, *apierror.Error) {
	header, err := segment.DecodeHeader(frame)
	adapts := s.Adaptive && err == nil && header.Attributes.Codec() == segment.CodecNone
	if !adapts || len(frame) < tinyBatch {
		return prepareBatch(frame, s, check, adapts, now)
	}
	quick := h.backlog.tooLong(now)
	batch, failure := prepareBatch(frame, s, check, quick, now)
	h.backlog.add(now, time.Now(), quick, cap(h.processors))
	if quick && failure == nil {
		h.meter.FellBack()
	}
	return batch, failure
}

// compressQuickly is compress at zstd's quick level.
func compressQuickly(p *prepared) *apierror.Error {
	out, err := segment.Recode(p.frame, segment.CodecZstd, quickLevel, int64(len(p.frame)))
	if err != nil {
		return apierror.FromBatch(err)
	}
	if len(out) < len(p.frame) {
		p.frame, p.fresh = out, true
	}
	return nil
}

// backlog is how far the usual level would be behind if it had only overloadShare of the slots. It
// counts the quick batches too, or a fallback would end as soon as it helped. The zero value is
// ready to use, also concurrently.
type backlog struct {
	mu      sync.Mutex
	drained time.Time // guarded by mu
}

// add counts a batch that has held one of that many slots.
func (b *backlog) add(began, now time.Time, quick bool, slots int) {
	work := time.Duration(float64(now.Sub(began)) / (overloadShare * float64(slots)))
	if quick {
		work *= quickGain
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	// The first bound keeps a stall of the process from counting as load. The second ends a fallback
	// soon after its load.
	work = min(work, maxBacklog/time.Duration(slots+1))
	b.drained = now.Add(min(max(b.drained.Sub(now), 0)+work, 2*maxBacklog))
}

func (b *backlog) tooLong(now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.drained.Sub(now) > maxBacklog
}
