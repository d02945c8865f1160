// Package firstgc, once imported, puts off the first garbage collection until the heap has 16 MiB.
//
// The linked packages allocate more than Go's first goal of 4 MiB before main begins, and collecting that
// takes a fifth of a short command's processor time. This package imports little, so that Go initializes
// it before most of them. Later collections come as usual, and so do all if GOGC is set.
package firstgc

import (
	"os"
	"runtime"
	"runtime/debug"
)

// startPercent scales Go's first goal.
const startPercent = 400

func init() {
	if os.Getenv("GOGC") != "" {
		return
	}

	usual := debug.SetGCPercent(startPercent)

	// The first collection finds this object unreachable.
	runtime.AddCleanup(new(*byte), restore, usual)
}

// restore returns to the usual pace, unless the program has chosen its own meanwhile, as a broker does.
func restore(usual int) {
	current := debug.SetGCPercent(usual)
	if current != startPercent {
		debug.SetGCPercent(current)
	}
}
