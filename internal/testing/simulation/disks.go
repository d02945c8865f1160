package simulation

import (
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/simdisk"
)

// slowSyncs makes the syncs of a node take d, until the returned function is called.
func (n *node) slowSyncs(d time.Duration) (remove func()) { return simdisk.SlowSyncs(n.Disk(), d) }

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

// unsyncedLeaderStep is the name of loseUnsyncedLeader among a run's steps.
const unsyncedLeaderStep = "a leader loses what only one follower has"

// loseUnsyncedLeader cuts the power of a leader whose newest entries are synced on one follower
// alone. That follower stays down while the other two nodes go on without those entries, so none of
// them may have been acknowledged. Random faults hardly ever meet in this way.
func (m *nemesis) loseUnsyncedLeader() error {
	leader := m.leader(int32(m.rng.IntN(len(m.topic.Partitions))))
	if leader == nil {
		return nil
	}
	m.count[unsyncedLeaderStep]++

	followers := m.others(leader)
	m.rng.Shuffle(len(followers), func(i, j int) { followers[i], followers[j] = followers[j], followers[i] })
	ahead, behind := followers[0], followers[1]

	m.trace.add("%s leads, syncs slowly and does not reach %s", leader, behind)
	m.network.Drop(leader.Host(), behind.Host())
	restoreDisk := leader.slowSyncs(400 * time.Millisecond)
	m.sleep(100, 380)

	m.trace.add("%s: the power is cut; %s: the process is killed", leader, ahead)
	leader.crash(crashfs.CrashOptions{})
	ahead.crash(crashfs.CrashOptions{Keep: crashfs.KeepEverything})
	restoreDisk()
	m.heal()

	if err := leader.start(); err != nil {
		return err
	}
	m.sleep(3000, 5000)
	return ahead.start()
}

// fullDisk leaves one node little free space, and restores it some time later. It restarts a
// process that failed for lack of space, as an operator would.
func (m *nemesis) fullDisk() error {
	n := m.victim()
	free := int64(m.rng.IntN(64 << 10))
	m.trace.add("%s has space for %d more bytes", n, free)
	n.full.Store(true)
	n.Disk().SetFree(free)
	m.load.burst.Store(true)
	m.sleep(200, 4000)
	if m.rng.IntN(3) == 0 {
		m.end(n)
	}
	n.Disk().SetFree(-1)
	n.full.Store(false)
	m.trace.add("%s has space again", n)
	if p := n.current(); p != nil && p.failed.Load() {
		m.end(n)
		return n.start()
	}
	return nil
}
