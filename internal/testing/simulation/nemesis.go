package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
)

// nemesis injects seeded random faults. Only one goroutine uses it.
type nemesis struct {
	*cluster
	load  *load
	steps []step // the faults that it chooses from
	rng   *rand.Rand
	count map[string]int // how often each step was taken
	armed func()         // disarms the crash point; nil if none is armed

	recreated *topicInstance // the current instance of recreatedTopic, or nil
	instances int            // how many instances there have been
}

// step is a fault that begins, lasts and ends. A process that it kills stays down until a later
// step, or the end of the run, starts it.
type step struct {
	name   string
	weight int // its relative frequency
	do     func(*nemesis) error
	// majority is set if the fault drops a majority's unsynced data, or destroys a voter. That is
	// more than a replicated topic promises to survive.
	majority bool
}

// steps are the possible faults. The package comment explains which network faults a TCP connection
// can see.
var steps = []step{
	{"a node is crashed", 4, (*nemesis).crashOne, false},
	{"two nodes are crashed", 2, (*nemesis).crashTwo, false},
	{"the power of all is cut", 2, (*nemesis).powerCut, true},
	{"all processes are killed", 1, (*nemesis).killAll, false},
	{"a node is crashed while it starts", 2, (*nemesis).crashStarts, false},
	{"leaderships are moved", 2, (*nemesis).moveLeaders, false},
	{"a node is stopped gracefully", 2, (*nemesis).gracefulRestart, false},
	{"a node is isolated", 4, (*nemesis).isolate, false},
	{"links are dead one way", 3, (*nemesis).oneWay, false},
	{"two nodes refuse each other", 2, (*nemesis).cut, false},
	{"connections are reset", 1, (*nemesis).reset, false},
	{"links are slow, and change", 2, (*nemesis).jitter, false},
	{"bits flip on the way", 1, (*nemesis).flipBits, false},
	{"a disk is slow", 3, (*nemesis).slowDisk, false},
	{"a disk is full", 2, (*nemesis).fullDisk, false},
	{"a lone leader is written to, dies and comes back", 7, (*nemesis).oldLeader, false},
	{"a node loses its disk, or replicas' folders or votes", 2, (*nemesis).loseReplica, true},
	{"a topic is deleted and made again", 2, (*nemesis).recreate, false},
	{"a replica leaves and a new one comes", 5, (*nemesis).replaceReplica, true},
}

// run injects the given number of faults.
func (m *nemesis) run(times int) error {
	m.disorder.on.Store(true)
	defer m.disorder.on.Store(false)
	defer m.disarm()
	defer m.load.burst.Store(false) // so that the load does not flood a recovering cluster
	total := 0
	for _, s := range m.steps {
		total += s.weight
	}
	for range times {
		pick := m.rng.IntN(total)
		for _, s := range m.steps {
			if pick -= s.weight; pick < 0 {
				if s.majority && m.replicated {
					s = steps[0]
				}
				m.count[s.name]++
				m.rearm()
				if err := s.do(m); err != nil {
					return fmt.Errorf("%s: %w", s.name, err)
				}
				break
			}
		}
		m.load.burst.Store(m.rng.IntN(4) == 0)
		m.sleep(50, 800)
		if m.rng.IntN(3) > 0 {
			if err := m.startAll(); err != nil {
				return err
			}
		}
	}
	return nil
}

// sleep waits for a random number of virtual milliseconds.
func (m *nemesis) sleep(least, most int) {
	time.Sleep(time.Duration(least+m.rng.IntN(most-least)) * time.Millisecond)
}

// victim picks a node, more often than not the leader of some partition, or a coordinator in the
// middle of a commit.
func (m *nemesis) victim() *node {
	if m.whole && m.rng.IntN(2) == 0 {
		if n := m.coordinatorAtCommit(); n != nil {
			return n
		}
	}
	n := m.nodes[m.rng.IntN(len(m.nodes))]
	if leader := m.leader(int32(m.rng.IntN(len(m.topic.Partitions)))); leader != nil && m.rng.IntN(2) == 0 {
		return leader
	}
	return n
}

// others returns all nodes but n.
func (m *nemesis) others(n *node) []*node {
	return slices.DeleteFunc(slices.Clone(m.nodes), func(o *node) bool { return o == n })
}

// syncedAfter is how long after an append a replicated topic's log is surely synced: a flush may be
// a second late before appends wait for it, and syncs may be slow.
const syncedAfter = 2*flushInterval + 2*time.Second

// mayLose reports whether a node may lose power. A replicated topic only survives the power loss of
// a minority, so it may not if another node has just lost its unsynced data.
func (m *nemesis) mayLose(n *node) bool {
	return !m.replicated || !slices.ContainsFunc(m.others(n), func(o *node) bool { return time.Since(o.lastDown()) < syncedAfter })
}

// end crashes a node: either its machine loses power, or only the process dies.
func (m *nemesis) end(n *node) {
	o, how := crashfs.CrashOptions{}, "the power is cut"
	if m.rng.IntN(3) == 0 || !m.mayLose(n) {
		o.Keep, how = crashfs.KeepEverything, "the process is killed"
	}
	m.trace.add("%s: %s", n, how)
	n.crash(o)
}

func (m *nemesis) startAll() error {
	for _, n := range m.nodes {
		if err := n.start(); err != nil {
			return err
		}
	}
	return nil
}

func (m *nemesis) crashOne() error {
	n := m.victim()
	m.end(n)
	m.sleep(10, 1500)
	if m.rng.IntN(2) == 0 {
		return n.start()
	}
	return nil
}

func (m *nemesis) crashTwo() error {
	n := m.victim()
	m.end(n)
	m.sleep(1, 600)
	m.end(m.others(n)[m.rng.IntN(2)])
	m.sleep(10, 1500)
	return nil
}

// powerCut cuts the power of all machines at once: none of them sends anything after the first has
// lost its unsynced data.
func (m *nemesis) powerCut() error {
	m.trace.add("the power of all is cut")
	return m.endAll(crashfs.CrashOptions{})
}

// killAll kills all processes; the machines keep running.
func (m *nemesis) killAll() error {
	m.trace.add("all processes are killed")
	return m.endAll(crashfs.CrashOptions{Keep: crashfs.KeepEverything})
}

// endAll crashes all nodes at once, and restarts them in random order.
func (m *nemesis) endAll(o crashfs.CrashOptions) error {
	m.crashAll(o)
	m.sleep(10, 500)
	for _, i := range m.rng.Perm(len(m.nodes)) {
		if err := m.nodes[i].start(); err != nil {
			return err
		}
		m.sleep(1, 400)
	}
	return nil
}

// crashAll crashes all nodes at once.
func (c *cluster) crashAll(o crashfs.CrashOptions) {
	var stopped []*process
	for _, n := range c.nodes {
		stopped = append(stopped, n.detach())
		c.network.Kill(n.Host())
	}
	for _, n := range c.nodes {
		n.crashDisk(o)
	}
	for _, p := range stopped {
		if p != nil {
			p.close()
		}
	}
}

func (m *nemesis) gracefulRestart() error {
	n := m.victim()
	m.trace.add("%s stops gracefully", n)
	if err := n.shutdown(); err != nil {
		m.trace.add("%s: stop: %v", n, err)
	}
	m.sleep(10, 500)
	return n.start()
}

// isolate takes a node off the network, in both directions, without a reset.
func (m *nemesis) isolate() error {
	n := m.victim()
	m.trace.add("%s is isolated", n)
	for _, o := range m.others(n) {
		m.network.Drop(n.Host(), o.Host())
		m.network.Drop(o.Host(), n.Host())
	}
	m.sleep(100, 3000)
	m.maybeHeal()
	return nil
}

// oneWay drops the traffic between a node and one or all others, in one direction.
func (m *nemesis) oneWay() error {
	n := m.victim()
	to := m.others(n)
	if m.rng.IntN(2) == 0 {
		to = to[:1]
	}
	inward := m.rng.IntN(2) == 0
	m.trace.add("%s is cut off one way: %v, inward %v", n, to, inward)
	for _, o := range to {
		if inward {
			m.network.Drop(o.Host(), n.Host())
		} else {
			m.network.Drop(n.Host(), o.Host())
		}
	}
	m.sleep(100, 3000)
	m.maybeHeal()
	return nil
}

// cut refuses and resets the connections between two nodes.
func (m *nemesis) cut() error {
	n := m.victim()
	o := m.others(n)[m.rng.IntN(2)]
	m.trace.add("%s and %s refuse each other", n, o)
	m.network.Cut(n.Host(), o.Host())
	m.network.Cut(o.Host(), n.Host())
	m.sleep(100, 3000)
	m.maybeHeal()
	return nil
}

func (m *nemesis) reset() error {
	for range 1 + m.rng.IntN(5) {
		n := m.victim()
		o := m.others(n)[m.rng.IntN(2)]
		m.trace.add("connections of %s and %s are reset", n, o)
		m.network.Reset(n.Host(), o.Host())
		m.sleep(1, 200)
	}
	return nil
}

// jitter changes the delay of all links many times. To the reader of a stream, packets that are
// lost and retransmitted are a delay.
func (m *nemesis) jitter() error {
	most := 2 + m.rng.IntN(150)
	m.trace.add("links take up to %d ms, changing", most)
	for range 20 {
		for _, n := range m.nodes {
			for _, o := range m.others(n) {
				m.network.Delay(n.Host(), o.Host(), time.Duration(m.rng.IntN(most))*time.Millisecond)
			}
		}
		m.sleep(5, 100)
	}
	m.maybeHeal()
	return nil
}

// flipBits corrupts a few writes in transit.
func (m *nemesis) flipBits() error {
	n := m.victim()
	o := m.others(n)[m.rng.IntN(2)]
	m.trace.add("bits flip between %s and %s", n, o)
	for range 3 {
		m.network.Corrupt(n.Host(), o.Host())
		m.sleep(10, 200)
	}
	m.maybeHeal()
	return nil
}

// oldLeader produces the longest divergent tail: an isolated leader keeps accepting batches and
// dies with them on its disk. The other nodes carry on, and then it comes back.
func (m *nemesis) oldLeader() error {
	n := m.leader(int32(m.rng.IntN(len(m.topic.Partitions))))
	if n == nil {
		return nil
	}
	m.trace.add("%s leads, hears nobody and is written to", n)
	m.load.burst.Store(true)
	for _, o := range m.others(n) {
		m.network.Drop(n.Host(), o.Host())
		m.network.Drop(o.Host(), n.Host())
	}
	m.sleep(20, 500)
	m.trace.add("%s: the process is killed", n)
	n.crash(crashfs.CrashOptions{Keep: crashfs.KeepEverything})
	m.maybeHeal()
	m.sleep(500, 3000)
	return n.start()
}

// maybeHeal usually heals the network, but sometimes leaves its faults in place for the next steps.
func (m *nemesis) maybeHeal() {
	if m.rng.IntN(4) > 0 {
		m.heal()
	}
}

// heal ends all network faults. Links keep their normal delay.
func (m *nemesis) heal() {
	m.network.RestoreAll()
	m.cluster.latency()
	m.trace.add("the network is whole")
}

// latency gives every link its normal delay. Without one, no virtual time would pass.
func (c *cluster) latency() {
	for _, n := range c.machines() {
		for _, o := range c.machines() {
			c.network.Delay(n.Host(), o.Host(), time.Millisecond)
		}
	}
}
