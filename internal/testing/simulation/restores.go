package simulation

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/inmemory"
	"github.com/millrace/millrace/replication"
)

// A copy of a disk is noticed only if a surviving broker saw the start counter advance after it was
// made. That takes this much writing while all brokers are up, and while one is away.
const (
	noticedAfter          = 12 * time.Second
	noticedAfterIfOneAway = 3 * time.Second
)

// restoreOneDisk restores a snapshot of one disk, while the other two are intact. The node must join
// as a new incarnation, also if a broker that it needs for that is down at first.
func (o *operator) restoreOneDisk() error {
	nodes := o.shuffled()
	restored, late := nodes[0], nodes[1]
	before := identitiesOf(nodes)
	old := o.snapshot(restored)
	if err := o.keepWriting(noticedAfter); err != nil {
		return err
	}

	if o.rng.IntN(2) == 0 {
		o.end(late)
		o.sleep(1, 2000)
	}
	o.end(restored)
	o.swapDisk(restored, old, "the old copy of its disk")
	if err := o.startWithCrashes(restored); err != nil {
		return err
	}
	o.sleep(1, 4000)

	if err := late.start(); err != nil {
		return err
	}
	if err := o.awaitWhole(); err != nil {
		return err
	}
	if identitiesOf(nodes)[restored] == before[restored] {
		return fmt.Errorf("the old copy passes for the disk of %s", restored)
	}
	delete(before, restored)
	return before.kept()
}

// restoreAllDisks restores each disk from a snapshot of another time. Nothing may be lost that the
// newest one holds, whether the brokers go on by themselves or ask for debug accept-restore.
func (o *operator) restoreAllDisks() error {
	nodes := o.shuffled()
	newest := nodes[members-1]
	snapshots := map[*node]*crashfs.FS{}
	for _, n := range o.others(newest) {
		snapshots[n] = o.snapshot(n)
		if err := o.keepWriting(noticedAfter); err != nil {
			return err
		}
	}

	// A leader has synced all that it acknowledged, so its disk serves as the newest snapshot.
	if err := o.moveLeaderTo(newest); err != nil {
		return err
	}
	o.crashAll(crashfs.CrashOptions{})
	for n, disk := range snapshots {
		o.swapDisk(n, disk, "the old copy of its disk")
	}

	if err := o.startEach(o.shuffled()); err != nil {
		return err
	}
	if o.acknowledges(10 * time.Second) {
		return nil
	}

	asks := func(n *node) bool { return strings.Contains(n.waiting(), "accept-restore") }
	if !slices.ContainsFunc(o.nodes, asks) {
		return errors.New("the cluster does not serve, and no broker names debug accept-restore")
	}
	return o.acceptRestore()
}

// acceptRestore stops all nodes, runs debug accept-restore on each, and starts them.
func (o *operator) acceptRestore() error {
	o.trace.add("all nodes are stopped, and their disks accepted as one restore")
	o.crashAll(crashfs.CrashOptions{Keep: crashfs.KeepEverything})
	for _, n := range o.nodes {
		if _, err := replication.AcceptRestore(n.Disk().Mount(), dataDir, inmemory.OpenMetaStores); err != nil {
			return fmt.Errorf("accept the disk of %s: %w", n, err)
		}
	}

	for _, n := range o.shuffled() {
		if err := o.startWithCrashes(n); err != nil {
			return err
		}
	}
	return nil
}

// restoreIntoMajority lets two brokers acknowledge records while the third is away. One of the two is
// then restored, and forms a majority with the third. The other has the only copy of those records.
func (o *operator) restoreIntoMajority() error {
	nodes := o.shuffled()
	keeper, restored, away := nodes[0], nodes[1], nodes[2]
	old := o.snapshot(restored)
	o.end(away)
	if err := o.keepWriting(noticedAfterIfOneAway); err != nil {
		return err
	}

	o.end(keeper)
	o.end(restored)
	o.load.abandon()
	o.swapDisk(restored, old, "the old copy of its disk")
	if err := o.startEach([]*node{restored, away}); err != nil {
		return err
	}
	if !within(recovery, func() bool { return o.leader(0) != nil }) {
		return errors.New("the restored disk and the one that was away elect no leader")
	}
	o.sleep(500, 3000)

	if err := o.rescue(keeper); err != nil {
		return err
	}

	// The ledger expects what the log has lost, so the rest of the run has a topic of its own.
	o.resetLoad()
	return o.startLoad(topic + "-after")
}

// restoreToBeforeGrowth adds a fourth broker, which comes to lead the partition. While that one is down,
// the others are restored from snapshots that do not know it. It has the only copy of the later records.
func (o *operator) restoreToBeforeGrowth() error {
	snapshots := map[*node]*crashfs.FS{}
	for _, n := range o.nodes {
		snapshots[n] = o.snapshot(n)
	}

	later, err := o.addLeadingBroker()
	if err != nil {
		return err
	}
	if err := o.keepWriting(time.Second); err != nil {
		return err
	}

	o.crashAll(crashfs.CrashOptions{})
	o.load.abandon()

	// The restored cluster does not have the fourth broker, so it is a stranger from here on.
	o.setNodes(o.others(later))
	o.strangers = append(o.strangers, later)
	for _, n := range o.nodes {
		o.swapDisk(n, snapshots[n], "the old copy of its disk")
	}
	if err := o.acceptRestore(); err != nil {
		return err
	}
	if err := o.ready(recovery); err != nil {
		return err
	}

	if err := o.expectKeptOut(later); err != nil {
		return err
	}
	o.stopStrangers()

	// The ledger expects what the log has lost, so the rest of the run has a topic of its own.
	o.resetLoad()
	return o.startLoad(topic + "-after")
}

// addLeadingBroker lets a new node join, take over a replica of the partition, and lead it.
func (o *operator) addLeadingBroker() (*node, error) {
	added := o.newNode("", members+1, o.emptyDisk())
	added.setup = newSetup(o.nodes)
	replicas := o.shuffled()
	replicas[0] = added

	o.setNodes(append(o.nodes, added))
	o.latency()
	if err := o.startWithCrashes(added); err != nil {
		return nil, err
	}
	if err := o.ready(recovery); err != nil {
		return nil, err
	}

	if !o.assign(0, replicas) || !within(recovery, o.runsAllReplicas) {
		return nil, fmt.Errorf("%s gets no replica", added)
	}
	return added, o.moveLeaderTo(added)
}

// expectKeptOut starts the broker that has the only copy of some records. Health must name it, and it
// must keep them, also through a restart.
func (o *operator) expectKeptOut(keeper *node) error {
	if err := o.startWithCrashes(keeper); err != nil {
		return err
	}
	if o.rng.IntN(2) == 0 {
		o.sleep(1, 2000)
		if err := o.restart(keeper); err != nil {
			return err
		}
	}

	named := o.awaitWarning(o.others(keeper), fmt.Sprintf("broker %d", keeper.id), "may have the only copy of acknowledged records")
	return errors.Join(named, o.checkKept(keeper, filepath.Join("topics", topic)))
}

// rescue lets a broker that is kept out join by debug reset-node, through which it must keep its records.
func (o *operator) rescue(keeper *node) error {
	if err := o.expectKeptOut(keeper); err != nil {
		return err
	}

	o.end(keeper)
	if err := o.resetNode(keeper); err != nil {
		return err
	}
	if err := o.startWithCrashes(keeper); err != nil {
		return err
	}
	if !within(recovery, func() bool { return o.runsAllReplicas() && o.allVote() }) {
		return fmt.Errorf("%s does not join after its reset: %s", keeper, keeper.waiting())
	}
	return o.checkKept(keeper, "quarantine")
}

// resetNode runs debug reset-node on a stopped node.
func (o *operator) resetNode(n *node) error {
	o.trace.add("%s is reset", n)
	reset, err := replication.PlanNodeReset(n.Disk().Mount(), dataDir, n.id)
	if err != nil {
		return err
	}
	return errors.Join(reset.Do(), reset.Close())
}

// checkKept checks that a replica in a folder of a node's data directory has all acknowledged records.
func (o *operator) checkKept(n *node, folder string) error {
	disk := o.readDisk(n)
	if err := replication.ReplayJournal(disk, dataDir, slog.New(slog.DiscardHandler)); err != nil {
		return err
	}

	dir := filepath.Join(dataDir, folder)
	names, err := disk.List(dir)
	if err != nil {
		return err
	}

	lacking := int(o.sim.ledger.Counts().Acknowledged)
	for _, name := range names {
		count, err := o.sim.ledger.Lacking(durability.Replica{FS: disk, Dir: filepath.Join(dir, name), Node: int(n.id)})
		if err == nil { // The quarantine holds other things than replicas too.
			lacking = min(lacking, count)
		}
	}

	if lacking > 0 {
		o.faults.Add(durability.NL, "%s lacks %d acknowledged records in %s", n, lacking, dir)
		return errors.New("the only copy of acknowledged records is gone")
	}
	return nil
}
