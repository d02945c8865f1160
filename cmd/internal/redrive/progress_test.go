package redrive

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
		var p progress
		for range 8 {
			s := Selection{Group: rapid.SampledFrom([]string{"", "a", "b", "c"}).Draw(t, "selection")}
			until, left := rapid.Int64Range(p.offset, int64(len(groups))).Draw(t, "until"), int64(math.MaxInt64)
			for offset := p.offset; offset < until; offset++ {
				if sent[offset] = sent[offset] || takes(s, offset); !sent[offset] {
					left = min(left, offset)
				}
			}
			next := p.after(s, until, left)
			var err error
			if p, err = parseProgress(next.offset, next.metadata()+"  "); err != nil {
				t.Fatal(err)
			}
			for offset := range int64(len(groups)) {
				passed := slices.ContainsFunc(p.passes, func(pass pass) bool { return offset < pass.Until && takes(pass.Selection, offset) })
				if remembered := offset < p.offset || passed; remembered != sent[offset] {
					t.Fatalf("offset %d: sent %v, but the progress is %+v", offset, sent[offset], p)
				}
			}
			if len(p.passes) > 3 {
				t.Fatalf("a selection is stored twice: %+v", p)
			}
		}
	})
}
