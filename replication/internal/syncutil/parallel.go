package syncutil

import (
	"runtime"

	"golang.org/x/sync/errgroup"
)

// Parallel calls ParallelUpTo with four calls for each processor, which suits work that mostly
// waits for the disk, such as opening replicas.
func Parallel[T any](items []T, do func(T) error) []error {
	return ParallelUpTo(4*runtime.GOMAXPROCS(0), items, do)
}

// ParallelUpTo calls do for every item, at most limit at a time, and returns the errors in the
// order of items. An error does not stop the other calls.
func ParallelUpTo[T any](limit int, items []T, do func(T) error) []error {
	errs := make([]error, len(items))
	var group errgroup.Group
	group.SetLimit(limit)
	for i, item := range items {
		group.Go(func() error {
			errs[i] = do(item)
			return nil
		})
	}
	_ = group.Wait() // the errors are in errs
	return errs
}
