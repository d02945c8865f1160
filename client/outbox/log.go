package outbox

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"time"

	"github.com/millrace/millrace/client"
)

// logInterval is the least time between two lines with the same message and topic.
const logInterval = time.Minute

// relayLog writes the log of one relay, from that relay's goroutine.
type relayLog struct {
	logger *slog.Logger
	last   map[logKey]time.Time

	down     time.Time // since when the database or the cluster fails; zero while both work
	reported bool      // a line has said so
	active   bool
}

type logKey struct{ message, topic string }

func newRelayLog(logger *slog.Logger, table string) *relayLog {
	return &relayLog{logger: cmp.Or(logger, slog.Default()).With("table", table), last: map[logKey]time.Time{}}
}

// rarely logs at most once per logInterval for a message and topic, and reports whether it has.
func (l *relayLog) rarely(level slog.Level, message, topic string, pairs ...any) bool {
	key, now := logKey{message, topic}, time.Now()
	if last, ok := l.last[key]; ok && now.Sub(last) < logInterval {
		return false
	}
	maps.DeleteFunc(l.last, func(_ logKey, last time.Time) bool { return now.Sub(last) >= logInterval })
	l.last[key] = now
	if topic != "" {
		pairs = append([]any{"topic", topic}, pairs...)
	}
	l.logger.Log(context.Background(), level, "millrace: outbox: "+message, pairs...)
	return true
}

func (l *relayLog) healthy() bool { return l.down.IsZero() }

func (l *relayLog) databaseDown(err error) {
	l.outage("the relay cannot use the database, and keeps trying", err)
}

func (l *relayLog) clusterDown(err error) {
	l.outage("the relay cannot reach the cluster, and keeps trying; events stay in the outbox", err)
}

func (l *relayLog) outage(message string, err error) {
	if l.healthy() {
		l.down = time.Now()
	}
	l.reported = l.rarely(slog.LevelError, message, "", "err", err) || l.reported
}

// working notes that the relay has done its work, as the active one or as one that waits.
func (l *relayLog) working(active bool) {
	if l.reported {
		l.logger.Info("millrace: outbox: the relay works again", "after", time.Since(l.down).Round(time.Millisecond))
	}
	if active && !l.active {
		l.logger.Debug("millrace: outbox: this relay is the active one")
	}
	l.down, l.reported, l.active = time.Time{}, false, active
}

func (l *relayLog) replaced() {
	l.rarely(slog.LevelWarn, "this relay did not renew its lease in time, and another has taken over; some events may be sent twice", "")
}

// cannotSend names no key, which may be personal data.
func (l *relayLog) cannotSend(e *event, waiting lane) {
	message := "an event cannot be sent; it is kept and tried again, and later events of its key wait until it is sent or discarded"
	if waiting.keyHash == wholeTopic {
		message = "events cannot be sent to a topic; they are kept and tried again, and other topics go on"
	}
	pairs := []any{"id", e.id, "err", e.err}
	if hint := client.Hint(e.err); hint != "" {
		pairs = append(pairs, "hint", hint)
	}
	l.rarely(slog.LevelError, message, e.topic, pairs...)
}

func (l *relayLog) released(topic string) {
	l.rarely(slog.LevelInfo, "events that had to wait are being sent", topic)
}
