package simulation

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// slowSyncs makes every sync of a node's segments and journal take d, until the returned function is
// called. Other files are spared: a goroutine that waits for a sync.Mutex stops the virtual clock,
// and both an index and the model of the metadata store hold one while they sync.
func (n *node) slowSyncs(d time.Duration) (remove func()) {
	var faults []*crashfs.Injected
	slow := func(pathEnds string) {
		faults = append(faults, n.disk.Inject(crashfs.Fault{Op: crashfs.OpSync, PathEnds: pathEnds, Repeat: true, Do: func() { time.Sleep(d) }}))
	}
	for digit := range 10 { // a segment's name ends in a digit
		slow(fmt.Sprintf("%d.log", digit))
	}
	slow("/journal")
	return func() {
		for _, f := range faults {
			f.Remove()
		}
	}
}

// slowDisk makes the syncs of one node slow, sometimes so slow that the disk counts as hung.
func (m *nemesis) slowDisk() error {
	n := m.victim()
	d := time.Duration(1+m.rng.IntN(400)) * time.Millisecond
	if m.rng.IntN(4) == 0 && !m.replicated { // there, syncedAfter assumes that syncs are short
		d = time.Duration(1000+m.rng.IntN(9000)) * time.Millisecond
	}
	m.trace.add("syncs of %s take %v", n, d)
	remove := n.slowSyncs(d)
	m.sleep(100, 3000)
	remove()
	m.trace.add("the disk of %s is well again", n)
	return nil
}

// fullDisk leaves one node little free space, and restores it some time later. It restarts a
// process that failed for lack of space, as an operator would.
func (m *nemesis) fullDisk() error {
	n := m.victim()
	free := int64(m.rng.IntN(64 << 10))
	m.trace.add("%s has space for %d more bytes", n, free)
	n.full.Store(true)
	n.disk.SetFree(free)
	m.load.burst.Store(true)
	m.sleep(200, 4000)
	if m.rng.IntN(3) == 0 {
		m.end(n)
	}
	n.disk.SetFree(-1)
	n.full.Store(false)
	m.trace.add("%s has space again", n)
	if p := n.current(); p != nil && p.failed.Load() {
		m.end(n)
		return n.start()
	}
	return nil
}
