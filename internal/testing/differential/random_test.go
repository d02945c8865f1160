//go:build differential

package differential

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// sequences runs a random sequence for each seed from 1 to seeds, or as the flags say. prepare sets
// a scene up and returns its generators; each step calls one of them.
func sequences(t *testing.T, seeds, steps int, prepare func(*scene) []func()) {
	first, last := uint64(1), uint64(max(seeds, *seedsFlag))
	if *seedFlag != 0 {
		first, last = *seedFlag, *seedFlag
	}
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			s := newScene(t)
			s.seed, s.rand = seed, rand.New(rand.NewPCG(seed, 0))
			generators := prepare(s)
			for step := 0; step < steps && !s.diverged; step++ {
				pick(s, generators...)()
			}
		})
	}
}

// pick draws one of the values.
func pick[T any](s *scene, values ...T) T { return values[s.rand.IntN(len(values))] }

// mostly draws the usual value four times in five, and else one of the odd ones.
func mostly[T any](s *scene, usual T, odd ...T) T {
	if s.chance(80) {
		return usual
	}
	return pick(s, odd...)
}

// chance is true in so many cases of a hundred.
func (s *scene) chance(percent int) bool { return s.rand.IntN(100) < percent }

// some draws a list of up to limit entries; now and then it is empty or null.
func some[T any](s *scene, limit int, draw func() T) []T {
	if s.chance(8) {
		return pick(s, nil, []T{})
	}
	list := make([]T, 1+s.rand.IntN(limit))
	for i := range list {
		list[i] = draw()
	}
	return list
}

// anyVersion gives a request one of the versions that both brokers advertise.
func (s *scene) anyVersion(req kmsg.Request) kmsg.Request {
	return at(pick(s, versions(kmsg.Key(req.Key()))...), req)
}

// sortedKeys gives the cases of a map an order that is the same in every run.
func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
