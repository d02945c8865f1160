package client

import (
	"log/slog"
	"sync"
	"time"
)

// warningInterval is the least time between two warnings with the same message and subject.
const warningInterval = time.Minute

// warner logs what is probably a mistake of the program, but no reason to fail the call.
type warner struct {
	logger *slog.Logger // nil: whatever slog.Default is at the time

	mu   sync.Mutex
	last map[warningKey]time.Time
}

type warningKey struct{ message, subject string }

// warn logs the message with slog's key-value pairs.
func (w *warner) warn(message string, pairs ...any) {
	logger := w.logger
	if logger == nil {
		logger = slog.Default()
	}
	logger.Warn("millrace: "+message, pairs...)
}

// warnRarely is warn for what may happen again and again. It logs the message at most once per
// warningInterval for each subject, which is of a kind such as "topic".
func (w *warner) warnRarely(message, kind, subject string, pairs ...any) {
	key, now := warningKey{message, subject}, time.Now()
	w.mu.Lock()
	last, warned := w.last[key]
	if warned && now.Sub(last) < warningInterval {
		w.mu.Unlock()
		return
	}
	if w.last == nil {
		w.last = map[warningKey]time.Time{}
	}
	w.last[key] = now
	w.mu.Unlock()
	w.warn(message, append([]any{kind, subject}, pairs...)...)
}
