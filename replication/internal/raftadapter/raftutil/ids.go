package raftutil

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/metadata"
)

// CompareGroups orders groups by topic id and partition.
func CompareGroups(a, b transport.GroupID) int {
	return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
}

// RunsOn reports whether a replica belongs to a node.
func RunsOn(id raft.ServerID, node metadata.NodeID) bool {
	on, _, err := raftgroup.ParseServerID(id)
	return err == nil && on == node
}

// Without returns a copy of ids without gone.
func Without(ids []raft.ServerID, gone raft.ServerID) []raft.ServerID {
	var rest []raft.ServerID
	for _, id := range ids {
		if id != gone {
			rest = append(rest, id)
		}
	}
	return rest
}

// VoterIDs returns the ids of the servers that vote.
func VoterIDs(servers []raft.Server) []raft.ServerID {
	var ids []raft.ServerID
	for _, s := range servers {
		if s.Suffrage == raft.Voter {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// ServerIDs returns the raft ids of replicas, in order.
func ServerIDs(replicas []metadata.Replica) []raft.ServerID {
	ids := make([]raft.ServerID, len(replicas))
	for i, r := range replicas {
		ids[i] = raftgroup.ServerID(r.Node, r.Incarnation)
	}
	return ids
}

// NodesOf returns the nodes of replicas, in order.
func NodesOf(replicas []metadata.Replica) []metadata.NodeID {
	nodes := make([]metadata.NodeID, len(replicas))
	for i, r := range replicas {
		nodes[i] = r.Node
	}
	return nodes
}

// FormatBrokers formats nodes for a message, as "broker 1" or "brokers 1, 2".
func FormatBrokers(nodes []metadata.NodeID) string {
	var text []string
	for _, n := range nodes {
		text = append(text, fmt.Sprint(n))
	}
	if len(text) == 1 {
		return "broker " + text[0]
	}
	return "brokers " + strings.Join(text, ", ")
}

// NoLeader stands for no node: the last known leader stepped down, or any successor will do.
const NoLeader metadata.NodeID = -1
