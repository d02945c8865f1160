// Package simdisk has what the tests on virtual time do to the disk of a whole broker.
package simdisk

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
)

// SlowSyncs makes every sync of a broker's segments and journal take d, until the returned function is
// called. Other files are spared: a goroutine that waits for a sync.Mutex stops the virtual clock,
// and both an index and the model of the metadata store hold one while they sync.
func SlowSyncs(disk *crashfs.FS, d time.Duration) (remove func()) {
	var faults []*crashfs.Injected
	slow := func(pathEnds string) {
		faults = append(faults, disk.Inject(crashfs.Fault{Op: crashfs.OpSync, PathEnds: pathEnds, Repeat: true, Do: func() { time.Sleep(d) }}))
	}

	for digit := range 10 { // a segment's name ends in a digit
		slow(fmt.Sprintf("%d.log", digit))
	}
	slow("/journal")
	slow("/probe.sync")

	return func() {
		for _, f := range faults {
			f.Remove()
		}
	}
}
