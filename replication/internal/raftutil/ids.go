package raftutil

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
)

// RunsOn reports whether a replica is one of the node's.
func RunsOn(id raft.ServerID, node metadata.NodeID) bool {
	on, _, err := transport.ParseServerID(id)
	return err == nil && on == node
}

func Without(ids []raft.ServerID, gone raft.ServerID) []raft.ServerID {
	var rest []raft.ServerID
	for _, id := range ids {
		if id != gone {
			rest = append(rest, id)
		}
	}
	return rest
}

func VoterIDs(servers []raft.Server) []raft.ServerID {
	var ids []raft.ServerID
	for _, s := range servers {
		if s.Suffrage == raft.Voter {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

func ServerIDs(replicas []metadata.Replica) []raft.ServerID {
	ids := make([]raft.ServerID, len(replicas))
	for i, r := range replicas {
		ids[i] = transport.ServerID(r.Node, r.Incarnation)
	}
	return ids
}

func NodesOf(replicas []metadata.Replica) []metadata.NodeID {
	nodes := make([]metadata.NodeID, len(replicas))
	for i, r := range replicas {
		nodes[i] = r.Node
	}
	return nodes
}

// FormatBrokers lists nodes for people.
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

// NoLeader as LeaderInfo.Node says that the last known leader stepped down.
const NoLeader metadata.NodeID = -1

// A request for the size of a log is the topic id, and the partition as a big-endian u32.
const GroupSize = 20

func EncodeGroup(group transport.GroupID) []byte {
	return binary.BigEndian.AppendUint32(append(make([]byte, 0, GroupSize), group.Topic[:]...), uint32(group.Partition))
}

func DecodeGroup(b []byte) (group transport.GroupID, err error) {
	if len(b) != GroupSize {
		return group, fmt.Errorf("a request for the size of a log of %d bytes, not %d", len(b), GroupSize)
	}
	copy(group.Topic[:], b)
	group.Partition = int32(binary.BigEndian.Uint32(b[16:]))
	return group, nil
}

// ErrClosed means that the group's local member was closed before it appended the entry.
var ErrClosed = errors.New("the partition is closed")

// TransferPoll is how often a leader checks raft's state while it waits for a leadership transfer
// or a configuration change, neither of which raft reports.
const TransferPoll = 2 * time.Millisecond

// A request that names a group and a node is, big-endian:
//
//	0   16  topic id
//	16   4  partition
//	20   4  node
const groupAndNodeSize = 24

func EncodeGroupAndNode(group transport.GroupID, to metadata.NodeID) []byte {
	b := append(make([]byte, 0, groupAndNodeSize), group.Topic[:]...)
	b = binary.BigEndian.AppendUint32(b, uint32(group.Partition))
	return binary.BigEndian.AppendUint32(b, uint32(to))
}

func DecodeGroupAndNode(b []byte) (group transport.GroupID, to metadata.NodeID, err error) {
	if len(b) != groupAndNodeSize {
		return group, 0, fmt.Errorf("a request to hand over of %d bytes, not %d", len(b), groupAndNodeSize)
	}
	copy(group.Topic[:], b)
	group.Partition = int32(binary.BigEndian.Uint32(b[16:]))
	return group, metadata.NodeID(int32(binary.BigEndian.Uint32(b[20:]))), nil
}
