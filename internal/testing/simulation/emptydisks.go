package simulation

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
)

// forgetOneVolume starts one broker on an empty folder, and then on its real one. The empty folder may
// replace the node, and the real disk then joins as a new incarnation in its turn.
func (o *operator) forgetOneVolume() error {
	return o.startWithoutVolumes([]*node{o.victim()})
}

// forgetMostVolumes does the same with two brokers, or with all. No majority remains without them, so
// each real disk must go on as the incarnation that it was.
func (o *operator) forgetMostVolumes() error {
	originals := identitiesOf(o.nodes)

	// A leader of the metadata that is left alone still leads for a moment, and could admit both.
	nodes := o.others(o.metadataLeader())
	if o.rng.IntN(4) == 0 {
		nodes = o.shuffled()
	}
	if err := o.startWithoutVolumes(nodes); err != nil {
		return err
	}

	if err := o.sim.settled("the return of the real disks"); err != nil {
		return err
	}
	return originals.kept()
}

// metadataLeader returns the node that leads the metadata, or any node during an election.
func (o *operator) metadataLeader() *node {
	id, known := o.nodes[0].current().host.Meta().Leader()
	if !known {
		return o.nodes[0]
	}
	return o.nodes[id-1]
}

// startWithoutVolumes restarts nodes on empty disks, and some time later on their real ones.
func (o *operator) startWithoutVolumes(nodes []*node) error {
	volumes := map[*node]*crashfs.FS{}
	for _, n := range nodes {
		o.end(n)
		volumes[n] = o.swapDisk(n, o.emptyDisk(), "an empty folder")
	}
	if err := o.startEach(nodes); err != nil {
		return err
	}
	o.sleep(100, 6000)

	for _, n := range nodes {
		o.end(n)
		o.swapDisk(n, volumes[n], "its real disk back")
	}
	for _, n := range nodes {
		if err := o.startWithCrashes(n); err != nil {
			return err
		}
	}
	return nil
}

// growCluster starts the first broker alone and without --join, and lets the others join it.
func (o *operator) growCluster() error {
	first := o.nodes[0]
	first.setup.join = nil
	if err := first.start(); err != nil {
		return err
	}
	return o.ready(recovery)
}

// forgetJoin starts the first broker of a grown cluster on a new disk, as before. It founds a second
// cluster, and must stop when its old peers dial it, at each start. With --join it is a member again.
func (o *operator) forgetJoin() error {
	first := o.nodes[0]
	first.setup.mayExit.Store(true)
	o.end(first)
	o.swapDisk(first, o.emptyDisk(), "a new disk")

	for range 1 + o.rng.IntN(2) {
		if o.rng.IntN(2) == 0 {
			if err := o.restart(o.nodes[1+o.rng.IntN(members-1)]); err != nil {
				return err
			}
		}
		if err := o.expectExit(first, "--join"); err != nil {
			return err
		}
	}

	first.setup.mayExit.Store(false)
	first.setup.join = rpcAddresses(o.nodes)
	o.swapDisk(first, o.emptyDisk(), "another new disk, and --join")
	return o.startWithCrashes(first)
}

// expectExit starts a node, which must fail to start or exit soon, with an error that contains a text.
func (o *operator) expectExit(n *node, text string) error {
	const soon = 10 * time.Second

	cause := n.start()
	if cause == nil {
		if !within(soon, func() bool { return n.current() == nil }) {
			return fmt.Errorf("%s still runs after %v", n, soon)
		}
		cause = *n.setup.exited.Load()
	}

	if !strings.Contains(cause.Error(), text) {
		return fmt.Errorf("%s stops without naming %s: %w", n, text, cause)
	}
	o.trace.add("%s does not serve: %v", n, cause)
	o.network.Kill(n.Host())
	return nil
}
