package log

import (
	"bytes"
	"context"

	"github.com/millrace/millrace/segment"
)

// Usage describes a log's disk usage. Operators see its JSON, so fields may be added but never
// renamed.
type Usage struct {
	// Segments is the number of segments, of which Compacted were compacted.
	Segments  int `json:"segments"`
	Compacted int `json:"compacted_segments"`
	// ActiveBytes is the size of the frames in the active segment.
	ActiveBytes int64 `json:"active_bytes"`
	// SampledBytes is the size of some sampled batches, and SampledPlainBytes their size without
	// compression.
	SampledBytes      int64 `json:"sampled_bytes"`
	SampledPlainBytes int64 `json:"sampled_plain_bytes"`
}

const (
	// sampleBytes is how much is read per sample, unless one batch is larger.
	sampleBytes = 16 << 10
	// maxSampleInflated bounds a sampled batch's uncompressed size. Larger batches are skipped.
	maxSampleInflated = 32 << 20
)

// Usage counts the segments, and samples batches at the given number of evenly spread offsets until
// ctx ends. Sampling keeps this accounting off the append path.
func (l *Log) Usage(ctx context.Context, places int) Usage {
	l.mu.RLock()
	u := Usage{Segments: len(l.segments), Compacted: compactedPrefix(l.segments), ActiveBytes: l.end.position}
	start, end := l.start, l.highWatermark
	l.mu.RUnlock()
	for n, next := 0, start; n < places && next < end && ctx.Err() == nil; n++ {
		slice, err := l.Read(max(next, start+(end-start)*segment.Offset(n)/segment.Offset(places)), end, sampleBytes, true)
		if err != nil { // trimmed meanwhile, or corrupt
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
