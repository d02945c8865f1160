package table

import (
	"cmp"
	"maps"
	"slices"
)

const (
	// FullFileBytes is the size at which a writer ends a file. It lies well above the last size class, so that
	// the file is never merged.
	FullFileBytes = 40 << 20
	// maxMergeBytes bounds the inputs of one merge, and of one compaction.
	maxMergeBytes = 64 << 20
	// filesToMerge is how many files of one day and size class start a merge.
	filesToMerge = 10
)

// sizeClass returns the class of a file, or false if it is too large to be merged. As only files of one
// class are merged, a row is written again a few times, and not at each merge of its day.
func sizeClass(size int64) (class int, isSmall bool) {
	for class, limit := range []int64{1 << 20, 8 << 20, 32 << 20} {
		if size < limit {
			return class, true
		}
	}
	return 0, false
}

// smallFile is a data file of the current snapshot that is in a size class, or that an erasure removes.
type smallFile struct {
	path, manifest string
	day            int32
	size, rows     int64
	sequenceNumber int64
}

// planMerges returns the inputs of each file that the next compaction writes.
func planMerges(files []smallFile) (merges [][]smallFile) {
	type group struct {
		day   int32
		class int
	}

	groups := map[group][]smallFile{}
	for _, file := range files {
		class, _ := sizeClass(file.size)
		key := group{file.day, class}
		groups[key] = append(groups[key], file)
	}

	smallestFirst := func(a, b group) int { return cmp.Or(cmp.Compare(a.class, b.class), cmp.Compare(a.day, b.day)) }
	var total int64
	for _, key := range slices.SortedFunc(maps.Keys(groups), smallestFirst) {
		if len(groups[key]) < filesToMerge {
			continue
		}

		inputs, size := oldestForOneFile(groups[key])
		total += size
		if total > maxMergeBytes {
			break
		}
		merges = append(merges, inputs)
	}
	return merges
}

// oldestForOneFile returns as many of the oldest files as give a full one. Those are at least two.
func oldestForOneFile(files []smallFile) (inputs []smallFile, size int64) {
	slices.SortStableFunc(files, func(a, b smallFile) int { return cmp.Compare(a.sequenceNumber, b.sequenceNumber) })

	for _, file := range files {
		if size >= FullFileBytes || size+file.size > maxMergeBytes {
			break
		}
		inputs = append(inputs, file)
		size += file.size
	}
	return inputs, size
}
