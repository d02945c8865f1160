package server

import (
	"log/slog"
	"sync"
	"time"
)

// So many lines of one message are logged in each period.
const (
	complaintLines  = 20
	complaintPeriod = 10 * time.Second
)

// complaints logs what clients can cause as often as they like, without letting them fill
// the disk. The zero value is ready for concurrent use.
type complaints struct {
	mu        sync.Mutex
	byMessage map[string]complaint
}

// complaint counts the lines of one message.
type complaint struct {
	since           time.Time
	logged, leftOut int
}

// warn logs a constant message, unless that was done too often. The next line then says
// how many were left out.
func (c *complaints) warn(logger *slog.Logger, message string, args ...any) {
	c.mu.Lock()
	count := c.byMessage[message]
	if time.Since(count.since) >= complaintPeriod {
		if count.leftOut > 0 {
			args = append(args, "lines_left_out", count.leftOut)
		}
		count = complaint{since: time.Now()}
	}
	if count.logged < complaintLines {
		count.logged++
	} else {
		count.leftOut++
	}
	if c.byMessage == nil {
		c.byMessage = map[string]complaint{}
	}
	c.byMessage[message] = count
	c.mu.Unlock()
	if count.leftOut == 0 {
		logger.Warn(message, args...)
	}
}
