package rules

import (
	"math"
	"testing"
)

// withOpenTransaction is a log in which a transaction has begun at offset 10.
var withOpenTransaction = Bounds{Start: 2, End: 10, High: 115}

func TestMove(t *testing.T) {
	for _, c := range []struct {
		position         Position
		found, to, asked int64
	}{
		{Position{AtStart, 0}, -1, 2, 2},
		{Position{AtStart, 20}, -1, 22, 22},
		{Position{AtStart, -1}, -1, 2, 2},
		{Position{AtStart, math.MaxInt64}, -1, 115, 115},
		{Position{AtEnd, 0}, -1, 10, 10},
		{Position{AtEnd, -1}, -1, 9, 9},
		{Position{AtEnd, 1}, -1, 10, 10},
		{Position{AtEnd, math.MinInt64}, -1, 2, 2},
		{Position{AtOffset, 0}, -1, 2, 0},
		{Position{AtOffset, 50}, -1, 50, 50},
		{Position{AtOffset, 999}, -1, 115, 999},
		{Position{AtOffset, Shifted(4, -9)}, -1, 2, -5},
		{Position{AtOffset, Shifted(4, math.MaxInt64)}, -1, 115, math.MaxInt64},
		{Position{AtTime, 1}, 7, 7, 7},
		{Position{AtTime, 1}, 0, 2, 2},
		{Position{AtTime, 1}, -1, 10, 10},
	} {
		log := withOpenTransaction
		log.Found = c.found
		if got, want := log.Move("t", 3, 4, c.position), (Move{"t", 3, 4, c.to, c.asked, 2, 115}); got != want {
			t.Errorf("%+v: got %+v, want %+v", c.position, got, want)
		}
	}
}

func TestOffsetOutside(t *testing.T) {
	for offset, want := range map[int64]string{
		5: "",
		1: `offset 1 is outside the log of topic "t" partition 1 (2 to 6), taking 2`,
		7: `offset 7 is outside the log of topic "t" partition 0 (0 to 5), taking 5; so for 1 more partition`,
		8: `offset 8 is outside the log of topic "t" partition 0 (0 to 5), taking 5; so for 2 more partitions`,
	} {
		if got := OffsetOutside("t", offset, map[int32]int64{1: 2}, map[int32]int64{0: 5, 1: 6, 2: 7}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestWithheld(t *testing.T) {
	for next, want := range map[int64]int64{4: 105, 10: 105, 50: 65, 115: 0, 200: 0} {
		if got := withOpenTransaction.Withheld(next); got != want {
			t.Errorf("from %d: got %d, want %d", next, got, want)
		}
	}
}
