package crashfs

import (
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"io"
	"sync"
)

// Wreck is a copy of a disk as a crash left it.
type Wreck struct {
	// Disk is the copy.
	Disk *FS
	// Done is set if the operation had returned.
	Done bool
	// Where describes the crash point.
	Where string
}

// Wrecks runs an operation, which may use many goroutines, and returns the disks that a crash would
// leave before each of its changes and at its end. For each point it returns a process kill, a
// power cut that keeps no unsynced change, one that keeps all, and draws random mixtures. Power
// cuts with identical results are returned once. No other fault may be armed, and no change may be
// in flight.
func (d *FS) Wrecks(draws int, run func()) (found []Wreck) {
	var points []*FS
	var changing sync.Mutex // one change at a time, so that a copy is of one moment
	after := d.Inject(Fault{Op: OpChange, Repeat: true, After: changing.Unlock})
	before := d.Inject(Fault{Op: OpChange, Repeat: true, Do: func() {
		changing.Lock()
		points = append(points, d.Clone(0))
	}})
	run()
	before.Remove()
	after.Remove()
	points = append(points, d.Clone(0))
	seen := map[string]bool{}
	for i, point := range points {
		done, where := i == len(points)-1, fmt.Sprintf("after %d changes of %d", i, len(points)-1)
		for draw := range 2 + draws {
			disk := point.Clone(int64(i<<16 + draw))
			disk.Crash(CrashOptions{Keep: []Keep{KeepNothing, KeepEverything, KeepRandom}[min(draw, 2)]})
			sum := sha256.New()
			disk.root.describe(sum)
			if key := fmt.Sprint(sum.Sum(nil), done); !seen[key] {
				seen[key] = true
				found = append(found, Wreck{disk, done, fmt.Sprintf("%s, power cut %d", where, draw)})
			}
		}
		found = append(found, Wreck{point, done, where + ", killed"})
	}
	return found
}

// describe writes all names and contents below a directory.
func (d *directory) describe(to io.Writer) {
	for _, name := range d.sorted() {
		fmt.Fprintf(to, "%q(", name)
		if e := d.names[name]; e.dir != nil {
			e.dir.describe(to)
		} else {
			e.file.volatile.describe(to)
		}
		fmt.Fprint(to, ")")
	}
}

func (m *image) describe(to io.Writer) {
	fmt.Fprintln(to, m.size)
	for i, p := range m.pages {
		if p != nil && p != zeroPage {
			fmt.Fprintln(to, i, crc32.ChecksumIEEE(p.data[:]))
		}
	}
}
