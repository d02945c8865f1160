package simulation

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/replication/metadata"
)

// view returns the newest metadata that any running node has, or nil.
func (c *cluster) view() *metadata.View {
	var newest *metadata.View
	for _, n := range c.nodes {
		if p := n.current(); p != nil {
			if v := p.host.Meta().View(); newest == nil || v.Index() > newest.Index() {
				newest = v
			}
		}
	}
	return newest
}

// hasLost reports whether any node has lost its replicas.
func (c *cluster) hasLost() bool {
	return slices.ContainsFunc(c.nodes, func(n *node) bool { return n.lostData })
}

// complete reports whether the metadata shows every partition with all its replicas as voters.
func (c *cluster) complete() bool {
	for p := range c.topic.Partitions {
		if !c.settled(int32(p)) || len(c.holders(int32(p))) != members {
			return false
		}
	}
	return true
}

// holders returns the nodes that are assigned a replica of the partition.
func (c *cluster) holders(partition int32) (nodes []*node) {
	view := c.view()
	if view == nil {
		return nil
	}
	t, ok := view.Topic(c.topic.ID)
	if !ok {
		return nil
	}
	for _, r := range t.Partitions[partition].Replicas {
		nodes = append(nodes, c.nodes[r.Node-1])
	}
	return nodes
}

// settled reports whether the metadata shows that the partition's replicas match its assignment.
func (c *cluster) settled(partition int32) bool {
	view := c.view()
	if view == nil {
		return false
	}
	t, ok := view.Topic(c.topic.ID)
	return ok && t.Partitions[partition].IsSettled()
}

// assign assigns the partition to these nodes. It returns false if the change timed out.
func (m *nemesis) assign(partition int32, nodes []*node) bool {
	var ids []metadata.NodeID
	for _, n := range nodes {
		ids = append(ids, n.id)
	}
	asked := false
	return m.change(func(view *metadata.View) metadata.Command {
		t, ok := view.Topic(m.topic.ID)
		if !ok || asked && hasReplicasOn(t.Partitions[partition], ids) {
			return nil
		}
		asked = true
		return view.Reassign(t, partition, ids, m.rng.Uint64)
	})
}

// hasReplicasOn reports whether the partition is assigned to these nodes.
func hasReplicasOn(p metadata.Partition, ids []metadata.NodeID) bool {
	return len(p.Replicas) == len(ids) && !slices.ContainsFunc(p.Replicas, func(r metadata.Replica) bool { return !slices.Contains(ids, r.Node) })
}

// changeTimeout is how long the metadata group may take for a change.
const changeTimeout = 5 * time.Second

// change proposes a metadata change through each running node in turn, until command returns nil
// because it sees the change made. It returns false after changeTimeout.
func (c *cluster) change(command func(*metadata.View) metadata.Command) bool {
	for limit := time.Now().Add(changeTimeout); time.Now().Before(limit); time.Sleep(10 * time.Millisecond) {
		for _, n := range c.nodes {
			p := n.current()
			if p == nil {
				continue
			}
			cmd := command(p.host.Meta().View())
			if cmd == nil {
				return true
			}
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			_, _, err := p.host.Meta().Change(ctx, cmd)
			cancel()
			if err == nil {
				command(p.host.Meta().View()) // so that command sees the outcome
				return true
			}
		}
	}
	return false
}

// replaceReplica removes a replica from its group and adds an empty one in its place. The new one
// needs a snapshot transfer for what was trimmed meanwhile. Other faults hit while it catches up.
func (m *nemesis) replaceReplica() error {
	if m.hasLost() || !m.complete() {
		return nil // a group of two would stall without the lost replica
	}
	if err := m.startAll(); err != nil {
		return err
	}
	p := int32(m.rng.IntN(len(m.topic.Partitions)))
	nodes := m.holders(p)
	if len(nodes) != members {
		return nil
	}
	leaves := m.rng.IntN(members)
	if len(m.nodes) > members && m.rng.IntN(3) > 0 {
		return m.moveReplica(p, nodes, leaves)
	}
	n := nodes[leaves]
	m.trace.add("the replica of partition %d on %s leaves", p, n)
	if !m.assign(p, slices.Delete(slices.Clone(nodes), leaves, leaves+1)) {
		return nil
	}
	for limit := time.Now().Add(5 * time.Second); !m.settled(p) && time.Now().Before(limit); {
		time.Sleep(50 * time.Millisecond)
	}
	m.sleep(100, 3000)
	m.trace.add("a new replica of partition %d comes to %s", p, n)
	m.assign(p, nodes)
	m.sleep(1, 2000)
	return nil
}

// moveReplica moves a replica to a node that has none, and sometimes changes the assignment again
// before or after the move completes.
func (m *nemesis) moveReplica(p int32, nodes []*node, leaves int) error {
	for range 1 + m.rng.IntN(3) {
		spare := m.nodes[slices.IndexFunc(m.nodes, func(n *node) bool { return !slices.Contains(nodes, n) })]
		m.trace.add("the replica of partition %d on %s moves to %s", p, nodes[leaves], spare)
		nodes[leaves] = spare
		m.assign(p, nodes)
		m.sleep(1, 3000)
		leaves = m.rng.IntN(members)
	}
	return nil
}

// restoreReplicas restores the replication factor of every partition where a fault kept a replica
// from being added back.
func (m *nemesis) restoreReplicas() error {
	for i := range m.topic.Partitions {
		nodes := m.holders(int32(i))
		if len(nodes) == members {
			continue
		}
		for _, n := range m.nodes {
			if len(nodes) < members && !slices.Contains(nodes, n) {
				nodes = append(nodes, n)
			}
		}
		if !m.assign(int32(i), nodes) {
			return fmt.Errorf("partition %d gets no more replicas", i)
		}
	}
	return nil
}
