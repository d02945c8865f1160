package log

import (
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
)

func TestTombstonesWaitForReaders(t *testing.T) {
	b := newTable(t, crashfs.New(1))
	b.policy.ReaderWait = 10 * time.Hour
	expectWaiting := func(when string, want WaitingTombstones) {
		t.Helper()
		if got, _ := b.WaitingTombstones(b.policy, b.with.Now); got != want {
			t.Errorf("%s, these tombstones wait: %+v, want %+v", when, got, want)
		}
	}

	b.seal("a=0 b=1 a b", "c=4")
	b.leaves(2, 3, 4)
	deadline := b.with.Now.Add(b.policy.ReaderWait)
	expectWaiting("within their retention", WaitingTombstones{})

	b.wait(3 * time.Hour)
	b.leaves(2, 3, 4)
	expectWaiting("after their retention", WaitingTombstones{Start: 2, End: 5, Deadline: deadline})

	b.with.Finished = 3
	b.leaves(3, 4)
	expectWaiting("once the first was read", WaitingTombstones{Start: 3, End: 5, Deadline: deadline})

	b.wait(8 * time.Hour)
	expectWaiting("after the deadline", WaitingTombstones{})
	b.leaves(4)
}
