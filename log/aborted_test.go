package log

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
)

// txnDraft draws a transactional batch or a marker of one of a few producers. They obey no guard,
// as a follower takes whatever its leader sends.
func (m *machine) txnDraft(t *rapid.T) draft {
	id, epoch := int64(10+rapid.IntRange(0, 3).Draw(t, "producer")), int16(m.seed/16)
	if kind := rapid.IntRange(0, 5).Draw(t, "transactional"); kind < 3 {
		stamp := segment.TxnStamp{Term: m.term, Offset: segment.Offset(m.seed)}
		return markerDraft(m.term, segment.Marker{ProducerID: id, Epoch: epoch, Commit: kind == 2, Stamp: stamp})
	}
	return txnBatch(m.term, id, epoch, int32(m.seed), 1+int(m.seed%3))
}

// checkTransactions compares what a read_committed consumer is told with what all entries say that
// there ever were.
func checkTransactions(l *Log, list []stored) error {
	open := map[int64]segment.Offset{}
	var aborted []segment.AbortedTransaction
	for _, s := range list[:l.Applied()] {
		h, _ := segment.DecodeHeader(s.frame)
		first, isOpen := open[h.ProducerID]
		if m, err := segment.DecodeMarker(s.frame); err == nil {
			if delete(open, m.ProducerID); isOpen && !m.Commit {
				aborted = append(aborted, segment.AbortedTransaction{ProducerID: m.ProducerID, First: first, Last: s.base})
			}
		} else if h.Attributes.Transactional() && !isOpen {
			open[h.ProducerID] = s.base
		}
	}
	slices.SortFunc(aborted, func(a, b segment.AbortedTransaction) int { return cmp.Compare(a.First, b.First) })
	high, lastStable := l.Watermarks()
	want := high
	for _, first := range open {
		want = min(want, max(first, l.StartOffset()))
	}
	if count, _ := l.OpenTransactions(); lastStable != want || count != len(open) {
		return fmt.Errorf("last stable offset %d with %d open transactions, must be %d with %v", lastStable, count, want, open)
	}
	for from := l.StartOffset(); from < high; from += 1 + (high-from)/4 { // densely where it changes
		for _, to := range []segment.Offset{from + 1, from + 7, high} {
			want := slices.DeleteFunc(slices.Clone(aborted), func(a segment.AbortedTransaction) bool { return a.Last < from || a.First >= to })
			if got := l.Aborted(from, to); !slices.Equal(got, want) {
				return fmt.Errorf("aborted from %d to %d: %v, must be %v", from, to, got, want)
			}
		}
	}
	return nil
}

// TestModelTransactions runs the machine with transactions: no checkpoint, roll, truncation, trim
// or crash loses or invents an open or an aborted one.
func TestModelTransactions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newMachine(t, rapid.SampledFrom([]time.Duration{0, time.Hour}).Draw(t, "interval"))
		m.transactions = true
		actions := m.actions()
		actions["append and apply"] = func(t *rapid.T) { m.append(t); m.apply(t) }
		actions["append and apply all"] = func(t *rapid.T) {
			for m.append(t); m.applied < m.l.LastIndex(); {
				m.apply(t)
			}
		}
		t.Repeat(actions)
		_ = m.l.Close()
	})
}

// TestReadCommittedDuringRetention: a read that retention overtakes never returns aborted records
// without their abort.
func TestReadCommittedDuringRetention(t *testing.T) {
	disk := crashfs.New(1)
	l := create(t, smallOptions(disk.Mount()))
	defer l.Close()
	mustAppend(t, l, txnBatch(1, 7, 0, 0, 1), abortDraft(7, 0, 1), batchOfRecords(1, 1, 5000, 1, 0), batchOfRecords(1, 1, 5000, 2, 0))
	must(t, applyAll(l))
	s, aborted, err := l.ReadCommitted(0, 4, 1, true)
	if s.Release(); len(aborted) != 1 || err != nil {
		t.Fatalf("aborted %v, %v", aborted, err)
	}
	mustAppend(t, l, trimDraft(1, 3, 3))
	disk.Inject(crashfs.Fault{Op: crashfs.OpRead, Nth: 1, Do: func() {
		must(t, applyAll(l))
		must(t, l.Reclaim())
	}})
	if s, aborted, err = l.ReadCommitted(0, 4, 1, true); !errors.Is(err, ErrOffsetOutOfRange) {
		t.Errorf("%d bytes with aborted %v, %v", s.Length, aborted, err)
	}
}
