//go:build unix

package archiver_test

import (
	"context"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

// BenchmarkArchiveCost separates what producers pay for the archive from what they pay for the store
// of BenchmarkProduce, which copies each chunk into the brokers' heap and keeps it there.
// The store here forgets the chunks. The processor time includes the sync after the last write.
func BenchmarkArchiveCost(b *testing.B) {
	all := ratios{}
	for turn := 0; b.Loop(); turn++ {
		var plain, archived fillCost
		if turn%2 == 0 {
			plain = measureFill(b, false)
			archived = measureFill(b, true)
		} else {
			archived = measureFill(b, true)
			plain = measureFill(b, false)
		}

		all.add("rate/without", plain.wall, archived.wall)
		all.add("cpu/without", archived.processor, plain.processor)
	}
	all.report(b)
}

// fillCost is what three brokers and their producer take for benchRecords.
type fillCost struct{ wall, processor time.Duration }

// measureFill fills a topic of a new cluster.
func measureFill(b *testing.B, archived bool) fillCost {
	r := benchRig(b, 3, archived)
	defer r.discard()
	r.create()
	if archived {
		r.store.Inject(forgetChunks)
		r.sync()
	}

	runtime.GC()
	before, began := processorTime(b), time.Now()
	r.fill()
	wall := time.Since(began)
	if archived {
		r.sync()
	}
	return fillCost{wall: wall, processor: processorTime(b) - before}
}

// forgetChunks takes as long as the store of benchRig, and keeps all objects but chunks.
func forgetChunks(_ context.Context, verb, name string, serve func() error) error {
	time.Sleep(30 * time.Millisecond)
	if verb == "put" && strings.HasSuffix(name, ".chunk") {
		return nil
	}
	return serve()
}

// processorTime returns what this process has used so far, with its time in the kernel.
func processorTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
