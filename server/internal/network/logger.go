package network

import (
	"log/slog"
	"sync"
	"time"
)

// At most linesPerPeriod lines of one message are logged in each logPeriod.
const (
	linesPerPeriod = 20
	logPeriod      = 10 * time.Second
)

// rateLimitedLogger logs warnings that clients can cause as often as they like, without letting them
// fill the disk. The zero value is ready for concurrent use.
type rateLimitedLogger struct {
	mu        sync.Mutex
	byMessage map[string]lineCount
}

// lineCount counts the lines of one message in the current period.
type lineCount struct {
	since           time.Time
	logged, leftOut int
}

// warn logs a constant message, unless it was logged too often in this period. The next line that
// is logged then says how many were left out.
func (c *rateLimitedLogger) warn(logger *slog.Logger, message string, args ...any) {
	c.mu.Lock()
	count := c.byMessage[message]
	if time.Since(count.since) >= logPeriod {
		if count.leftOut > 0 {
			args = append(args, "lines_left_out", count.leftOut)
		}
		count = lineCount{since: time.Now()}
	}
	if count.logged < linesPerPeriod {
		count.logged++
	} else {
		count.leftOut++
	}
	if c.byMessage == nil {
		c.byMessage = map[string]lineCount{}
	}
	c.byMessage[message] = count
	c.mu.Unlock()
	if count.leftOut == 0 {
		logger.Warn(message, args...)
	}
}
