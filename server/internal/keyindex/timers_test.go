package keyindex

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/segment"
)

// The table is large enough for its queues to merge, and some rounds come in order.
func TestLargeTableKeepsTheDueOrder(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 6))
	table := newTable(&configs.Topic{Schedule: true})
	model := map[hash]timer{}
	offset := segment.Offset(0)

	for round := range int64(12) {
		for i := range int64(10_000) {
			e := entry{timer: timer{key: hashOf(fmt.Append(nil, random.IntN(40_000))), offset: offset}}
			offset++
			e.due = random.Int64N(100_000)
			if round%3 == 0 {
				e.due = 100_000*round + i
			}
			e.tombstone = random.IntN(5) == 0

			table.add(&e)
			model[e.key] = e.timer
			if e.tombstone {
				delete(model, e.key)
			}
		}

		want := slices.SortedFunc(maps.Values(model), compareTimers)
		got := table.soonest(math.MaxInt, math.MaxInt64, 0)
		if !slices.EqualFunc(got, want, func(o segment.Offset, e timer) bool { return o == e.offset }) {
			t.Fatalf("round %d: %d records are not in the order of the model's %d", round, len(got), len(want))
		}

		for _, delivered := range want[:len(want)/4] {
			table.add(&entry{timer: delivered, tombstone: true})
			delete(model, delivered.key)
		}
	}
}
