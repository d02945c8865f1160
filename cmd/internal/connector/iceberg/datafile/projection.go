package datafile

import (
	"fmt"
	"slices"
)

// origin says how a column is filled from a file of the same or an earlier schema.
type origin struct {
	// column is the index of the file's column to read.
	column int

	// added is set if the file lacks the field. All its values are then null, but their levels must
	// still tell which structs and list elements exist above it. So parent is the deepest of those
	// that the file has, and column is another one below that.
	added  bool
	parent node
}

// project finds the origin of each wanted column among a file's, whose uncompressed sizes are given.
// It fails rather than lose or misread a column.
func project(wanted, stored []leaf, sizes []int64) ([]origin, error) {
	wantedIDs := make(map[int32]bool, len(wanted))
	for i := range wanted {
		wantedIDs[wanted[i].id] = true
	}

	storedByID := make(map[int32]int, len(stored))
	for i := range stored {
		if !wantedIDs[stored[i].id] {
			return nil, fmt.Errorf("the file has the column %s, which the table lacks", &stored[i])
		}
		storedByID[stored[i].id] = i
	}

	origins := make([]origin, len(wanted))
	for i := range wanted {
		to := &wanted[i]
		column, found := storedByID[to.id]
		if !found {
			added, err := originOfAdded(to, stored, sizes)
			if err != nil {
				return nil, err
			}
			origins[i] = added
			continue
		}

		from := &stored[column]
		if !slices.Equal(from.path, to.path) || !canWiden(from, to) {
			return nil, fmt.Errorf("the column %s has another type in the file than in the table", to)
		}
		origins[i] = origin{column: column}
	}
	return origins, nil
}

// originOfAdded picks the smallest of the stored columns that share the most ancestors with a new one.
func originOfAdded(added *leaf, stored []leaf, sizes []int64) (origin, error) {
	best, bestShared := 0, 0
	for i := range stored {
		shared := sharedNodes(added.path, stored[i].path)
		if shared > bestShared || (shared == bestShared && sizes[i] < sizes[best]) {
			best, bestShared = i, shared
		}
	}

	parent := added.path[bestShared-1]
	firstNew := added.path[bestShared]
	if firstNew.definition == parent.definition {
		return origin{}, fmt.Errorf("the file lacks the required column %s", added)
	}
	return origin{column: best, added: true, parent: parent}, nil
}

// sharedNodes returns the length of the common start of two paths.
func sharedNodes(a, b []node) (count int) {
	for count < min(len(a), len(b)) && a[count] == b[count] {
		count++
	}
	return count
}
