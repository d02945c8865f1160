package simulation

import (
	"fmt"
	"time"
)

// startCopies starts copies of some of the disks on other machines, as for a rehearsal of a recovery.
// The copies must wait, also while an original restarts, and the originals must go on.
func (o *operator) startCopies() error {
	originals := identitiesOf(o.nodes)
	copies := o.copyDisks(1 + o.rng.IntN(members))
	o.sleep(1, 1500)
	if err := o.startEach(copies); err != nil {
		return err
	}

	if o.rng.IntN(2) == 0 {
		if err := o.restart(copies[0]); err != nil {
			return err
		}
	}
	for _, n := range copies {
		if err := o.awaitWaiting(n, "is a copy of a running broker"); err != nil {
			return err
		}
	}

	if err := o.restartBesideStrangers(o.victim(), originals); err != nil {
		return err
	}
	o.stopStrangers()
	return nil
}

// copyDisks puts snapshots of some disks into new machines, whose --join names only each other.
func (o *operator) copyDisks(count int) (copies []*node) {
	for _, original := range o.shuffled()[:count] {
		copies = append(copies, o.addStranger("copy", original, o.snapshot(original)))
	}
	for _, n := range copies {
		n.setup = newSetup(copies)
	}
	return copies
}

// restartBesideStrangers restarts a node while the strangers run, and checks that the nodes keep their
// identities and serve.
func (o *operator) restartBesideStrangers(n *node, originals identities) error {
	if err := o.keepWriting(time.Second); err != nil {
		return err
	}
	if err := o.restart(n); err != nil {
		return err
	}
	if err := o.keepWriting(2 * time.Second); err != nil {
		return err
	}

	if err := o.ready(recovery); err != nil {
		return err
	}
	return originals.kept()
}

// startCopiedCluster starts copies of two disks behind a firewall, where they form a cluster. Then the
// firewall goes, and they reach the third broker at its saved address. Both clusters must go on.
func (o *operator) startCopiedCluster() error {
	originals := identitiesOf(o.nodes)
	copies := o.copyDisks(members - 1)
	for _, n := range copies {
		for _, original := range o.nodes {
			o.network.Cut(n.Host(), original.Host())
		}
	}

	if err := o.startEach(copies); err != nil {
		return err
	}
	if err := awaitReady(copies, recovery); err != nil {
		return err
	}

	// Each restart puts the start counter of a copy further ahead of its original's.
	for range o.rng.IntN(3) {
		if err := o.restart(copies[o.rng.IntN(len(copies))]); err != nil {
			return err
		}
		if err := awaitReady(copies, recovery); err != nil {
			return err
		}
	}

	rehearsal := identitiesOf(copies)
	o.heal()
	if err := o.restartBesideStrangers(o.victim(), originals); err != nil {
		return err
	}
	if err := rehearsal.kept(); err != nil {
		return err
	}
	o.stopStrangers()
	return nil
}

// reuseNodeID starts a new broker with the node id of one that runs. Health must name the newcomer,
// which must not take the id when its owner restarts.
func (o *operator) reuseNodeID() error {
	originals := identitiesOf(o.nodes)
	owner := o.victim()
	newcomer := o.addStranger("newcomer", owner, o.emptyDisk())
	newcomer.setup = newSetup(o.nodes)
	if err := newcomer.start(); err != nil {
		return err
	}

	if err := o.awaitWarning(o.nodes, newcomer.RPCAddr()); err != nil {
		return err
	}
	if err := o.restartBesideStrangers(owner, originals); err != nil {
		return err
	}
	if newcomer.waiting() == "" {
		return fmt.Errorf("%s does not wait", newcomer)
	}
	o.stopStrangers()
	return nil
}
