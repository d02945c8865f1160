package simulation

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
)

// loseReplica deletes one node's replica files or its whole disk, once a run, while another node is
// down. If the victim then voted as its old self, the two running nodes would form a majority
// without the data that only the third has. The victim's process is either down too, or keeps
// running on unlinked files until it notices, dies, or both.
func (m *nemesis) loseReplica() error {
	if m.hasLost() || !m.complete() {
		return nil // a second loss might take the last copy
	}
	p := int32(m.rng.IntN(len(m.topic.Partitions)))
	leader := m.leader(p)
	if leader == nil {
		return nil
	}
	rest := slices.DeleteFunc(m.holders(p), func(n *node) bool { return n == leader })
	if len(rest) != members-1 {
		return nil
	}
	m.rng.Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] })
	behind, loser := rest[0], rest[1]
	take, whole, err := m.loss(loser)
	if err != nil {
		return err
	}
	m.trace.add("%s is away", behind)
	m.end(behind)
	m.sleep(100, 1000) // the leader and the victim keep running
	running := !whole && m.rng.IntN(3) == 0
	if !running {
		m.end(loser)
		m.end(leader)
	}
	loser.lostData = true
	if err := take(); err != nil {
		return err
	}
	if running {
		m.sleep(10, 8000)
		m.end(leader)
		if m.rng.IntN(2) == 0 {
			m.end(loser)
		}
	}
	for _, n := range []*node{loser, behind} {
		if err := n.start(); err != nil {
			return err
		}
	}
	m.sleep(500, 4000)
	return leader.start()
}

// loss picks what a node loses, and returns take, which destroys it. A whole disk can only be
// replaced while no process runs on it.
func (m *nemesis) loss(n *node) (take func() error, whole bool, err error) {
	switch m.rng.IntN(5) {
	case 0:
		return m.takeAway(n, "topics/"+topic), false, nil
	case 1:
		return m.takeAway(n, "votes.log"), false, nil
	case 2:
		return m.takeAway(n, "topics/"+topic, "votes.log"), false, nil
	case 3:
		return m.takeAway(n, ""), true, nil
	}
	take, err = m.rollBack(n)
	return take, true, err
}

// takeAway durably removes files or directories from the data directory. Otherwise a power loss
// could bring half of them back, which would look like corruption.
func (m *nemesis) takeAway(n *node, names ...string) func() error {
	return func() error {
		for _, name := range names {
			path := filepath.Join(dataDir, name)
			m.trace.add("%s loses %s", n, path)
			remove := func() error { return errors.Join(n.Disk().RemoveAll(path), n.Disk().SyncDir(filepath.Dir(path))) }
			err := remove()
			if errors.Is(err, crashfs.ErrCrashed) { // a crash point counts these calls too, and fires once
				err = remove()
			}
			if err != nil {
				return fmt.Errorf("take %s away: %w", path, err)
			}
		}
		return nil
	}
}

// rollBack copies a disk as a crash would leave it, and lets the node run on the original for a
// while. take then swaps the copy in, as restoring a virtual machine does. All other nodes must
// have heard of the process in between, because that is how a stale copy is detected: two disks of
// three that know nothing of it are as good as two lost disks.
func (m *nemesis) rollBack(n *node) (take func() error, err error) {
	m.disarm()
	m.end(n)
	n.crashing.Wait()
	old := n.Disk().Clone(m.rng.Int64())
	m.trace.add("the disk of %s is copied", n)
	m.heal()
	if err := errors.Join(m.startAll(), m.ready(recovery)); err != nil {
		return nil, err
	}
	m.sleep(100, 5000)
	return func() error {
		m.trace.add("%s gets the old copy of its disk", n)
		n.SetDisk(old)
		return nil
	}, nil
}

// awaitReplacements gives the cluster time to replace the replicas that a node has lost. Beside one that has
// lost only its votes, a replica with a torn log rightly waits for an operator, and a run has none.
func (m *nemesis) awaitReplacements() {
	const patience = 30 * time.Second

	limit := time.Now().Add(patience)
	for m.hasLost() && !m.runsAllReplicas() && time.Now().Before(limit) {
		time.Sleep(100 * time.Millisecond)
	}
}

// runsAllReplicas reports whether each assigned replica of each topic runs, as a voter.
func (c *cluster) runsAllReplicas() bool {
	view := c.view()
	if view == nil {
		return false
	}

	for t := range view.Topics() {
		for index, partition := range t.Partitions {
			for _, assigned := range partition.Replicas {
				running, _ := c.nodes[assigned.Node-1].replicaOf(t.ID, int32(index))
				if running == nil || !partition.IsSettled() {
					return false
				}
			}
		}
	}
	return true
}
