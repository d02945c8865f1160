package transfer

import (
	"cmp"
	"maps"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/tools/copier"
)

// Work counts the offsets that a command has yet to copy, or a comparison to read.
type Work struct{ Copy, Compare atomic.Int64 }

// Parallel is how many topics, partitions or groups are handled at a time.
const Parallel = 4

// ForEach calls f for all items, a few at a time, and waits for the calls.
func ForEach[T any](items []T, f func(T)) {
	var g errgroup.Group
	g.SetLimit(Parallel)
	for _, item := range items {
		g.Go(func() error {
			f(item)
			return nil
		})
	}
	_ = g.Wait() // no function fails
}

// SortedPartitions returns the keys of a map, by topic and index.
func SortedPartitions[V any](m map[partition]V) []partition {
	return slices.SortedFunc(maps.Keys(m), func(a, b partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
	})
}

// SchedulesFirst returns the order in which copies become writable. A schedule delivers nothing until
// its topic follows, while one that an interruption left behind its topic would be stopped.
func SchedulesFirst[T any](topics []T, isSchedule func(T) bool) []T {
	var schedules, others []T
	for _, t := range topics {
		if isSchedule(t) {
			schedules = append(schedules, t)
		} else {
			others = append(others, t)
		}
	}
	return append(schedules, others...)
}

type partition = copier.Partition

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
