package client

import (
	"errors"
	"testing"
)

func TestCountBack(t *testing.T) {
	// The even offsets have a record, and those below 100 cannot be read.
	read := func(from, to int64) (offsets []int64, next int64, _ error) {
		if from < 100 {
			return nil, 0, errLeftOut
		}
		for next = from; next < min(to, from+7); next++ {
			if next%2 == 0 {
				offsets = append(offsets, next)
			}
		}
		return offsets, next, nil
	}
	for _, test := range []struct {
		start, end, n, want int64
		err                 error
	}{
		{100, 200, 1, 198, nil},
		{100, 200, 30, 140, nil},
		{100, 200, 51, 100, nil},
		{100, 100_000, maxCounted + 5, 100_000 - 2*maxCounted - 5, nil},
		{0, 110, 10, 95, errLeftOut},
	} {
		if got, err := countBack(bounds{start: test.start, end: test.end}, test.n, read); got != test.want || !errors.Is(err, test.err) {
			t.Errorf("%+v: got %d, %v", test, got, err)
		}
	}
}
