package logging

import (
	"fmt"
	"testing"
	"time"
)

func TestLimiter(t *testing.T) {
	const dropped = "dropped"
	each := &Limiter{Period: 10 * time.Second, Lines: 2}
	once := &Limiter{Period: 10 * time.Second, Lines: 2, OncePerSubject: true}
	for _, row := range []struct {
		second           int64
		message, subject string
		each, once       string
	}{
		{3, "full", "a", "[]", "[]"},
		{3, "full", "a", "[]", dropped},
		{4, "full", "b", dropped, "[lines_left_out 1]"},
		{4, "slow", "a", "[]", "[]"},
		{12, "full", "c", dropped, dropped},
		{13, "full", "a", "[lines_left_out 2]", "[lines_left_out 1]"},
		{13, "full", "b", "[]", "[]"},
	} {
		for limiter, want := range map[*Limiter]string{each: row.each, once: row.once} {
			got := dropped
			if args, ok := limiter.Allow(time.Unix(row.second, 0), row.message, row.subject, nil); ok {
				got = fmt.Sprint(args)
			}
			if got != want {
				t.Errorf("%+v, once per subject %t: %s", row, limiter.OncePerSubject, got)
			}
		}
	}
}
