package client

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLogIsRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		w := &warner{logger: slog.New(slog.NewTextHandler(&log, nil))}
		for range 2 {
			for range 25 {
				w.event("moved", "group", "a")
				w.warnRarely("failed", "group", "a")
			}
			w.warnRarely("failed", "group", "b")
			time.Sleep(warningInterval)
		}
		for words, want := range map[string]int{`moved" group=a`: 20, `failed" group=a`: 2, "group=b": 2, "suppressed=15": 1, "suppressed=24": 1} {
			if got := strings.Count(log.String(), words); got != want {
				t.Errorf("%d lines have %q, want %d", got, words, want)
			}
		}
	})
}

func TestWatchWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reports := make(chan time.Duration, 10)
		report := func(begin time.Time) time.Duration {
			reports <- time.Since(begin)
			return warningInterval
		}
		watchWait(longWait, report)() // a short wait
		end := watchWait(longWait, report)
		time.Sleep(longWait + warningInterval + time.Second)
		end()
		time.Sleep(time.Hour)
		if len(reports) != 2 || <-reports != longWait || <-reports != longWait+warningInterval {
			t.Error("a wait must be reported after longWait and then each warningInterval, until it ends")
		}
	})
}
