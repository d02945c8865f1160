package simulation

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/metadata"
)

// mistake is something that an operator does wrong, and then puts right.
type mistake struct {
	name string
	// prepare sets the machines up before their first start. It may be nil.
	prepare func(*operator) error
	// do makes the mistake in a cluster under load, and checks what the brokers do about it. When it
	// returns, each node is set up to be a sound member again.
	do func(*operator) error
	// bug is the planted bug that the mistake shows, if any.
	bug string
}

// mistakes take the seeds in turn.
var mistakes = []mistake{
	{name: "copies of disks start beside their originals", do: (*operator).startCopies, bug: planted.NameCopyAdmitted},
	{name: "a copied cluster starts out of sight", do: (*operator).startCopiedCluster},
	{name: "a new broker is given a node id that is in use", do: (*operator).reuseNodeID},
	{name: "one broker starts without its volume", do: (*operator).forgetOneVolume},
	{name: "most brokers start without their volumes", do: (*operator).forgetMostVolumes, bug: planted.NameEmptyDiskTrusted},
	{name: "the first broker gets a new disk and no --join", prepare: (*operator).growCluster, do: (*operator).forgetJoin, bug: planted.NameSecondClusterServes},
	{name: "one disk is restored", do: (*operator).restoreOneDisk},
	{name: "a restored disk makes a majority that has forgotten", do: (*operator).restoreIntoMajority, bug: planted.NameRestoreUnnoticed},
	{name: "all disks are restored from different times", do: (*operator).restoreAllDisks},
	{name: "the disks are restored to before the cluster grew", do: (*operator).restoreToBeforeGrowth, bug: planted.NameGrowthForgotten},
	{name: "a clock is wrong", prepare: (*operator).shortenRetention, do: (*operator).setWrongClock, bug: planted.NameOwnClockDeletes},
	{name: "one broker has a default that deletes", prepare: (*operator).keepForever, do: (*operator).forgetDefault, bug: planted.NameOwnDefaultDeletes},
	{name: "the volumes are small, and a broker is down", do: (*operator).shrinkVolumes, bug: planted.NameSpaceHeldForAbsent},
}

// mistakeOf returns the mistake that a seed makes.
func mistakeOf(seed uint64) mistake { return mistakes[seed%uint64(len(mistakes))] }

// crashes are the faults before and after a mistake.
var crashes = []step{
	{name: "a node is crashed", weight: 3, do: (*nemesis).crashOne},
	{name: "two nodes are crashed", weight: 2, do: (*nemesis).crashTwo},
	{name: "the power of all is cut", weight: 2, do: (*nemesis).powerCut},
	{name: "all processes are killed", weight: 1, do: (*nemesis).killAll},
	{name: "a node is crashed while it starts", weight: 2, do: (*nemesis).crashStarts},
	{name: "a node is stopped gracefully", weight: 1, do: (*nemesis).gracefulRestart},
}

// operator makes the mistake of a run, and crashes nodes as a nemesis does. Only one goroutine uses it.
type operator struct {
	*nemesis
	sim *simulation
}

// simulateMistake performs one run with an operator's mistake. It is called as simulate is.
func simulateMistake(seed uint64) *Result {
	o := newOperator(seed, members)
	return o.sim.finish(o.play(mistakeOf(seed)))
}

// newOperator begins a run with so many brokers, which are set up correctly and have not started.
func newOperator(seed uint64, brokers int) *operator {
	s := newSimulation(seed)
	s.cluster = &cluster{trace: s.trace, faults: s.faults, network: transporttest.New()}
	o := &operator{sim: s, nemesis: &nemesis{cluster: s.cluster, steps: crashes, rng: s.rng, count: s.steps}}

	for id := metadata.NodeID(1); int(id) <= brokers; id++ {
		o.nodes = append(o.nodes, s.cluster.newNode("", id, o.emptyDisk()))
	}
	for _, n := range o.nodes {
		n.setup = newSetup(o.nodes)
	}
	o.resetLoad()
	return o
}

// play starts a cluster and its load, makes a mistake between crashes, and verifies the result.
func (o *operator) play(m mistake) error {
	if err := o.startCluster(m); err != nil {
		return err
	}
	if err := o.sim.injectAndHeal(o.nemesis, o.rng.IntN(2), "the crashes before the mistake"); err != nil {
		return err
	}
	if err := o.awaitWhole(); err != nil {
		return err
	}

	o.trace.add("the mistake: %s", m.name)
	o.count[m.name]++
	if err := m.do(o); err != nil {
		return fmt.Errorf("%s: %w", m.name, err)
	}

	if err := o.sim.injectAndHeal(o.nemesis, 0, "the mistake"); err != nil {
		return err
	}
	if err := o.sim.injectAndHeal(o.nemesis, o.rng.IntN(3), "the crashes after the mistake"); err != nil {
		return err
	}
	if err := o.sim.endLoad(); err != nil {
		return err
	}
	return o.sim.verify(o.nemesis)
}

// startCluster starts the nodes as the mistake needs them, and the load.
func (o *operator) startCluster(m mistake) error {
	o.latency()
	if m.prepare != nil {
		if err := m.prepare(o); err != nil {
			return err
		}
	}

	if err := o.startAll(); err != nil {
		return err
	}
	if err := o.ready(recovery); err != nil {
		return err
	}
	return o.startLoad(topic)
}

// resetLoad gives the run an empty ledger, and a load that has not started.
func (o *operator) resetLoad() {
	run := o.rng.Uint32()
	o.sim.ledger = durability.NewLedger(run, o.faults)

	o.load = newLoad(o.cluster, run, o.sim.ledger, 1)
	o.load.positions = nil
	o.load.dated = true
	o.load.sparse = true
	o.sim.load = o.load
}

// startLoad creates a topic of one partition, and starts its clients. None of them trims, so the
// oracle counts each record that retention deletes as lost.
func (o *operator) startLoad(name string) (err error) {
	// Retention spares a segment while it is written to, so the segments are small and soon sealed.
	configs := map[string]string{"segment.bytes": strconv.Itoa(leastSegment)}
	o.topic, err = o.create(name, 1, configs, o.rng.Uint64)
	if err != nil {
		return err
	}

	o.load.client(o.sim.seed, func(c *client) { c.idempotent(0) })
	o.load.client(o.sim.seed, func(c *client) { c.plain(0) })
	o.load.client(o.sim.seed, func(c *client) { c.read(0) })
	return o.sim.settled("the start")
}

// emptyDisk returns a new disk.
func (o *operator) emptyDisk() *crashfs.FS { return crashfs.New(o.rng.Int64()) }

// shuffled returns the nodes in random order.
func (o *operator) shuffled() []*node {
	var nodes []*node
	for _, i := range o.rng.Perm(len(o.nodes)) {
		nodes = append(nodes, o.nodes[i])
	}
	return nodes
}

// restart crashes a node and starts it again.
func (o *operator) restart(n *node) error {
	o.end(n)
	o.sleep(10, 2500)
	return n.start()
}

// startEach starts nodes one soon after the other.
func (o *operator) startEach(nodes []*node) error {
	for _, n := range nodes {
		if err := n.start(); err != nil {
			return err
		}
		o.sleep(1, 400)
	}
	return nil
}

// startWithCrashes starts a node. Up to two starts before that one have a crash point, so that the
// node may die at any step of what it does about its disk.
func (o *operator) startWithCrashes(n *node) error {
	for range o.rng.IntN(3) {
		disarm := o.arm(n)
		err := n.start()
		o.sleep(1, 1500)
		disarm()
		if err != nil {
			return err
		}
	}
	return n.start()
}

// within reports whether a condition comes to hold within a virtual time.
func within(limit time.Duration, holds func() bool) bool {
	deadline := time.Now().Add(limit)
	for !holds() {
		if time.Now().After(deadline) {
			return false
		}
		time.Sleep(50 * time.Millisecond)
	}
	return true
}

// acknowledges reports whether the load gets an acknowledgment within a virtual time.
func (o *operator) acknowledges(limit time.Duration) bool {
	before := o.sim.ledger.AckedEnd(0)
	return within(limit, func() bool { return o.sim.ledger.AckedEnd(0) > before })
}

// keepWriting lets the load write for a time, counted from its next acknowledgment. The cluster must
// acknowledge at the end of that time too.
func (o *operator) keepWriting(d time.Duration) error {
	for _, pause := range []time.Duration{0, d} {
		time.Sleep(pause)
		if !o.acknowledges(recovery) {
			o.faults.Add(durability.LV, "nothing is acknowledged for %v", recovery)
			return errors.New("the cluster does not serve")
		}
	}
	return nil
}

// awaitWhole waits until each node votes on the metadata and has caught up with the partition, so
// that the cluster can afford to lose any one disk.
func (o *operator) awaitWhole() error {
	acknowledged := o.sim.ledger.AckedEnd(0)
	whole := func() bool {
		for _, n := range o.nodes {
			r, _ := n.replica(0)
			if r == nil || int64(r.Log().HighWatermark()) <= acknowledged {
				return false
			}
		}
		return o.runsAllReplicas() && o.allVote()
	}

	if !within(recovery, whole) {
		o.faults.Add(durability.LV, "a node is no full member after %v", recovery)
		return errors.New("the cluster does not become whole")
	}
	return nil
}

// moveLeaderTo makes a node that runs the leader of the partition.
func (o *operator) moveLeaderTo(n *node) error {
	leads := func() bool {
		r, p := n.replica(0)
		if r == nil {
			return false
		}
		if r.Leadership().Ready {
			return true
		}

		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = p.host.MoveLeader(ctx, o.topic.ID, 0, n.id) // The next look shows the outcome.
		return false
	}

	if !within(recovery, leads) {
		return fmt.Errorf("%s does not become the leader", n)
	}
	o.trace.add("%s leads", n)
	return nil
}
