package log

import (
	"bytes"
	"context"

	"github.com/millrace/millrace/segment"
)

// Usage is what a log takes on the disk. Its JSON is shown to operators: fields may be added, never
// renamed.
type Usage struct {
	// Segments is how many it has, and Compacted how many of them were compacted.
	Segments  int `json:"segments"`
	Compacted int `json:"compacted_segments"`
	// ActiveBytes is the size of the frames in the segment that is written.
	ActiveBytes int64 `json:"active_bytes"`
	// SampledBytes is the size of some batches, and SampledPlainBytes that of the same without
	// compression.
	SampledBytes      int64 `json:"sampled_bytes"`
	SampledPlainBytes int64 `json:"sampled_plain_bytes"`
}

const (
	// sampleBytes is how much is read at each place, or one larger batch.
	sampleBytes = 16 << 10
	// maxSampleInflated bounds the bytes of one batch; one that has more is left out.
	maxSampleInflated = 32 << 20
)

// Usage counts the segments, and reads as a consumer would at some places, evenly spread over the
// offsets, until ctx ends. Nothing is counted for it when records are appended.
func (l *Log) Usage(ctx context.Context, places int) Usage {
	l.mu.RLock()
	u := Usage{Segments: len(l.segments), Compacted: compactedPrefix(l.segments), ActiveBytes: l.end.position}
	start, end := l.start, l.highWatermark
	l.mu.RUnlock()
	for n, next := 0, start; n < places && next < end && ctx.Err() == nil; n++ {
		slice, err := l.Read(max(next, start+(end-start)*segment.Offset(n)/segment.Offset(places)), end, sampleBytes, true)
		if err != nil { // trimmed meanwhile, or damaged
			continue
		}
		u.sample(ctx, slice)
		next = slice.Next
		slice.Release()
	}
	return u
}

func (u *Usage) sample(ctx context.Context, slice Slice) {
	s := segment.NewScanner(bytes.NewReader(slice.Bytes), 0, slice.Length, sampleBytes)
	if slice.File != nil {
		s = segment.NewScanner(slice.File, slice.Position, slice.Position+slice.Length, sampleBytes)
	}
	for h, _, err := s.Header(); err == nil && ctx.Err() == nil; h, _, err = s.Header() {
		frame, err := s.Frame(h)
		if err == nil {
			frame, err = segment.Inflate(frame, maxSampleInflated)
		}
		if s.Pass(h); err == nil {
			u.SampledBytes += int64(h.FrameSize())
			u.SampledPlainBytes += int64(len(frame))
		}
	}
}
