// Package paired runs benchmarks whose result is a ratio: the speed of some work relative to the
// bare system calls or library calls that it needs. The speed of machines and disks varies from
// second to second, so [Run] alternates between the two and reports the median ratio:
//
//	paired.Run(b, appendToLog, writeAndSync)
package paired

import (
	"slices"
	"testing"
	"time"
)

// Run calls ours and bare alternately, swapping their order each time, and reports two metrics.
// "x-bare" is the median of bare's time divided by ours: 1 is equally fast, and less is slower.
// "x-bare-in-all" is the ratio of the sums, which includes rare costs. The benchmark's own time and
// allocations cover only ours. A call should take a millisecond or more.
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

// Times returns a function that calls work n times.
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
