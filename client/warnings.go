package client

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

const (
	// warningInterval is the time in which the lines with one message and subject are counted.
	warningInterval = time.Minute
	// eventsPerInterval bounds the lines about events, such as rebalances, each of which tells
	// something new.
	eventsPerInterval = 10
)

// warner writes the client's log: what is probably a mistake of the program but no reason to fail
// the call, what goes wrong without a call to report it, and events of normal operation.
type warner struct {
	logger *slog.Logger // nil: whatever slog.Default is at the time

	mu     sync.Mutex
	recent map[warningKey]*recentLines
}

type warningKey struct{ message, subject string }

// recentLines counts the lines with one message and subject.
type recentLines struct {
	since           time.Time
	logged, dropped int
}

func (w *warner) target() *slog.Logger {
	if w.logger == nil {
		return slog.Default()
	}
	return w.logger
}

// warn logs the message with slog's key-value pairs.
func (w *warner) warn(message string, pairs ...any) { w.target().Warn("millrace: "+message, pairs...) }

// warnRarely is warn for what may happen again and again. It logs the message at most once per
// warningInterval for each subject, which is of a kind such as "topic".
func (w *warner) warnRarely(message, kind, subject string, pairs ...any) {
	w.logLimited(slog.LevelWarn, 1, message, kind, subject, pairs...)
}

// eventLevel is the level of normal operation. slog's default logger shows Info, and a program that
// has not asked for a log must stay quiet.
func (w *warner) eventLevel() slog.Level {
	if w.logger == nil {
		return slog.LevelDebug
	}
	return slog.LevelInfo
}

// event logs something that happens in normal operation.
func (w *warner) event(message, kind, subject string, pairs ...any) {
	w.logLimited(w.eventLevel(), eventsPerInterval, message, kind, subject, pairs...)
}

// logLimited logs at most limit lines with this message and subject per warningInterval. The next
// line tells how many it has dropped.
func (w *warner) logLimited(level slog.Level, limit int, message, kind, subject string, pairs ...any) {
	logger := w.target()
	if !logger.Enabled(context.Background(), level) {
		return
	}
	dropped, ok := w.admit(warningKey{message, subject}, limit)
	if !ok {
		return
	}
	pairs = append([]any{kind, subject}, pairs...)
	if dropped > 0 {
		pairs = append(pairs, "suppressed", dropped)
	}
	logger.Log(context.Background(), level, "millrace: "+message, pairs...)
}

func (w *warner) admit(key warningKey, limit int) (dropped int, ok bool) {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	lines := w.recent[key]
	if lines == nil {
		if w.recent == nil {
			w.recent = map[warningKey]*recentLines{}
		}
		lines = &recentLines{since: now}
		w.recent[key] = lines
	}
	if now.Sub(lines.since) >= warningInterval {
		dropped, *lines = lines.dropped, recentLines{since: now}
	}
	if lines.logged >= limit {
		lines.dropped++
		return 0, false
	}
	lines.logged++
	return dropped, true
}
