package login

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// The logins themselves are tested with their handlers, in package api.

// S6: a flood of names cannot grow the table, and a name that keeps failing stays in it.
func TestPenaltiesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPenalties()
		for i := range 8 * generationSize {
			if p.fail("host", strconv.Itoa(i), time.Second); i%(generationSize/2) == 0 {
				p.fail("host", "alice", time.Second)
			}
		}
		if size, delay := len(p.recent)+len(p.older), time.Until(p.fail("host", "alice", time.Second)); size > 2*generationSize || delay != maxDelay {
			t.Errorf("%d entries, and a delay of %v", size, delay)
		}
	})
}
