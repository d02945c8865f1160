package share

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestRecordsBehindASlowHandlerAreReleasedOnce(t *testing.T) {
	var w worker
	s, long := newSession(1), time.Now().Add(-maxQueued)
	for i, l := range []*lock{{delivery: 2, fetched: long}, {delivery: 1, fetched: long}, {delivery: 1, fetched: time.Now().Add(time.Hour)}} {
		l.offset, l.session, l.record = int64(i), s, &kgo.Record{}
		s.locks[l.place], w.waiting = l, append(w.waiting, l)
	}
	if w.releaseQueued(); len(w.waiting) != 2 || len(s.finished) != 1 || s.finished[0].offset != 1 || s.finished[0].outcome != kgo.AckRelease {
		t.Errorf("%d wait, and finished are %v", len(w.waiting), s.finished)
	}
}
