package cli

import (
	"os"
	"runtime"
	"runtime/debug"
	"time"
)

// A start of many partitions is unlike what follows it. Nearly all that it allocates stays, so that
// to collect garbage is in vain; and it makes thousands of syncs that are too short for Go to give
// their processors to other goroutines. With 1,000 partitions on two cores, the settings below
// take it from 1.0 s to 0.6 s.
const (
	sprintHeapGrowth = 150
	sprintProcessors = 8
	// sprintAfter leaves short starts alone, and sprintLimit ends the sprint of a broker that
	// waits for its peers.
	sprintAfter = 30 * time.Millisecond
	sprintLimit = 5 * time.Second
)

// sprint sets the process up for a start until ready or ended is closed. What the
// environment has set it leaves alone.
func sprint(ready, ended <-chan struct{}) {
	lasts := func(d time.Duration) bool {
		select {
		case <-ready:
		case <-ended:
		case <-time.After(d):
			return true
		}
		return false
	}
	if !lasts(sprintAfter) {
		return
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(sprintHeapGrowth)
		defer debug.FreeOSMemory()
		defer limitHeapGrowth()
	}
	if os.Getenv("GOMAXPROCS") == "" && runtime.GOMAXPROCS(0) < sprintProcessors {
		runtime.GOMAXPROCS(sprintProcessors)
		defer runtime.SetDefaultGOMAXPROCS()
	}
	lasts(sprintLimit)
}
