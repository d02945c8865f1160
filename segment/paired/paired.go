// Package paired is for benchmarks whose figure is a ratio: how fast some work is beside the
// bare system calls or the library that it cannot do without. Machines and their disks change
// their pace from second to second, so the two take turns, and the median of the turns counts.
package paired

import (
	"slices"
	"testing"
	"time"
)

// Run calls ours and bare in turns, each going first every other time, and reports two metrics:
// "x-bare", the median of bare's time over ours (1 is as fast, less is slower), and
// "x-bare-in-all", the same of the sums, which shows what is paid seldom. The benchmark's own time
// and allocations are those of ours alone. A call should take a millisecond or more.
func Run(b *testing.B, ours, bare func()) {
	var ratios []float64
	var ourSum, bareSum time.Duration
	untimed := func() time.Duration {
		b.StopTimer()
		defer b.StartTimer()
		return took(bare)
	}
	b.ReportAllocs()
	for b.Loop() {
		var our, their time.Duration
		if len(ratios)%2 == 0 {
			our, their = took(ours), untimed()
		} else {
			their, our = untimed(), took(ours)
		}
		ratios, ourSum, bareSum = append(ratios, float64(their)/float64(our)), ourSum+our, bareSum+their
	}
	slices.Sort(ratios)
	b.ReportMetric(ratios[len(ratios)/2], "x-bare")
	b.ReportMetric(float64(bareSum)/float64(ourSum), "x-bare-in-all")
}

// Times is work that is done n times over.
func Times(n int, work func()) func() {
	return func() {
		for range n {
			work()
		}
	}
}

func took(work func()) time.Duration {
	begun := time.Now()
	work()
	return time.Since(begun)
}
