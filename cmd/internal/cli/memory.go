package cli

import (
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// heapGrowth is by how many percent the heap of a broker may grow before garbage is
// collected; Go's own value is 100. Measured with 1 KiB records on three brokers: a fifth
// less memory at the peak, and no difference in processor time that could be told from noise.
const heapGrowth = 50

// limitHeapGrowth applies heapGrowth, unless the environment has a GOGC: who sets one knows
// why. It is the process's own setting, so a program with a broker inside keeps its own.
func limitHeapGrowth() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(heapGrowth)
	}
}

const (
	// idleHeapGrowth takes the place of heapGrowth in a broker that has done little for
	// idleAfter. Room for garbage saves a busy one processor time, and an idle one next to none.
	idleHeapGrowth = 15
	idleAfter      = 3 * time.Second
	// idleBytes is the most that it has allocated in that time. Under a light load collections are
	// rare too, and what was given back would be taken again at once, page by page.
	idleBytes = 8 << 20
)

// shrinkWhileIdle gives an idle broker's garbage back to the system, until ended is closed. With
// a GOGC in the environment it returns at once.
func shrinkWhileIdle(ended <-chan struct{}) {
	heap := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/objects:bytes"}}
	for before := uint64(0); os.Getenv("GOGC") == ""; {
		select {
		case <-ended:
			return
		case <-time.After(idleAfter):
		}
		metrics.Read(heap)
		allocated, live, all := heap[0].Value.Uint64(), heap[1].Value.Uint64(), heap[2].Value.Uint64()
		if allocated-before <= idleBytes && all > live+live/100*idleHeapGrowth {
			debug.FreeOSMemory()
		}
		before = allocated
	}
}
