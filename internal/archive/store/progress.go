package store

import (
	"context"
	"io"
	"slices"
	"sync/atomic"
	"time"
)

// progressBytes is how much a download must receive for its time limit to begin again. Many downloads may
// share a slow link, and one that is repeated begins at its first byte.
const progressBytes = 64 << 10

// progress is when an attempt has last received a part of its response.
type progress struct {
	began time.Time
	after atomic.Int64 // a time.Duration since began
}

// progressKey is the key of the *progress in an attempt's context.
type progressKey struct{}

func (p *progress) note()               { p.after.Store(int64(time.Since(p.began))) }
func (p *progress) last() time.Duration { return time.Duration(p.after.Load()) }

// receive reads a body of a known size. An error means a broken connection, and says nothing about the object.
func receive(attempt context.Context, body io.Reader, size int64) ([]byte, error) {
	progress := attempt.Value(progressKey{}).(*progress)

	data := make([]byte, size)
	for part := range slices.Chunk(data, progressBytes) {
		if _, err := io.ReadFull(body, part); err != nil {
			return nil, err
		}
		progress.note()
	}
	return data, nil
}
