package deadletter

import (
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// TestProgressIsExact plays runs with any selections that end anywhere, and compares what the
// stored progress takes for sent with what was.
func TestProgressIsExact(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		groups := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "c"}), 1, 30).Draw(t, "dead letters")
		takes := func(s Selection, offset int64) bool { return s.Group == "" || s.Group == groups[offset] }
		sent := make([]bool, len(groups))
		var p Progress
		for range 8 {
			s := Selection{Group: rapid.SampledFrom([]string{"", "a", "b", "c"}).Draw(t, "selection")}
			until, left := rapid.Int64Range(p.Offset, int64(len(groups))).Draw(t, "until"), int64(math.MaxInt64)
			for offset := p.Offset; offset < until; offset++ {
				if sent[offset] = sent[offset] || takes(s, offset); !sent[offset] {
					left = min(left, offset)
				}
			}
			next := p.After(s, until, left)
			var err error
			if p, err = ParseProgress(next.Offset, next.Metadata()+"  "); err != nil {
				t.Fatal(err)
			}
			for offset := range int64(len(groups)) {
				if next, exact := p.Next(groups[offset]); !exact || offset < next != sent[offset] {
					t.Fatalf("offset %d: sent %v, but its group goes on at %d", offset, sent[offset], next)
				}
				passed := slices.ContainsFunc(p.Passes, func(pass Pass) bool { return offset < pass.Until && takes(pass.Selection, offset) })
				if remembered := offset < p.Offset || passed; remembered != sent[offset] {
					t.Fatalf("offset %d: sent %v, but the progress is %+v", offset, sent[offset], p)
				}
			}
			if len(p.Passes) > 3 {
				t.Fatalf("a selection is stored twice: %+v", p)
			}
		}
	})
}
