package dispatch

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func recordAt(offset int64) *kgo.Record { return &kgo.Record{Topic: "t", Offset: offset} }

func TestLedgerAgainstList(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	l, next := NewLedger(), int64(0)
	var open []int64
	for step := range 5000 {
		switch offset := next + random.Int64N(3); random.IntN(5) { // compaction leaves gaps
		case 0, 1:
			l.Begin(recordAt(offset))
			open, next = append(open, offset), offset+1
		case 2:
			l.Skip(recordAt(offset))
			next = offset + 1
		default:
			offset = next - random.Int64N(20) // also finished ones, and some never given
			if len(open) > 0 && random.IntN(2) == 0 {
				offset = open[random.IntN(len(open))]
			}
			l.Finish(recordAt(offset))
			open = slices.DeleteFunc(open, func(o int64) bool { return o == offset })
		}
		if got, want := l.Offsets()["t"][0].Offset, slices.Min(append(slices.Clone(open), next)); got != want {
			t.Fatalf("step %d: offset %d, want %d", step, got, want)
		}
	}
}

func TestLedgerForgetsFinishedRecords(t *testing.T) {
	l := NewLedger()
	l.Begin(recordAt(0))
	for offset := range int64(1000) {
		l.Begin(recordAt(offset + 1))
		l.Finish(recordAt(offset + 1))
	}
	if kept := len(l.partitions[Partition{"t", 0}].slots); kept > 3 {
		t.Errorf("%d slots for one unfinished record", kept)
	}
}

func TestLedgerDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, begin := NewLedger(), time.Now()
		l.Begin(recordAt(7))
		if left := l.Drain(t.Context(), partitions(0), time.Second); len(left) != 1 || left[0].Offset != 7 || left[0].Since != begin {
			t.Errorf("left: %v", left)
		}
		time.AfterFunc(time.Second, func() { l.Finish(recordAt(7)) })
		if left := l.Drain(t.Context(), partitions(0), time.Hour); left != nil || time.Since(begin) != 2*time.Second {
			t.Errorf("left after %s: %v", time.Since(begin), left)
		}
	})
}
